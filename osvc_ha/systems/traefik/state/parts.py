"""What there is (Actual), what there should be (Desired), and the routes that the file is made of. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import Any, Optional, Tuple

from osvc_ha.planner.frozen import frozen

Version = Tuple[int, ...]


@frozen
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
    """

    path: str
    name: str
    rule: str
    priority: int
    entry_points: Tuple[str, ...] = ()
    tls: Optional[Mapping[str, Any]] = None
    host: str = ""
    allow: Tuple[str, ...] = ()
    sticky: bool = False
    grpc: bool = False
    sni: str = ""
    nodes: Tuple[str, ...] = ()
    url: str = ""
    steps: Tuple[str, ...] = ()
    absent: bool = False
    tcp: bool = False
    proxy: bool = False
    leaving: bool = False
    ceiling: int = 0


@frozen
class Settings:
    """What the keywords say about the way between the nodes.

    hop: the name under which they reach each other. search: the domain below which every name is tried on all nodes, "" for none.
    """

    hop: str
    entry_point: str
    port: int = 443
    tls: bool = True
    ca: str = ""
    search: str = ""


@frozen
class Actual:
    """One look at the file and at Traefik.

    text: the file; None when there is none. settled: was it written so long ago that Traefik has had time to load it?
    answers: does the API answer? version: what it says. loaded: the digest of the file that is in force, "" for none of ours.
    refused: router -> why Traefik does not build it. silent: the nodes whose Traefik does not answer this one.
    in_directory: False when the keyword for the directory names a file.
    """

    text: Optional[str] = None
    settled: bool = True
    answers: bool = False
    version: Optional[Version] = None
    loaded: str = ""
    refused: Mapping[str, str] = field(default_factory=dict)
    silent: Tuple[str, ...] = ()
    in_directory: bool = True


@frozen
class Desired:
    """What the labels and the placement ask for.

    there: is there to be a file? None for what an event may do: change the one that is there. idle: nothing is to be done.
    local: this node. target: the file. addresses: other node -> address. alive: the living nodes.
    wrong: service with a mistake in its labels -> the other nodes that run it. api: where Traefik is asked, "" when it is not.
    version: as the keyword says, None when Traefik is to say it. service: that of this resource, "" by hand. services: the others.
    """

    there: Optional[bool]
    local: str
    target: str
    settings: Settings
    routes: Tuple[Route, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict)
    wrong: Mapping[str, Tuple[str, ...]] = field(default_factory=dict)
    problems: Tuple[str, ...] = ()
    alive: Tuple[str, ...] = ()
    version: Optional[Version] = None
    api: str = ""
    idle: bool = False
    service: str = ""
    services: frozenset[str] = frozenset()
