"""The connection to a primary server: addresses, TCP, signatures, deadlines. It handles messages, not records."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Iterator
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Tuple, TypeVar

from osvc_ha.systems.dns.state.servers import Server

from .rfc2136_key import TsigKey
from .rfc2136_words import BAD_KEY, BAD_SIGNATURE, UNSIGNED, Answered, Silent, Unanswered, bad_clock, refusal

if TYPE_CHECKING:
    import dns.message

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
    """All addresses of a host name in the resolver's order. Looked up in a thread, because getaddrinfo has no time-out."""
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
