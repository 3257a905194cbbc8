"""What OpenSVC knows, as one immutable value: Cluster, Node, Object, Instance.

An agent's status or a snapshot is parsed into it once, and everything else asks it. Nothing here does I/O.
"Unknown" is not "down": an instance that no node has reported is absent from ``Object.instances``.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from types import MappingProxyType

from osvc_ha.cluster.references import referable, referred
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import address, is_address

Sections = Mapping[str, Mapping[str, str]]
_NONE: Mapping[str, str] = MappingProxyType({})
_NO_SECTIONS: Sections = MappingProxyType({})

# The time of each freeze that osvc_ha makes (freezes.py), which is in this year in every time zone.
HELD_AT = 962_409_600.0
HELD_YEAR = "2000"
MOST_NAMED = 30
# Where visitors reach a node.
PUBLIC_LABEL = "osvc_ha_public_address"
UP_WORDS = frozenset({"up", "warn"})
# The states of an instance that is being purged, on both agents.
GOING = ("unprovision", "delet", "purg", "wait non-leader")


@dataclass(frozen=True)
class Node:
    """A cluster node as the local agent sees it. alive: its heartbeat reaches this node, which is itself always alive.

    held: it is frozen by osvc_ha, which undoes that by itself.
    silent: its kernel has just left many questions without an answer, so nothing is asked there.
    last_heard: for a node that is not alive, when each other node last heard its heartbeat, by that other node's clock.
    """

    name: str
    alive: bool
    frozen: bool = False
    labels: Mapping[str, str] = field(default_factory=lambda: _NONE)
    silent: bool = False
    last_heard: Mapping[str, float] = field(default_factory=dict, compare=False)
    held: bool = False

    @property
    def address(self) -> str | None:
        """The address at which other nodes reach it, if a label says so."""
        return _spelled(self.labels.get("osvc_ha_address", ""))

    @property
    def public_address(self) -> str | None:
        """The address at which clients outside the cluster reach it, if a label says so."""
        return _spelled(self.labels.get(PUBLIC_LABEL, ""))


def _spelled(label: str) -> str | None:
    """Return an IP address in the spelling that servers use in their answers, a name unchanged, None for an empty label."""
    text = label.strip()
    return (address(text) if is_address(text) else text) or None


@dataclass(frozen=True)
class Instance:
    """One object on one node. ``avail`` and ``overall`` are the agent's words; ``state`` its monitor's (idle, starting, stopping ...).

    provisioned: None when only some of its resources are. removing: the agent has the order to purge or unprovision all instances.
    order: the one for the whole service that the agent still holds, such as "started". Agent 3 refuses the next order until then.
    stopped: agent 3's flag on an instance that is new or was stopped, which ends when the service runs. Earlier agents freeze that one.
    """

    node: str
    avail: str
    overall: str = ""
    frozen: bool = False
    provisioned: bool | None = True
    state: str = "idle"
    removing: bool = False
    order: str = field(default="", compare=False)
    stopped: bool = False

    @property
    def barred(self) -> bool:
        """The agent does not start it by itself."""
        return self.frozen or self.stopped

    @property
    def ordered(self) -> bool:
        """The agent holds an order for the whole service."""
        return bool(self.order)

    @property
    def up(self) -> bool:
        """Serving, perhaps with a warning."""
        return self.avail in UP_WORDS

    @property
    def starting(self) -> bool:
        """OpenSVC has begun to start it. An instance that waits for the leader to be provisioned does not count, or both would wait."""
        begun = self.state.startswith(("starting", "restarting", "ready", "wait", "provisioning"))
        return begun and "leader" not in self.state and not self.state.endswith("failed")

    @property
    def leaving(self) -> bool:
        """OpenSVC has begun to stop it, so it should get no new work."""
        return self.state.startswith(("stopping", "shutting", "unprovisioning", "stopped"))


@dataclass(frozen=True)
class Object:
    """A service. ``path`` is always the full form namespace/kind/name. ``scope`` is OpenSVC's node order, the placement preference."""

    path: str
    scope: tuple[str, ...]
    instances: Mapping[str, Instance]
    topology: str = "failover"
    orchestrate: str = ""
    config: Sections = field(default_factory=lambda: _NO_SECTIONS)

    @property
    def is_ordered(self) -> bool:
        """A node still holds an order for the whole service."""
        return any(instance.ordered for instance in self.instances.values())

    @property
    def name(self) -> str:
        """The last part of the path."""
        return self.path.rsplit("/", 1)[-1]

    @property
    def env(self) -> Mapping[str, str]:
        """The ``[env]`` section: labels and template values."""
        return self.config.get("env", _NONE)

    @cached_property
    def referable(self) -> Mapping[str, str]:
        """``env`` for filling in references; empty if they are past their limit."""
        return referable(self.config)

    @cached_property
    def label_text(self) -> str:
        """Every place that may have labels, as one text: the keys of ``[env]``, every ``run_args``, the values that these can refer to, and
        labels in other sections, where they have no effect. Cached, because most objects do not change."""
        args = "\n".join(value for keys in self.config.values() for key, value in keys.items() if key.partition("@")[0] == "run_args")
        return "\n".join((*self.env, args, *(self.env.values() if "{env." in args else ()), *(key for _, key in self.misplaced_labels)))

    @cached_property
    def misplaced_labels(self) -> tuple[tuple[str, str], ...]:
        """(section, key) of each label in a section where labels have no effect."""
        return tuple((name, key) for name, keys in self.config.items() if name != "env" for key in keys if key[:5].lower() == "osvc.")

    def count_wanted(self) -> int:
        """Return how many instances should run."""
        keys = self.config.get("DEFAULT", {})
        said = keys.get("flex_target") or keys.get("flex_min") or "1"
        if self.topology != "flex":
            return 1
        return min(int(said), len(self.scope)) if said.isascii() and said.isdecimal() else len(self.scope) if "#nodes" in said else 1

    def placed(self) -> tuple[str, ...]:
        """Return the nodes that run it now, in scope order."""
        return tuple(node for node in self.scope if node in self.instances and self.instances[node].up)


