"""An application as it is, and as it should be. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from osvc_ha.cluster.bindings import Access, Binding, Login
from osvc_ha.cluster.given_files import GivenFile
from osvc_ha.cluster.node_ports import Restriction
from osvc_ha.cluster.stores import Store
from osvc_ha.planner.types import Verb
from osvc_ha.systems.application.config import STARTED, Config

# What the watcher writes, unless it writes why a container is not healthy.
HEALTHY = "healthy"
STARTING = "starting"
# A file's text, and its mode, user id and group id.
Installed = tuple[str, tuple[int, int, int]]


class Bound(NamedTuple):
    """Describes a binding as it is. published: the sec object's other keys. refused, silent: why the login did not work just now."""

    login: Login | None = None
    published: Mapping[str, str] = {}
    refused: str = ""
    silent: str = ""


class Leftover(NamedTuple):
    """Describes a login that its binding has left behind. binding: without a store. stores: those that may still have the login.

    removed: no label asks for this login any more. Otherwise the binding has another store now.
    """

    binding: Binding
    stores: tuple[Store, ...]
    removed: bool


class Network(NamedTuple):
    """Describes the engine's network. prefix: the first three numbers of its addresses. attached: the proxy's namespace is on it."""

    prefix: str
    bridge: str
    ours: bool = True
    attached: bool = False
    dns: bool = True
    """The engine answers for the containers' names."""


@dataclass(frozen=True)
class Actual:
    """Describes this node. files: by their path in the directory. proxy, watcher: pids. group: the directory has the right one."""

    bound: Mapping[str, Bound] = field(default_factory=dict, repr=False)
    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    network: Network | None = None
    proxy: int = 0
    watcher: int = 0
    group: bool = True
    sources: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The text of each given file in its object."""
    installed: Mapping[str, Installed] = field(default_factory=dict, repr=False)
    job: bool = False
    """The node process has the order to watch the containers. ``watcher`` is its pid then."""
    admitted: str = ""
    """The bridge that the firewall lets through to private stores."""
    leftovers: tuple[Leftover, ...] = field(default=(), repr=False)

    @property
    def started(self) -> bool:
        """OpenSVC has started the resource here."""
        return STARTED in self.files


@dataclass(frozen=True)
class Desired:
    """Says what OpenSVC wants. accesses: those of ``bindings`` that their store can serve. containers: resource -> name.

    last: the whole service is being unprovisioned. dropped: the bindings whose data goes with it. identity: the service's id.
    """

    verb: Verb
    config: Config
    bindings: tuple[Binding, ...] = ()
    accesses: Mapping[str, Access] = field(default_factory=dict)
    mistakes: tuple[str, ...] = ()
    containers: Mapping[str, str] = field(default_factory=dict)
    last: bool = False
    dropped: tuple[str, ...] = ()
    identity: str = ""
    given: Mapping[str, GivenFile] = field(default_factory=dict)
    restriction: Restriction | None = None
    wrong_ports: str = ""
    """The mistake that leaves the restriction unknown."""
    retried: Mapping[str, tuple[str, int | None]] = field(default_factory=dict)
    """The containers that may end, but not fail: resource -> name and most restarts."""
    ignored: tuple[str, ...] = ()
    """The wrong labels that hold up nothing."""
    aliased: bool = False
    """A container has the service's name as an alias."""
    hosts: tuple[Restriction, ...] = ()
    """The restrictions of the private stores that have the application as a guest."""
    joins: str = ""
    """The network service whose network its containers are on, in place of one of their own."""
    resolvers: Mapping[str, str] = field(default_factory=dict)
    """Each container on that network -> the project's resolver; "" where it has its own too."""
    resting: Mapping[str, str] = field(default_factory=dict)
    """The jobs that the agent neither starts nor stops: resource -> name."""
    scheduled: Mapping[str, str] = field(default_factory=dict)
    """Those of them that have a schedule."""

    @property
    def with_login(self) -> dict[str, Access]:
        """Those of ``accesses`` for which osvc_ha makes a login."""
        return {name: access for name, access in self.accesses.items() if access.binding.login}
