"""What there is (Actual), what there should be (Desired), and the routes that the file is made of. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .middlewares import Table

Version = tuple[int, ...]
# What OpenSVC says about the instance on this node.
UP = "up"
STARTING = "starting"


class EntryPoint(NamedTuple):
    """One of this node's Traefik. redirects: it answers every request itself. proxy: the networks whose PROXY header it believes."""

    name: str
    port: int
    tls: bool
    redirects: bool = False
    proxy: tuple[str, ...] = ()


class Router(NamedTuple):
    """One that is in force here, and that osvc_ha did not write. by_address: does its rule read the client's address?"""

    name: str
    rule: str
    priority: int
    entry_points: tuple[str, ...] = ()
    tls: bool = False
    version_2: bool = False
    middlewares: tuple[str, ...] = ()
    by_address: bool = False


class View(NamedTuple):
    """What Traefik's API shows beside the file. refused: router -> why Traefik does not build it."""

    entry_points: tuple[EntryPoint, ...] = ()
    middlewares: Table = {}
    routers: tuple[Router, ...] = ()
    refused: Mapping[str, str] = {}


class Refusal(NamedTuple):
    """Keeps the requests of other nodes from a router with this rule and priority.

    proof: a mark that ends with it passes. clients: it refuses these addresses, with or without a mark. version_2: the rule's syntax.
    """

    rule: str
    priority: int
    entry_points: tuple[str, ...] = ()
    tls: bool = False
    proof: str = ""
    clients: tuple[str, ...] = ()
    version_2: bool = False


class Known(NamedTuple):
    """What the file remembers of the last View. neutral: middlewares that ignore the client's address. refusals: for its routers."""

    entry_points: tuple[EntryPoint, ...] = ()
    neutral: tuple[str, ...] = ()
    refusals: tuple[Refusal, ...] = ()


@dataclass(frozen=True)
class Route:
    """The way to one router of a service, for requests that arrive on this node and find no instance.

    path, name: the service, and the router's name in its labels. rule, priority: as Traefik has them where the service runs.
    entry_points: none for those that Traefik takes by default. tls: as in the file, None for what the entry point has.
    host: what the service is called on the way; "" for the name that the client used. nodes: the others that run it.
    allow: lists of the networks that may connect, each separated by commas; none for everybody.
    sticky: does a client stay with one node? grpc: does it need HTTP/2? sni: the server name for the way, where Traefik wants the service's
    own; "" for that of the nodes.
    url: where it is when it is no container; it then needs no other node. steps: its middlewares then, for a container has its own.
    absent: it has a url, and runs on no node. tcp: a router for TCP, whose url is host:port. proxy: HAProxy wants a PROXY header there.
    leaving: OpenSVC is about to stop it here, and it runs elsewhere. ceiling: the priority that it may have here, where no label says it.
    guard: why only the serving node can decide about a client, "" for no reason. inexact: another node that checks ``allow`` would refuse
    with another answer. foreign: the middlewares that its own labels do not define. here: UP, STARTING or "".
    passed: the server names whose whole connections go to ``nodes``. via: its entry point, where that is not the one of the nodes.
    unheard: the nodes of its scope of which this node's agent knows nothing. They are dead, or the link to them is broken.
    renamed: in place of host for a rule with several common names, as ``name with this node=common name``.
    """

    path: str
    name: str
    rule: str
    priority: int
    entry_points: tuple[str, ...] = ()
    tls: Mapping[str, Any] | None = None
    host: str = ""
    allow: tuple[str, ...] = ()
    sticky: bool = False
    grpc: bool = False
    sni: str = ""
    nodes: tuple[str, ...] = ()
    url: str = ""
    steps: tuple[str, ...] = ()
    absent: bool = False
    tcp: bool = False
    proxy: bool = False
    leaving: bool = False
    ceiling: int = 0
    guard: str = ""
    inexact: bool = False
    foreign: tuple[str, ...] = ()
    here: str = ""
    passed: tuple[str, ...] = ()
    via: EntryPoint | None = None
    unheard: tuple[str, ...] = ()
    renamed: tuple[str, ...] = ()


@dataclass(frozen=True)
class Settings:
    """What the keywords say about the way between the nodes.

    hop: the name under which they reach each other. search: the domain below which every name is tried on all nodes, "" for none.
    round_trip: the milliseconds that the time-outs allow for one.
    relay_for: the addresses of the nodes that may go through this one; none without detours. relay_to: the nodes that they may go to.
    """

    hop: str
    entry_point: str
    port: int = 443
    tls: bool = True
    ca: str = ""
    search: str = ""
    round_trip: int = 0
    relay_for: tuple[str, ...] = ()
    relay_to: tuple[str, ...] = ()


@dataclass(frozen=True)
class Actual:
    """One look at the file and at Traefik.

    text: the file; None when there is none. settled: was it written so long ago that Traefik has had time to load it?
    answers: does the API answer? version: what it says. loaded: the digest of the file that is in force, "" for none of ours.
    refused: router -> why Traefik does not build it. silent: the nodes whose Traefik does not answer this one.
    in_directory: False when the keyword for the directory names a file. view: None when the API has not shown it.
    sources: other node -> the address from which this one connects to it. round_trip: as in Settings, by the file and the survey.
    relayed: the nodes that answer through another one. left_over: the file is from before this node's boot.
    """

    text: str | None = None
    settled: bool = True
    answers: bool = False
    version: Version | None = None
    loaded: str = ""
    refused: Mapping[str, str] = field(default_factory=dict)
    silent: tuple[str, ...] = ()
    in_directory: bool = True
    view: View | None = None
    sources: Mapping[str, str] = field(default_factory=dict)
    round_trip: int = 0
    relayed: tuple[str, ...] = ()
    left_over: bool = False


@dataclass(frozen=True)
class Desired:
    """What the labels and the placement ask for.

    there: is there to be a file? None for what an event may do: change the one that is there. idle: nothing is to be done.
    local: this node. target: the file. addresses: other node -> address. alive: the living nodes.
    wrong: service with a mistake in its labels -> the other nodes that run it. api: where Traefik is asked, "" when it is not.
    version: as the keyword says, None when Traefik is to say it. service: that of this resource, "" by hand. services: the others.
    own: this node's address. numbers: the IP addresses of all nodes. here: service -> UP or STARTING, as it is on this node.
    middlewares: those in the labels of all services. neutral: the names of the keyword. purges: a left-over file goes too.
    """

    there: bool | None
    local: str
    target: str
    settings: Settings
    routes: tuple[Route, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict)
    wrong: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    alive: tuple[str, ...] = ()
    version: Version | None = None
    api: str = ""
    idle: bool = False
    service: str = ""
    services: frozenset[str] = frozenset()
    own: str = ""
    numbers: tuple[str, ...] = ()
    here: Mapping[str, str] = field(default_factory=dict)
    middlewares: Table = field(default_factory=dict)
    neutral: tuple[str, ...] = ()
    purges: bool = False
