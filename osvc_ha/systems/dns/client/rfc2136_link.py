"""The connection to a primary server: addresses, TCP, signatures, deadlines. It handles messages, not records."""

from __future__ import annotations

import base64
import binascii
import contextlib
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Tuple, TypeVar

from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.systems.dns.state.names import Server

if TYPE_CHECKING:
    import dns.message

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


def _of_bind(text: str) -> Optional[Tuple[str, str, str]]:
    found = _BIND.search(text)
    algorithm, secret = (_word(name, found.group(2)) if found else "" for name in ("algorithm", "secret"))
    return (found.group(1), algorithm, secret) if found and algorithm and secret else None


def _of_knot(text: str) -> Optional[Tuple[str, str, str]]:
    name, algorithm, secret = (_word(name, text) for name in ("id", "algorithm", "secret"))
    return (name, algorithm, secret) if name and algorithm and secret else None


def _of_line(text: str) -> Optional[Tuple[str, str, str]]:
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


def bad_clock(where: str, key: str, ours: float, theirs: Optional[float], fudge: int) -> Answered:
    """Return the error for clocks that differ too much."""
    apart = "an unknown time" if theirs is None else f"{abs(ours - theirs):.0f} s"
    there = "unknown" if theirs is None else _clock(theirs)
    return Answered("BADTIME", f"{where} {BAD_CLOCK.format(key=key, apart=apart, fudge=fudge, ours=_clock(ours), theirs=there)} [BADTIME]")


def _clock(moment: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(moment))


ResultT = TypeVar("ResultT")
RESOLVE_SECONDS = 3.0
# A transfer has many messages, so it may take longer than the deadline of one answer.
TRANSFER_SECONDS = 60.0
FUDGE = 300


class Link:
    """The servers that accept updates of one zone, in order of preference. They must be addresses of the same primary, or primaries with
    shared storage: a zone read from one of them may be updated on another.
    """

    def __init__(self, servers: Tuple[Server, ...], key: Optional[TsigKey], zone: str, seconds: float) -> None:
        self._servers = servers
        self._key = key
        self._zone = zone
        self._seconds = seconds
        self._preferred = 0

    @property
    def key_words(self) -> str:
        """The key, for messages."""
        return f"the TSIG key {self._key.name} ({self._key.algorithm})" if self._key else "unsigned requests"

    def reading(self, work: Callable[[Wire], ResultT]) -> ResultT:
        """Run on the server that answered last, or on the next one if it does not answer. Raises Silent when none answers."""
        return self._on_one(work, (Silent, Unanswered))

    def writing(self, work: Callable[[Wire], ResultT]) -> ResultT:
        """The same for a write. Once something was sent to a server, no other server is tried: the write may have succeeded."""
        return self._on_one(work, (Silent,))

    def _on_one(self, work: Callable[[Wire], ResultT], passing: Tuple[type[Exception], ...]) -> ResultT:
        words: List[str] = []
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
            peer = _Recorded(family, socket.SOCK_STREAM)
            try:
                peer.settimeout(max(0.05, give_up - time.monotonic()))
                peer.connect(address)
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            except OSError as error:
                peer.close()
                words = f"{shown}: {error.strerror or f'no answer within {self._seconds:g} s'}"
                continue
            peer.setblocking(False)
            with peer:
                yield Wire(peer, shown, self._key, self._zone, self._seconds, self.key_words)
            return
        raise Silent(f"{words}; check that the server is running and reachable by TCP from here")


class _Recorded(socket.socket):
    """A socket that keeps what it receives. dnspython's error for a wrong clock does not have the server's time."""

    received = b""

    def recv(self, size: int, flags: int = 0) -> bytes:
        """dnspython reads everything through this method."""
        chunk = super().recv(size, flags)
        self.received += chunk
        return chunk


