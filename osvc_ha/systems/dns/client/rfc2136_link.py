"""The connection to a primary server: addresses, TCP, signatures, deadlines. It handles messages, not records."""

from __future__ import annotations

import base64
import binascii
import contextlib
import queue
import re
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.systems.dns.state.names import Server

if TYPE_CHECKING:
    import dns.message
    import dns.tsig

# Reads the TSIG key from the file that the server's own tools write. No message contains its secret.

ALGORITHMS = ("hmac-sha256", "hmac-sha512", "hmac-sha384", "hmac-sha224")
WANTED = "it should contain <algorithm>:<name>:<base64>, or the output of tsig-keygen or keymgr -t"
_BIND = re.compile(r'key\s+"?([^\s"{]+)"?\s*\{(.*?)\}\s*;?', re.DOTALL)
_WORDS = {name: re.compile(rf'\b{name}:?\s+"?([^\s";]+)"?') for name in ("algorithm", "secret", "id")}


@dataclass(frozen=True)
class TsigKey:
    """One key. secret: raw bytes."""

    name: str
    algorithm: str
    secret: bytes = field(repr=False)


def read_key(path: Path, host: Host) -> TsigKey:
    """Read the key from a private file. ConfigError says what is wrong with it, ObserveError that it cannot be read."""
    text = read_secret("tsig_key_file", path, host, WANTED)
    key = parse_key(text, str(path))
    note(base64.b64encode(key.secret).decode())
    return key


def parse_key(text: str, where: str) -> TsigKey:
    """Parse any of the three forms. ConfigError when it has none of them."""
    lines = [line.strip() for line in text.splitlines()]
    plain = "\n".join(line for line in lines if line and not line.startswith(("#", "//")))
    found = _of_bind(plain) or _of_knot(plain) or _of_line(plain)
    if found is None:
        raise ConfigError(f"tsig_key_file={where}: contains no key; {WANTED}")
    name, algorithm, secret = found
    algorithm = algorithm.lower().rstrip(".")
    if algorithm not in ALGORITHMS:
        raise ConfigError(f"tsig_key_file={where}: key {name} has the algorithm {algorithm}; use one of {', '.join(ALGORITHMS)}")
    try:
        return TsigKey(name.lower().rstrip("."), algorithm, base64.b64decode(secret, validate=True))
    except binascii.Error as error:
        raise ConfigError(f"tsig_key_file={where}: the secret of key {name} is not valid base64; {WANTED}") from error


def _of_bind(text: str) -> tuple[str, str, str] | None:
    found = _BIND.search(text)
    algorithm, secret = (_word(name, found.group(2)) if found else "" for name in ("algorithm", "secret"))
    return (found.group(1), algorithm, secret) if found and algorithm and secret else None


def _of_knot(text: str) -> tuple[str, str, str] | None:
    name, algorithm, secret = (_word(name, text) for name in ("id", "algorithm", "secret"))
    return (name, algorithm, secret) if name and algorithm and secret else None


def _of_line(text: str) -> tuple[str, str, str] | None:
    parts = text.split(":")
    return (parts[1].strip(), parts[0].strip(), parts[2].strip()) if len(parts) == 3 and all(parts) else None


def _word(name: str, text: str) -> str:
    found = _WORDS[name].search(text)
    return found.group(1) if found else ""


# Error messages for the answers of a server: what each means, and what to do.

