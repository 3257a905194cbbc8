"""The words every slice shares: Verb, Follows, Status, Step, Plan, Facts, Keyword, System.

A System is a record of functions, not a base class: behaviour put in a base class
grows without limit, and each slice stays readable alone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, IntEnum
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Protocol, TypeVar

if TYPE_CHECKING:
    from pathlib import Path

    from osvc_ha.cluster.types import Cluster
    from osvc_ha.host import Host
    from osvc_ha.planner.measures import Group, Measures

ConfigT = TypeVar("ConfigT")
ActualT = TypeVar("ActualT")
DesiredT = TypeVar("DesiredT")


class Verb(Enum):
    """What OpenSVC, or a wake-up, asks of a system."""

    START = "start"
    STOP = "stop"
    FOLLOW = "follow"
    PROVISION = "provision"
    UNPROVISION = "unprovision"
    TAKEOVER = "takeover"
    """A server has died, or its node has: ask the other members to replace it. They decide."""


class Follows(IntEnum):
    """How much a system may change outside START and STOP. Ordered: each covers the ones below."""

    NOTHING = 0
    MEMBERSHIP = 1
    EVERYTHING = 2


class Status(Enum):
    """The agents' own words for a resource."""

    UP = "up"
    DOWN = "down"
    WARN = "warn"
    UNDEF = "undef"
    NA = "n/a"


@dataclass(frozen=True)
class Step:
    """One change. ``why`` is the log line, the status line and the dry-run line.

    do: the operation, a name the slice's ``apply`` dispatches on.
    on: the thing it is done to, in the vendor's words.
    args: small named values, safe to print.
    payload: text too large or too secret to print (a config file); never logged nor serialised.
    always: run even when an earlier step failed (the end of a write pause).
    needs: the least ``Follows`` under which an event may run it; a role change needs EVERYTHING.
    theirs: others have to do it (nodes that come back, a person). Nothing runs it, no verb fails for it, and the status is warn until it
    is done.
    context: what ``apply`` needs beyond ``args``, as the planner had it (a Desired); never printed.
    patience: the seconds for which this step is repeated while the plan still has it; in a ``stepwise`` system also while it fails.
    """

    do: str
    on: str
    why: str
    args: tuple[tuple[str, str], ...] = ()
    payload: str = field(default="", repr=False)
    always: bool = False
    needs: Follows = Follows.EVERYTHING
    theirs: bool = False
    context: Any = field(default=None, compare=False, repr=False)
    patience: float = 0.0

    @property
    def line(self) -> str:
        """The step as a line of a log."""
        return f"{self.do} {self.on}: {self.why}"

    def arg(self, name: str) -> str:
        """Return the value of one named argument; KeyError when the planner did not set it."""
        return dict(self.args)[name]

    def public(self) -> dict[str, object]:
        """Return what ``--format json`` prints; the payload stays out."""
        return {"do": self.do, "on": self.on, "why": self.why, "args": dict(self.args)}


Plan = tuple[Step, ...]
Facts = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Keyword:
    """One keyword of a resource section. Parsing, the agents' tables, the templates and the docs are made from it.

    default: as an operator would write it; derived: in words, because the system works it out from the others.
    type: text, number, flag, choice, file, program, user, service, command, words (separated by spaces) or list (by commas).
    choices: words that are taken; beside a number, too.
    required_with: the flag that makes it required. secret: its value is in no message.
    read: what is written, and the values of the keywords before it -> the value; Unfit ends the sentence
    ``<keyword>=<value> ...``.
    """

    name: str
    text: str
    default: str = ""
    required: bool = False
    secret: bool = False
    type: str = "text"
    unit: str = ""
    least: int = 0
    most: int = 0
    choices: tuple[str, ...] = ()
    derived: bool = False
    required_with: str = ""
    read: Callable[[str, Mapping[str, Any]], Any] = lambda written, others: written

    @property
    def takes(self) -> str:
        """What a value is, for tables."""
        if self.type == "number":
            unit = f" {self.unit}" if self.unit else ""
            return " or ".join((*self.choices, f"{self.least} to {self.most}{unit}"))
        return {"flag": "true or false", "choice": ", ".join(self.choices)}.get(self.type, self.type)


def no_guard(actual: object, desired: object, plan: Plan) -> None:
    """Accept every plan, for a system whose plans are never dangerous."""


def no_notes(actual: object, desired: object) -> tuple[str, ...]:
    """Return no warning."""
    return ()


def no_facts(actual: object, desired: object) -> Facts:
    """Return no fact."""
    return ()


def ten_seconds(config: object) -> float:
    """Return the usual ``takeover_pause``."""
    return 10.0


class ProgramKeyword(NamedTuple):
    """A keyword that names a program which the system runs.

    usual: the program's usual name. package: Debian's package. row: its row in `osvc-ha doctor`; "" for none. oldest: the first version
    that works. option: makes it print its version.
    """

    keyword: str
    usual: str
    package: str = ""
    row: str = ""
    oldest: tuple[int, int] = (0, 0)
    option: str = "--version"


class PortKeyword(NamedTuple):
    """A keyword with the port of a server that the system runs. login: the keywords that make the server ask for a login."""

    keyword: str
    server: str
    login: str = ""