class Wire:
    """One server that accepts connections. ``where`` is its name in messages."""

    def __init__(self, peer: _Recorded, where: str, key: Optional[TsigKey], zone: str, seconds: float, key_words: str) -> None:
        import dns.tsig

        self._peer, self.where, self._zone, self._seconds, self._key_words = peer, where, zone, seconds, key_words
        self._key = dns.tsig.Key(key.name, key.secret, key.algorithm) if key else None

    def ask(self, message: dns.message.Message, do: str, fine: Tuple[str, ...] = ("NOERROR",)) -> dns.message.Message:
        """Send a signed message and return the verified answer.

        do: the action in words, "update example.com". fine: the rcodes that count as success. Raises Answered when the server refuses,
        Unanswered when no answer comes.
        """
        import dns.query
        import dns.rcode

        if self._key:
            message.use_tsig(self._key, fudge=FUDGE)
        self._peer.received = b""
        with self._explained(do):
            answer = dns.query.tcp(message, self.where, self._seconds, one_rr_per_rrset=True, sock=self._peer)
        code = dns.rcode.to_text(answer.rcode())
        if code not in fine:
            raise refusal(code, self.where, do, self._key_words)
        self._refuse_unsigned(answer)
        return answer

    def transfer(self, since: Optional[int]) -> List[dns.message.Message]:
        """Return the verified messages of an IXFR from this serial, or of an AXFR for None. Raises as ``ask``."""
        import dns.message
        import dns.query
        import dns.tsig

        do, key, lifetime = f"transfer {self._zone}", self._key, max(self._seconds, TRANSFER_SECONDS)
        signed: Dict[str, Any] = {"keyring": {key.name: key}, "keyname": key.name, "keyalgorithm": key.algorithm} if key else {}
        with self._explained(do):
            address, port = self._peer.getpeername()[:2]
            limits: Dict[str, Any] = {"timeout": self._seconds, "lifetime": lifetime, "serial": since or 0}
            kind = "AXFR" if since is None else "IXFR"
            try:
                answers = list(dns.query.xfr(address, self._zone, kind, port=port, relativize=False, **limits, **signed))
            except (dns.tsig.PeerBadTime, dns.tsig.BadTime):
                # A single question fails alike, and its error names both clocks.
                self.ask(dns.message.make_query(self._zone, "SOA"), do)
                raise
        # Only the first and the last message have to be signed (RFC 8945 5.3.1).
        self._refuse_unsigned(answers[0], answers[-1])
        return answers

    def _refuse_unsigned(self, *answers: dns.message.Message) -> None:
        if self._key and not all(answer.had_tsig for answer in answers):
            raise Answered("UNSIGNED", f"{self.where} {UNSIGNED.format(key=self._key_words)}")

    @contextlib.contextmanager
    def _explained(self, do: str) -> Iterator[None]:
        """Turn the errors of dnspython into sentences with a remedy."""
        from dns import exception, message, query, rcode, tsig, xfr

        try:
            yield
        except exception.TooBig as error:
            raise Answered("TOOBIG", f"cannot {do}: one name with its values is over 64 KiB, the maximum of a DNS message") from error
        except xfr.TransferError as error:
            raise refusal(rcode.to_text(error.rcode), self.where, do, self._key_words) from error
        except (tsig.PeerBadTime, tsig.BadTime) as error:
            raise bad_clock(self.where, self._key_words, *self._clocks(), FUDGE) from error
        except (tsig.PeerBadSignature, tsig.BadSignature) as error:
            raise Answered("BADSIG", f"{self.where} {BAD_SIGNATURE.format(key=self._key_words)} [BADSIG]") from error
        except (tsig.PeerError, tsig.BadKey, message.UnknownTSIGKey) as error:
            raise Answered("BADKEY", f"{self.where} {BAD_KEY.format(key=self._key_words, do=do)} [BADKEY]") from error
        except query.BadResponse as error:
            raise Unanswered(f"{self.where}: the answer does not belong to the question ({do}); check the keyword server") from error
        except exception.Timeout as error:
            raise Unanswered(f"{self.where}: no answer within {self._seconds:g} s when asked to {do}") from error
        except EOFError as error:
            raise Unanswered(f"{self.where}: closed the connection when asked to {do}; see the server's log") from error
        except OSError as error:
            raise Unanswered(f"{self.where}: {error.strerror or error} when asked to {do}") from error
        except (exception.DNSException, ValueError) as error:
            raise Answered("FORMERR", f"{self.where}: cannot parse the answer when asked to {do}: {error}") from error

    def _clocks(self) -> Tuple[float, Optional[int]]:
        """Read our time and the server's from the last answer. Other Data has the server's, and Time Signed ours (RFC 8945 5.2.3)."""
        import dns.message

        signed = dns.message.from_wire(self._peer.received[2:], keyring=False).tsig
        if signed is None:
            return time.time(), None
        other = bytes(signed[0].other)
        return (signed[0].time_signed, int.from_bytes(other, "big")) if len(other) == 6 else (time.time(), signed[0].time_signed)


def _addresses(server: Server, seconds: float) -> List[Tuple[socket.AddressFamily, Tuple[object, ...]]]:
    """Return all addresses of a host name in the resolver's order. Looked up in a thread, because getaddrinfo has no time-out."""
    found: List[Tuple[socket.AddressFamily, Tuple[object, ...]]] = []

    def look_up() -> None:
        with contextlib.suppress(OSError, UnicodeError):
            found.extend((family, address) for family, _, _, _, address in socket.getaddrinfo(*server, type=socket.SOCK_STREAM))

    with contextlib.suppress(ValueError):
        return [(socket.AF_INET6 if ip_address(server[0]).version == 6 else socket.AF_INET, server)]
    asking = threading.Thread(target=look_up, daemon=True)
    asking.start()
    asking.join(seconds)
    return list(found)
