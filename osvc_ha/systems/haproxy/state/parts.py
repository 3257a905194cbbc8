"""What HAProxy is (Actual) and what it should be (Desired). Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from osvc_ha.cluster.listeners import RedisGroup
    from osvc_ha.cluster.types import Cluster


# Begins each fragment in the file.
MARK = "# --- "
# In front of a path in ``Actual.credentials``: the same login for PostgreSQL.
STARTUP = "startup "
# The key of the relay's fragment, and what begins the name of a backend that checks the way through other nodes.
RELAY = "relay"
VIA = "via:"


class Server(NamedTuple):
    """One server line. admin: ready, drain or maint, as the runtime API says it."""

    backend: str
    name: str
    address: str
    port: int
    admin: str = "ready"


class Fragment(NamedTuple):
    """The part of the config for one listener. HAProxy can have it or not, independently of all others.

    key: the listener, or ``group <id>`` for the checks that a Redis group's listeners share.
    port: where it listens, 0 for a group. auth: the file with the credentials for it, cert: that with the certificate, empty for none.
    """

    key: str
    text: str
    port: int = 0
    servers: tuple[Server, ...] = ()
    auth: str = ""
    cert: str = ""

    @property
    def digest(self) -> str:
        """A short name for exactly this text."""
        return digest_of(self.text)


@dataclass(frozen=True)
class Actual:
    """One look at HAProxy.

    master: pid of the master process, 0 when it does not run or another program keeps it. died: it ended, and no STOP ended it.
    digest: of the config that the worker runs, not of the file. servers: (backend, server) -> admin state.
    down: the servers that fail their check. text: the file. credentials: path -> the check lines that log in.
    certificates: file with a certificate and its key -> digest.
    owners: path -> the service that its mark names, or "" (``claim.owner_in``). held: another service is named, and an HAProxy runs there.
    strangers: files of other programs in the places of ours. refused: file of credentials -> why not. ipv6: does this node have it?
    master_socket_error: why workers from before a reload cannot be reached, "" when they can.
    moved: name of a node -> its addresses now, which the worker does not have. unresolved: other names for which it has no address.
    round_trip: the milliseconds that the config has to allow for one (``planner/round_trips.py``).
    uid, gid: those of the workers, where no keyword names them.
    """

    running: bool = False
    master: int = 0
    died: bool = False
    digest: str = ""
    servers: Mapping[tuple[str, str], str] = field(default_factory=dict)
    down: frozenset[tuple[str, str]] = frozenset()
    text: str | None = None
    busy: frozenset[tuple[str, int]] = frozenset()
    rejected: Mapping[str, str] = field(default_factory=dict)
    credentials: Mapping[str, str] = field(default_factory=dict)
    file_limit: int = 1024
    owners: Mapping[str, str] = field(default_factory=dict)
    held: bool = False
    strangers: tuple[str, ...] = ()
    refused: Mapping[str, str] = field(default_factory=dict)
    certificates: Mapping[str, str] = field(default_factory=dict)
    ipv6: bool = False
    master_socket_error: str = ""
    moved: Mapping[str, str] = field(default_factory=dict)
    unresolved: tuple[str, ...] = ()
    round_trip: int = 0
    uid: int | None = None
    gid: int | None = None


@dataclass(frozen=True)
class Desired:
    """What the labels and the placement ask for. running: None leaves the process as it is. gone: remove the files, too.

    service: the service of this resource, "" by hand. takes: it may take paths that no service owns. here: ``claim.services_here``.
    revives: for a TAKEOVER only: does OpenSVC want it to run here?
    groups: the Redis groups behind the listeners, where HAProxy may be started.
    cluster: its id. wrong: service or listener with a mistake in its labels -> node -> placement.
    barred: listeners on a port that their own service or Traefik needs on this node now.
    held_only: listeners that may keep their port, but may not open it (``service_port``).
    farther: the same for nodes that are so many milliseconds apart, which only a check can tell.
    source: what all this was read from.
    """

    running: bool | None
    preamble: str
    fragments: tuple[Fragment, ...]
    bind: tuple[str, ...] = ("*",)
    maxconn: int | None = None
    allow_empty: bool = False
    problems: tuple[str, ...] = ()
    gone: bool = False
    service: str = ""
    takes: bool = False
    here: Mapping[str, bool] | None = None
    revives: bool | None = None
    groups: tuple[RedisGroup, ...] = ()
    cluster: str = ""
    wrong: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    barred: frozenset[str] = frozenset()
    held_only: frozenset[str] = frozenset()
    farther: Callable[[int], Desired] | None = field(default=None, compare=False, repr=False)
    source: Cluster | None = field(default=None, compare=False, repr=False)


def digest_of(text: str) -> str:
    """Return sixteen hex digits that name a text."""
    return hashlib.sha256(text.encode()).hexdigest()[:16]