@dataclass(frozen=True, eq=False, repr=False)
class Neighbours(Generic[ConfigT, ActualT]):
    """How a group notices that the node of its master or primary has lost its power. Its keyword ``node_silence`` says after how long.

    head: the node that has that role, by a check; "" when that cannot be told. place: (host, port) of a node's member.
    unheard: how many members have heard nothing for ``node_silence`` from that node; and how many there are, its own
    included. elections: waits until this node's member knows of another state of the group than the given one, and returns that; "" when it
    cannot wait. Only for groups that tell nobody else. hangs_up: its members wait for a silent node until their connections to it are
    ended.
    """

    head: Callable[[ConfigT, Cluster, ActualT], str]
    place: Callable[[ConfigT, Cluster, str], tuple[str, int]]
    unheard: Callable[[ConfigT, Cluster, str, Host], tuple[int, int]]
    elections: Callable[[ConfigT, Cluster, Host, str], str] | None = None
    hangs_up: bool = False


class Requirements(NamedTuple):
    """What a system needs on a node. `osvc-ha doctor` checks it.

    packages: the Python packages of its extra. programs, ports: the keywords that name its programs and its ports.
    """

    packages: tuple[str, ...] = ()
    programs: tuple[ProgramKeyword, ...] = ()
    ports: tuple[PortKeyword, ...] = ()


class Execution(NamedTuple):
    """How the plans of a system are carried out.

    apply_all: does a whole plan in one transaction, in place of ``apply``.
    stepwise: a plan has only the next steps, because the later ones depend on other members. It is made anew until it is empty.
    stops_alone: STOP asks nothing of the cluster, so it works while no agent answers. local: the same holds for the status.
    checked_in_node: the node process may read the state in one of its threads. run_in_node: it may run the verbs, too.
    """

    apply_all: Callable[[Any, Plan, Host], None] | None = None
    stepwise: bool = False
    stops_alone: bool = False
    local: bool = False
    checked_in_node: bool = False
    run_in_node: bool = False


class Reporting(NamedTuple):
    """What a system tells operators. Each function is pure, and gets the Actual and the Desired.

    notes: warnings for which there is no step, such as a wrong label. facts: names and values, such as the master; no colon in a name.
    measures: the follower's metrics. group: the row in `osvc-ha status`, for a system with a leader.
    risks: why the next fault would not be survived. `osvc-ha status` then checks the resource anew on each node, also on a standby.
    logs: gets only the Config, and names the logs outside of /run that the node process has to keep short.
    """

    notes: Callable[[Any, Any], tuple[str, ...]] = no_notes
    facts: Callable[[Any, Any], Facts] = no_facts
    measures: Callable[[Any, Any], Measures] | None = None
    group: Callable[[Any, Any], Group] | None = None
    risks: Callable[[Any, Any], tuple[str, ...]] | None = None
    logs: Callable[[Any], tuple[Path, ...]] | None = None


class Failover(NamedTuple):
    """What the follower does when a server or a node dies.

    servers: the pids in an Actual, 0 for a server that does not run. The follower tells OpenSVC at once when one of them ends.
    takes_over: the follower then runs the plan for TAKEOVER. neighbours: it also does so when a node loses its power.
    takeover_pause: for so many seconds after a takeover, the next death counts as a crash loop, and is left to the servers' own rules.
    companions: makes the threads that act within milliseconds of an event, where the follower's loop would be too late.
    """

    servers: Callable[[Any], tuple[int, ...]] | None = None
    takes_over: bool = False
    takeover_pause: Callable[[Any], float] = ten_seconds
    neighbours: Neighbours[Any, Any] | None = None
    companions: Callable[[Host], Sequence[Companion]] | None = None


@dataclass(frozen=True, eq=False, repr=False)
class System(Generic[ConfigT, ActualT, DesiredT]):
    """One system, as the functions of its parts.

    parse: turns keywords into a frozen Config; raises a ConfigError that names the keyword.
    observe: reads the world; raises ObserveError when the state is unknown.
    desired, plan, guard: pure. An empty plan means that the system has converged.
    apply: does one step; raises ApplyError with the failing program's message.
    """

    name: str
    follows: Follows
    keywords: tuple[Keyword, ...]
    parse: Callable[[Mapping[str, str]], ConfigT]
    observe: Callable[[ConfigT, Cluster, Host], ActualT]
    desired: Callable[[ConfigT, Cluster, Verb], DesiredT]
    plan: Callable[[ActualT, DesiredT], Plan]
    apply: Callable[[ConfigT, Step, Host], None]
    guard: Callable[[ActualT, DesiredT, Plan], None] = no_guard
    requires: Requirements = field(default_factory=Requirements)
    execution: Execution = field(default_factory=Execution)
    reporting: Reporting = field(default_factory=Reporting)
    failover: Failover = field(default_factory=Failover)


@dataclass(frozen=True)
class Followed:
    """A system with its parsed config."""

    system: System[Any, Any, Any]
    config: Any


class Companion(Protocol):
    """Some threads, with what they need to know from the follower's checks."""

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Take over the new state. This is called after each check of the follower, which logs an HaError."""

    def look(self) -> None:
        """Make the threads check now. Any thread may call it."""

    def stop(self) -> None:
        """End the threads."""