@dataclass(frozen=True)
class Cluster:
    """One consistent reading of the cluster, taken on ``local``.

    containers: those of Docker and Podman on ``local``, in the shape of Docker's API.
    resolved: node -> address from this machine's resolver or Tailscale, for nodes without a label.
    has_candidate: the local agent is a release candidate of 3.0.
    """

    id: str
    name: str
    local: str
    nodes: Mapping[str, Node]
    objects: Mapping[str, Object]
    agent: str = "snapshot"
    quorum_enabled: bool = False
    containers: tuple[Mapping[str, object], ...] = ()
    resolved: Mapping[str, str] = field(default_factory=lambda: _NONE)
    has_candidate: bool = field(default=False, compare=False)

    def node(self, name: str) -> Node:
        """Return a node by name; ConfigError when the cluster has none of that name."""
        if name not in self.nodes:
            raise ConfigError(f"node {name}: not in this cluster ({', '.join(sorted(self.nodes))})")
        return self.nodes[name]

    def object(self, path: str) -> Object:
        """Return an object by full or short path; ConfigError when there is none."""
        found = self.objects.get(full_path(path))
        if found is None:
            raise ConfigError(f"service {full_path(path)}: not in this cluster; {self.services_in_words()}")
        return found

    def services_in_words(self) -> str:
        """Return the names that exist, as the end of a message."""
        names = sorted(self.objects)
        more = f", and {len(names) - MOST_NAMED} more that `om ls` lists" if len(names) > MOST_NAMED else ""
        return f"its services are {', '.join(names[:MOST_NAMED])}{more}" if names else "it has no service"

    def alive(self) -> tuple[str, ...]:
        """Return the nodes whose heartbeat is heard here, this one included, sorted."""
        return tuple(sorted(name for name, node in self.nodes.items() if node.alive))

    def has_majority(self) -> bool:
        """Does this node see more than half of the cluster's nodes? It does not matter whether the agent enforces quorum."""
        return 2 * len(self.alive()) > len(self.nodes)

    def is_placed(self, path: str, node: str = "") -> bool:
        """Does OpenSVC run an instance of this object on this node (default: here)?"""
        return (node or self.local) in self.object(path).placed()

    def objects_here(self) -> Mapping[str, Object]:
        """Return the objects that may run on this node."""
        return {path: service for path, service in self.objects.items() if not service.scope or self.local in service.scope}

    def runs(self, path: str, node: str) -> bool:
        """Is an instance up there, or being started, on a living node, and not about to stop?"""
        instance = self.object(path).instances.get(node)
        return instance is not None and self.node(node).alive and not instance.leaving and (instance.up or instance.starting)

    def own_scope(self, path: str) -> tuple[str, ...]:
        """Return the scope of an object that this node is one of; ConfigError when it is not."""
        scope = self.object(path).scope
        if self.local not in scope:
            raise ConfigError(f"service {path}: {self.local} is not in its scope ({' '.join(scope)})")
        return scope

    def members(self, path: str, starting: bool = False) -> tuple[str, ...]:
        """Return the nodes where an instance runs or is being started, in scope order. starting: this node counts, too."""
        return tuple(node for node in self.object(path).scope if self.runs(path, node) or (starting and node == self.local))

    def staying(self, path: str) -> tuple[str, ...]:
        """Return the other members, which OpenSVC is not stopping, in scope order."""
        return tuple(node for node in self.members(path) if node != self.local)

    def untold(self, path: str) -> tuple[str, ...]:
        """Return other living nodes of an object's scope without a report on their instance: their heartbeat is back, the report comes
        later."""
        found = self.object(path)
        return tuple(node for node in found.scope if node != self.local and node in self.alive() and node not in found.instances)

    def waits(self, path: str, node: str) -> bool:
        """Does that instance wait to be provisioned for the first time? Then it has no data: with data, agent 2.1 calls it "mixed"."""
        instance = self.object(path).instances.get(node)
        return instance is not None and self.node(node).alive and instance.provisioned is False and instance.state == "wait leader"

    def restarts(self, path: str) -> bool:
        """Would the agent start again what has died in this node's instance? It leaves a frozen one as it is."""
        if full_path(path) not in self.objects or not self.runs(path, self.local):
            return False
        return not self.object(path).instances[self.local].frozen and not self.node(self.local).frozen

    def standbys(self, path: str, after: str = "") -> tuple[str, ...]:
        """Return the nodes where OpenSVC could start a service now, in scope order. after: go round the scope from this node."""
        service = self.object(path)
        first = service.scope.index(after) + 1 if after in service.scope else 0
        found = (service.instances.get(node) for node in (*service.scope[first:], *service.scope[:first]) if node != after)
        idle = (instance for instance in found if instance and instance.state == "idle" and instance.provisioned and not instance.barred)
        nodes = (self.node(instance.node) for instance in idle if not instance.up)
        return tuple(node.name for node in nodes if node.alive and not node.frozen)

    def other_instances(self, path: str) -> tuple[Instance, ...]:
        """Return the instances of an object on the other nodes."""
        found = self.objects.get(full_path(path))
        return tuple(instance for node, instance in found.instances.items() if node != self.local) if found else ()

    def is_last(self, path: str) -> bool:
        """Is every other instance being purged or unprovisioned? A stopped instance still has data.

        The instance of a lost node vanishes as a purged one does. It counts as gone only under an order for the whole service.
        """
        service = self.objects.get(full_path(path))
        own = service.instances.get(self.local) if service else None
        has_lost_node = service and any(not node.alive and name in service.scope for name, node in self.nodes.items())
        if has_lost_node and not (own and own.removing):
            return False
        return all(
            instance.provisioned is False or (instance.state.startswith(GOING) and not instance.state.endswith("failed"))
            for instance in self.other_instances(path)
        )

    def is_first_placed(self, path: str, node: str = "") -> bool:
        """Is this node the first in scope order among those that run it? That one bootstraps."""
        placed = self.object(path).placed()
        return bool(placed) and placed[0] == (node or self.local)


