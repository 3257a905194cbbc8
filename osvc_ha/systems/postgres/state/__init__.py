"""The state of the server, its data directory and this node (Actual), and what OpenSVC wants (Desired). Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from osvc_ha.planner.types import Verb
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state.places import Link
from osvc_ha.systems.postgres.state.processes import PidFile

GIGABYTE = 1024**3


class Folder(Enum):
    """What is at the path of the data directory. UNKNOWN: it cannot be read."""

    ABSENT = "absent"
    EMPTY = "empty"
    FOREIGN = "foreign"
    CLUSTER = "cluster"
    UNKNOWN = "unknown"


class Kind(Enum):
    """How a running server answers.

    WAITING: it says that it starts, recovers or stops. FULL: all connections are in use. DENIED: it refuses the login.
    SILENT: no answer in time. LOCALE: this node does not have the locale of the queried database. NOBODY: there is no server.
    """

    NOBODY = "nobody"
    ANSWERS = "answers"
    WAITING = "waiting"
    FULL = "full"
    DENIED = "denied"
    SILENT = "silent"
    LOCALE = "locale"


@dataclass(frozen=True)
class Directory:
    """The data directory. mounted: its volume is, or no keyword mount is set. owner: uid. free, size: bytes of the file system.

    trouble: why it cannot be read. hangs: reading it took too long. major: the version in PG_VERSION. standby, recovery: these signal files
    exist. patroni: Patroni has run here. configured: there is a postgresql.conf. links: links that lead to data.
    """

    folder: Folder = Folder.ABSENT
    mounted: bool = True
    trouble: str = ""
    hangs: bool = False
    major: str = ""
    owner: int = -1
    free: int = 0
    size: int = 0
    standby: bool = False
    recovery: bool = False
    patroni: bool = False
    pid_file: PidFile | None = None
    configured: bool = True
    links: tuple[Link, ...] = ()


@dataclass(frozen=True)
class Machine:
    """What this node has for the server. major: version of its programs, or "" and trouble. uid: of the account; -1 if it does not exist.

    rival: which process uses the port or the socket, as a sentence, or "". taken: the process that has the pid in postmaster.pid now and
    is no postmaster of this directory, or "". lock: why PostgreSQL would refuse the socket's lock file although no server has it, or "".
    data_directory: another directory that the configuration names, or "".
    """

    major: str = ""
    trouble: str = ""
    uid: int = -1
    rival: str = ""
    taken: str = ""
    lock: str = ""
    data_directory: str = ""


@dataclass(frozen=True)
class Answer:
    """The answer of the server. words: its own message, for all but ANSWERS. Counts are -1 if unknown.

    files: (setting, path) of files that its settings name. data_directory: as its configuration files set it now, or "". locales:
    (database, locale). sorted_otherwise: databases whose indexes were built with another version of the collation library.
    overdue: a WAL file that has waited too long to be archived. unread: configuration files that have changed since it read them.
    waiting: settings that it reads only at a start, and that its files have otherwise.
    """

    kind: Kind = Kind.NOBODY
    words: str = ""
    in_recovery: bool = False
    version: str = ""
    uptime: int = 0
    connections: int = -1
    most_connections: int = -1
    checksums: bool = False
    checksum_failures: int = 0
    archiving: str = ""
    age: int = 0
    wrong_settings: tuple[str, ...] = ()
    files: tuple[tuple[str, str], ...] = ()
    data_directory: str = ""
    locales: tuple[tuple[str, str], ...] = ()
    sorted_otherwise: tuple[str, ...] = ()
    overdue: str = ""
    listen: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()


@dataclass(frozen=True)
class Actual:
    """One check. postmaster: the pid of the one in this directory, 0 for none. orphans: processes that a dead one left running.

    progress: how far a recovery is, or "". age: seconds since the postmaster started. elsewhere: the data directory that it serves instead
    of this one, or "". left_behind: ``setting=file`` of files that stay on this node. no_locale: (database, locale) where no client can
    connect, because this node does not have the locale. unit: Debian's systemd unit, if that started the server. secret: what is wrong with
    the password file, or "".
    """

    node: str
    directory: Directory = Directory()
    machine: Machine = Machine()
    postmaster: int = 0
    orphans: tuple[int, ...] = ()
    answer: Answer = Answer()
    progress: str = ""
    age: float = 0.0
    elsewhere: str = ""
    left_behind: tuple[str, ...] = ()
    no_locale: tuple[tuple[str, str], ...] = ()
    unit: str = ""
    secret: str = ""

    @property
    def noted(self) -> PidFile:
        """postmaster.pid, if it belongs to the running postmaster."""
        found = self.directory.pid_file
        return found if found is not None and found.pid == self.postmaster else PidFile()

    @property
    def recovers(self) -> bool:
        """Will it accept writes soon, without further help?"""
        return bool(self.progress) or self.answer.in_recovery or self.answer.kind is Kind.WAITING

    @property
    def serves(self) -> bool:
        """Does it answer queries and accept writes? If it refuses the status query, the phase in postmaster.pid decides."""
        if self.elsewhere:
            return False
        if self.answer.kind is Kind.ANSWERS:
            return not self.answer.in_recovery
        return self.answer.kind in (Kind.FULL, Kind.DENIED) and self.noted.phase == "ready"


@dataclass(frozen=True)
class Desired:
    """The verb, and the keywords. moves: the service may also run on other nodes."""

    verb: Verb
    config: Config
    moves: bool = True