WAYS_OUT = {
    "REFUSED": "refuses to {do}: allow {key} to do that (Knot: an acl with that key and action: [update, transfer]; "
    "BIND: allow-transfer, and allow-update or update-policy)",
    "NOTAUTH": "is not the primary of the zone, or does not allow {key} to {do}: set server to the primary, and zone to the zone's name "
    "on that server; check the acl",
    "NOTZONE": "answers that a name is outside the zone: set zone to the zone's name on that server, and domain to a name below it",
    "SERVFAIL": "failed to {do}: see the server's log (often the zone did not load, or the server cannot write its journal)",
    "NOTIMP": "does not support dynamic updates: set server to one that does (RFC 2136: Knot, BIND, PowerDNS with dnsupdate=yes)",
    "FORMERR": "did not understand the request to {do}: see the server's log",
    "NXDOMAIN": "does not have the zone: set zone to the zone's name on that server",
}
PREREQUISITES = frozenset(("YXDOMAIN", "YXRRSET", "NXRRSET"))
MEANWHILE = "answers repeatedly that somebody else changed the records; the next run reads the zone and plans again"
BAD_KEY = (
    "does not know {key}, or does not allow it to {do}: use the same name and algorithm on both sides, and name the key in the server's acl"
)
BAD_SIGNATURE = "has a different secret for {key}: copy the key from the server again"
BAD_CLOCK = (
    "refuses {key} because the clocks differ by {apart} ({fudge} s are allowed): {ours} here, {theirs} there; "
    "synchronise them (timedatectl, chronyc tracking)"
)
UNSIGNED = "sent an unsigned answer to a request signed with {key}, so it may come from another server; check the keyword server"


class Silent(ObserveError):
    """No server could be reached, and nothing was sent."""


class Unanswered(ObserveError):
    """The request was sent, but no answer came. It may have succeeded."""


class Answered(ObserveError):
    """The server refused. code: its rcode, or the TSIG error."""

    def __init__(self, code: str, sentence: str) -> None:
        super().__init__(sentence)
        self.code = code

    @property
    def somebody_wrote(self) -> bool:
        """Did a prerequisite fail, because somebody else changed the zone?"""
        return self.code in PREREQUISITES


def refusal(code: str, where: str, do: str, key: str) -> Answered:
    """Return the error for an rcode. where: the server. do: the request in words, as in "transfer example.com"."""
    way = WAYS_OUT.get(code, MEANWHILE if code in PREREQUISITES else "answered {code} when asked to {do}: see the server's log")
    return Answered(code, f"{where} {way.format(do=do, key=key, code=code)} [{code}]")


def bad_clock(where: str, key: str, ours: float, theirs: float | None, fudge: int) -> Answered:
    """Return the error for clocks that differ too much."""
    apart = "an unknown time" if theirs is None else f"{abs(ours - theirs):.0f} s"
    there = "unknown" if theirs is None else _clock(theirs)
    return Answered("BADTIME", f"{where} {BAD_CLOCK.format(key=key, apart=apart, fudge=fudge, ours=_clock(ours), theirs=there)} [BADTIME]")


def _clock(moment: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(moment))


RESOLVE_SECONDS = 3.0
# A transfer has many messages, so it may take longer than the deadline of one answer.
TRANSFER_SECONDS = 60.0
FUDGE = 300


class Link:
    """The servers that accept updates of one zone, in order of preference. They must be addresses of the same primary, or primaries with
    shared storage: a zone read from one of them may be updated on another.
    """

    def __init__(self, servers: tuple[Server, ...], key: TsigKey | None, zone: str, seconds: float) -> None:
        self._servers = servers
        self._key = key
        self._zone = zone
        self._seconds = seconds
        self._preferred = 0

    @property
    def key_words(self) -> str:
        """The key, for messages."""
        return f"the TSIG key {self._key.name} ({self._key.algorithm})" if self._key else "unsigned requests"

    def reading[ResultT](self, work: Callable[[Wire], ResultT]) -> ResultT:
        """Run on the server that answered last, or on the next one if it does not answer. Raises Silent when none answers."""
        return self._on_one(work, (Silent, Unanswered))

    def writing[ResultT](self, work: Callable[[Wire], ResultT]) -> ResultT:
        """Do the same for a write. Once something was sent to a server, no other server is tried: the write may have succeeded."""
        return self._on_one(work, (Silent,))

    def _on_one[ResultT](self, work: Callable[[Wire], ResultT], passing: tuple[type[Exception], ...]) -> ResultT:
        words: list[str] = []
        for turn in range(len(self._servers)):
            number = (self._preferred + turn) % len(self._servers)
            try:
                with self._connect(self._servers[number]) as wire:
                    found = work(wire)
            except passing as error:
                words.append(str(error))
                continue
            self._preferred = number
            return found
        raise Silent("; ".join(words))

    @contextlib.contextmanager
    def _connect(self, server: Server) -> Iterator[Wire]:
        shown = f"[{server[0]}]:{server[1]}" if ":" in server[0] else f"{server[0]}:{server[1]}"
        give_up = time.monotonic() + self._seconds
        words = f"{shown}: the host name does not resolve"
        for family, address in _addresses(server, min(self._seconds, RESOLVE_SECONDS)):
            peer = socket.socket(family, socket.SOCK_STREAM)
            try:
                peer.settimeout(max(0.05, give_up - time.monotonic()))
                peer.connect(address)
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            except OSError as error:
                peer.close()
                words = f"{shown}: {error.strerror or f'no answer within {self._seconds:g} s'}"
                continue
            # Reading has its own deadline. This one is for sending.
            peer.settimeout(None)
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", int(self._seconds) + 1, 0))
            wire = Wire(peer, shown, self._key, self._zone, self._seconds, self.key_words)
            with peer, contextlib.closing(wire):
                yield wire
            return
        raise Silent(f"{words}; check that the server is running and reachable by TCP from here")


