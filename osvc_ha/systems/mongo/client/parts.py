"""Whom a conversation is with, and what may go wrong in it."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Optional

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.values import Tls

# https://github.com/mongodb/mongo/blob/master/src/mongo/base/error_codes.yml
UNAUTHORIZED, AUTHENTICATION_FAILED = 13, 18
DENIED = frozenset({UNAUTHORIZED, AUTHENTICATION_FAILED})
# pymongo's words.
HUNG_UP = "connection closed"


class Fault(Enum):
    """Why there is no answer. REFUSED alone means that nothing runs there."""

    REFUSED = "refused"
    UNRESOLVED = "unresolved"
    SILENT = "silent"
    TLS = "tls"
    LOGIN = "login"
    COMMAND = "command"


class Trouble(HaError):
    """What went wrong in a conversation. words: the server's own. code: the server's number for it, 0 when it said none."""

    def __init__(self, fault: Fault, words: str, code: int = 0) -> None:
        super().__init__(words)
        self.fault, self.words, self.code = fault, words, code

    @property
    def hung_up(self) -> bool:
        """It accepted the connection and ended it without a word: a mongod that ends, or one with TLS that was asked without."""
        return self.fault is Fault.SILENT and HUNG_UP in self.words

    @property
    def denied(self) -> bool:
        """It is there, and does not let us in."""
        return self.fault in (Fault.LOGIN, Fault.TLS) or self.code in DENIED


@dataclass(frozen=True)
class Peer:
    """Whom to ask, and as whom. host: also the path of a unix socket, then with port 0.

    tls: its cert has the key, too; None for no TLS.
    no_login: why there is no password to log in with, or "".
    """

    host: str
    port: int
    username: str = ""
    password: str = field(default="", repr=False)
    auth_source: str = "admin"
    tls: Optional[Tls] = None
    no_login: str = ""

    @property
    def local(self) -> bool:
        """Does mongod take us for somebody at its own machine?"""
        return self.host.startswith("/") or is_loopback(self.host)

    def __str__(self) -> str:
        if self.host.startswith("/"):
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"