def full_path(path: str) -> str:
    """Convert ``redis`` -> ``root/svc/redis``; ``svc/redis`` -> ``root/svc/redis``; ``prod/svc/redis`` stays.

    Both agents shorten paths of the root namespace, and only equal forms compare.
    """
    parts = path.split("/")
    if len(parts) == 1:
        return f"root/svc/{path}"
    if len(parts) == 2:
        return f"root/{path}"
    return path


def short_name(path: str) -> str:
    """Convert ``prod/svc/pg`` to ``prod.pg``, for names of files and of groups."""
    namespace, *_, name = full_path(path).split("/")
    return f"{namespace}.{name}"


def filled(value: str, owner: Object, node: str = "") -> str:
    """Return a value with its references filled in, for one node or for all.

    These are {env.x}, {name}, {svcname} and {namespace}. Any other reference stays, and no option accepts its braces.
    """
    namespace, _, name = owner.path.split("/")
    return referred(value, owner.referable, {"name": name, "svcname": name, "namespace": namespace}, node)


def settings_of(owner: Object, prefix: str) -> dict[str, str]:
    """Return the keys of [env] with this prefix, without it and in lower case -> their values."""
    own = ((key, value) for key, value in owner.env.items() if key.startswith(prefix))
    return {key.removeprefix(prefix).lower(): filled(value, owner).strip("\"'") for key, value in own}