class Wire:
    """One connection. ``where`` is the server's name in messages."""

    def __init__(self, peer: socket.socket, where: str, key: TsigKey | None, zone: str, seconds: float, key_words: str) -> None:
        self._peer = peer
        self.where = where
        self._key = key
        self._zone = zone
        self._seconds = seconds
        self._key_words = key_words
        self._frames: queue.SimpleQueue[bytes | OSError] = queue.SimpleQueue()
        threading.Thread(target=self._read_all, daemon=True).start()

    def close(self) -> None:
        """Close the connection, which also ends its thread."""
        with contextlib.suppress(OSError):
            self._peer.shutdown(socket.SHUT_RDWR)

    def ask(self, message: dns.message.Message, do: str, fine: tuple[str, ...] = ("NOERROR",)) -> dns.message.Message:
        """Send a signed message and return the verified answer.

        do: the action in words, "update example.com". fine: the rcodes that count as success. Raises Answered when the server refuses,
        Unanswered when no answer comes.
        """
        (answer,) = self.stream(message, do, lambda found: True, fine)
        return answer

    def stream(
        self,
        message: dns.message.Message,
        do: str,
        last: Callable[[dns.message.Message], bool],
        fine: tuple[str, ...] = ("NOERROR",),
    ) -> Iterator[dns.message.Message]:
        """Yield the answers until ``last`` is true of one."""
        import dns.exception
        import dns.message
        import dns.rcode

        key = self._sign(message)
        give_up = time.monotonic() + self._seconds
        end = time.monotonic() + max(self._seconds, TRANSFER_SECONDS)
        try:
            wire = message.to_wire(max_size=65535)
        except dns.exception.TooBig as error:
            raise Answered("TOOBIG", f"cannot {do}: one name with its values is over 64 KiB, the maximum of a DNS message") from error
        self._send(struct.pack("!H", len(wire)) + wire, do)
        context = None
        done = False
        while not done:
            wire = self._receive(min(give_up, end), do)
            answer = self._read(wire, message, key, context, do)
            if answer.id != message.id:
                raise Unanswered(f"{self.where}: the answer does not belong to the question ({do}); check the keyword server")
            code = dns.rcode.to_text(answer.rcode())
            if code not in fine:
                raise refusal(code, self.where, do, self._key_words)
            context = answer.tsig_ctx
            done = last(answer)
            # In a transfer, only the first and the last message have to be signed (RFC 8945 5.3.1).
            if key is not None and not answer.had_tsig and (done or context is None):
                raise Answered("UNSIGNED", f"{self.where} {UNSIGNED.format(key=self._key_words)}")
            give_up = time.monotonic() + self._seconds
            yield answer

    def _sign(self, message: dns.message.Message) -> dns.tsig.Key | None:
        import dns.name
        import dns.tsig

        if self._key is None:
            return None
        key = dns.tsig.Key(dns.name.from_text(self._key.name), self._key.secret, self._key.algorithm)
        message.use_tsig(key, fudge=FUDGE)
        return key

    def _read(self, wire: bytes, question: dns.message.Message, key: dns.tsig.Key | None, context: Any, do: str) -> dns.message.Message:
        """Parse one answer, and verify its signature if it has one."""
        import dns.exception
        import dns.message
        import dns.tsig

        try:
            # multi=True: otherwise an unsigned refusal would raise an error, and its reason would be lost.
            return dns.message.from_wire(
                wire,
                keyring=key,
                request_mac=question.mac,
                xfr=True,
                tsig_ctx=context,
                multi=True,
                one_rr_per_rrset=True,
            )
        except (dns.tsig.PeerError, dns.tsig.BadTime, dns.tsig.BadSignature, dns.tsig.BadKey, dns.message.UnknownTSIGKey) as error:
            self._explain(error, wire, do)
        except (dns.exception.DNSException, struct.error, ValueError) as error:
            raise Answered("FORMERR", f"{self.where}: cannot parse the answer when asked to {do}: {error}") from error

    def _explain(self, error: Exception, wire: bytes, do: str) -> NoReturn:
        """Raise the error for a TSIG problem."""
        import dns.message
        import dns.tsig

        if isinstance(error, (dns.tsig.PeerBadTime, dns.tsig.BadTime)):
            signed = dns.message.from_wire(wire, keyring=False, xfr=True, multi=True).tsig
            ours = time.time()
            theirs = None
            if signed is not None:
                # RFC 8945 5.2.3: Other Data has the server's clock, and Time Signed repeats ours.
                other = bytes(signed[0].other)
                ours, theirs = (signed[0].time_signed, int.from_bytes(other, "big")) if len(other) == 6 else (ours, signed[0].time_signed)
            raise bad_clock(self.where, self._key_words, ours, theirs, FUDGE) from error
        if isinstance(error, (dns.tsig.PeerBadSignature, dns.tsig.BadSignature)):
            raise Answered("BADSIG", f"{self.where} {BAD_SIGNATURE.format(key=self._key_words)} [BADSIG]") from error
        raise Answered("BADKEY", f"{self.where} {BAD_KEY.format(key=self._key_words, do=do)} [BADKEY]") from error

    def _send(self, data: bytes, do: str) -> None:
        try:
            self._peer.sendall(data)
        except OSError as error:
            raise Unanswered(self._silence(error, do)) from error

    def _receive(self, give_up: float, do: str) -> bytes:
        try:
            found = self._frames.get(timeout=max(0.001, give_up - time.monotonic()))
        except queue.Empty:
            raise Unanswered(self._silence(TimeoutError(), do)) from None
        if isinstance(found, OSError):
            raise Unanswered(self._silence(found, do))
        if not found:
            raise Unanswered(f"{self.where}: closed the connection when asked to {do}; see the server's log")
        return found

    def _read_all(self) -> None:
        """Read until the connection ends, in a thread of its own. Knot aborts a transfer when it cannot send for half a second
        (tcp-io-timeout), and parsing 10,000 records takes about as long.
        """
        try:
            with self._peer.makefile("rb") as stream:
                while len(head := stream.read(2)) == 2 and len(frame := stream.read(int.from_bytes(head, "big"))) == int.from_bytes(
                    head, "big"
                ):
                    self._frames.put(frame)
            self._frames.put(b"")
        except OSError as error:
            self._frames.put(error)

    def _silence(self, error: OSError, do: str) -> str:
        if isinstance(error, (TimeoutError, socket.timeout, BlockingIOError)):
            return f"{self.where}: no answer within {self._seconds:g} s when asked to {do}"
        return f"{self.where}: {error.strerror or error} when asked to {do}"


def _addresses(server: Server, seconds: float) -> list[tuple[socket.AddressFamily, tuple[object, ...]]]:
    """Return all addresses of a host name in the resolver's order. Looked up in a thread, because getaddrinfo has no time-out."""
    found: list[tuple[socket.AddressFamily, tuple[object, ...]]] = []

    def look_up() -> None:
        with contextlib.suppress(OSError, UnicodeError):
            found.extend((family, address) for family, _, _, _, address in socket.getaddrinfo(*server, type=socket.SOCK_STREAM))

    with contextlib.suppress(ValueError):
        return [(socket.AF_INET6 if ip_address(server[0]).version == 6 else socket.AF_INET, server)]
    asking = threading.Thread(target=look_up, daemon=True)
    asking.start()
    asking.join(seconds)
    return list(found)
