"""The words every slice shares: Verb, Follows, Status, Step, Plan, Facts, Keyword, System.

A System is a record of functions, not a base class: behaviour put in a base class
grows without limit, and each slice stays readable alone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, IntEnum
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Optional, Tuple, TypeVar

from .frozen import frozen

if TYPE_CHECKING:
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


@frozen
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
    args: Tuple[Tuple[str, str], ...] = ()
    payload: str = field(default="", repr=False)
    always: bool = False
    needs: Follows = Follows.EVERYTHING
    theirs: bool = False
    context: Any = field(default=None, compare=False, repr=False)
    patience: float = 0.0

    def arg(self, name: str) -> str:
        """The value of one named argument; KeyError when the planner did not set it."""
        return dict(self.args)[name]

    def public(self) -> dict[str, object]:
        """What ``--format json`` prints; the payload stays out."""
        return {"do": self.do, "on": self.on, "why": self.why, "args": dict(self.args)}


Plan = Tuple[Step, ...]
Facts = Tuple[Tuple[str, str], ...]


@frozen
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
    choices: Tuple[str, ...] = ()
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
    """A system whose plans are never dangerous."""


def no_notes(actual: object, desired: object) -> Tuple[str, ...]:
    """A system with nothing to add to its status."""
    return ()


def no_facts(actual: object, desired: object) -> Facts:
    """A system whose status says it all."""
    return ()


def ten_seconds(config: object) -> float:
    """The usual ``takeover_pause``."""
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
    oldest: Tuple[int, int] = (0, 0)
    option: str = "--version"


class PortKeyword(NamedTuple):
    """A keyword with the port of a server that the system runs. login: the keywords that make the server ask for a login."""

    keyword: str
    server: str
    login: str = ""


@dataclass(frozen=True, eq=False, repr=False)
class Neighbours(Generic[ConfigT, ActualT]):
    """How a group notices that the node of its master or primary has lost its power. Its keyword ``node_silence`` says after how long.

    head: the node that has that role, by a look; "" when that cannot be told. place: (host, port) of a node's member.
    unheard: how many members have heard nothing for ``node_silence`` from that node; and how many there are, its own
    included. elections: waits until this node's member knows of another state of the group than the given one, and returns that; "" when it
    cannot wait. Only for groups that tell nobody else. hangs_up: its members wait for a silent node until their connections to it are
    ended.
    """

    head: Callable[[ConfigT, Cluster, ActualT], str]
    place: Callable[[ConfigT, Cluster, str], Tuple[str, int]]
    unheard: Callable[[ConfigT, Cluster, str, Host], Tuple[int, int]]
    elections: Optional[Callable[[ConfigT, Cluster, Host, str], str]] = None
    hangs_up: bool = False


@dataclass(frozen=True, eq=False, repr=False)
class System(Generic[ConfigT, ActualT, DesiredT]):
    """One system, as the functions of its five files.

    parse: keywords as strings -> frozen Config; raises ConfigError naming the key.
    observe: reads the world; raises ObserveError when it cannot tell.
    desired, plan, guard: pure. ``plan(x, x)`` style convergence means an empty tuple.
    apply: does one step; raises ApplyError with the failing program's words.
    notes: sentences an operator should read although there is nothing to do (a label that was dropped): warnings.
    facts: (name, value) of what is as it should be (who is master): for an operator who asks. No colon in a name.
    apply_all: does a whole plan at once, where what is written has a transaction of its own; instead of ``apply``.
    needs: packages that ``observe`` and ``apply`` import beyond Python's own library.
    stops_alone: STOP asks nothing of the cluster, so that it can be done while no agent answers. local: nor does its status.
    glance: what the last ``observe`` of this process read, where the system can see that it still holds; None where it cannot. For what no
    verb rests on.
    servers: the processes of the system on this node, by the last ``observe``; 0 for one that does not run. The follower watches them, and
    tells OpenSVC at once when one ends. takes_over: there is a plan for TAKEOVER, which the follower then runs. takeover_pause: seconds
    after such a takeover in which the next death is left to the servers' own rules, because it is a crash loop.
    neighbours: for a system that takes over also when a node loses its power.
    programs, ports: which keywords name programs and ports of its own; `osvc-ha doctor` checks them.
    stepwise: a plan has only the next steps, because the later ones depend on what other members do. It is made anew until it is empty.
    measures: numbers for the follower's metrics. group: for a system with a leader, its row in `osvc-ha status`. Both are pure.
    """

    name: str
    follows: Follows
    keywords: Tuple[Keyword, ...]
    parse: Callable[[Mapping[str, str]], ConfigT]
    observe: Callable[[ConfigT, Cluster, Host], ActualT]
    desired: Callable[[ConfigT, Cluster, Verb], DesiredT]
    plan: Callable[[ActualT, DesiredT], Plan]
    apply: Callable[[ConfigT, Step, Host], None]
    guard: Callable[[ActualT, DesiredT, Plan], None] = no_guard
    notes: Callable[[ActualT, DesiredT], Tuple[str, ...]] = no_notes
    facts: Callable[[ActualT, DesiredT], Facts] = no_facts
    apply_all: Optional[Callable[[ConfigT, Plan, Host], None]] = None
    needs: Tuple[str, ...] = ()
    stops_alone: bool = False
    glance: Optional[Callable[[ConfigT, Cluster, Host], Optional[ActualT]]] = None
    servers: Optional[Callable[[ActualT], Tuple[int, ...]]] = None
    takes_over: bool = False
    takeover_pause: Callable[[ConfigT], float] = ten_seconds
    neighbours: Optional[Neighbours[ConfigT, ActualT]] = None
    programs: Tuple[ProgramKeyword, ...] = ()
    ports: Tuple[PortKeyword, ...] = ()
    stepwise: bool = False
    measures: Optional[Callable[[ActualT, DesiredT], Measures]] = None
    group: Optional[Callable[[ActualT, DesiredT], Group]] = None
    local: bool = False
