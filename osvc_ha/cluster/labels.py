"""From labels to listeners: ``discover``. Pure. docs/labels.md describes the same for operators.

A mistake in a label closes its own listener and no other. Nothing is guessed: with a misspelt ``osvc.l4.chekc=redis``, the rest of the
labels would be a plain TCP listener, which sends writes to replicas.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from osvc_ha.cluster.alphabets import NODE, OBJECT_PATH, is_of, shown
from osvc_ha.cluster.checks import DEFAULT
from osvc_ha.cluster.containers import Container, containers_in, names_of_resources, owner_of
from osvc_ha.cluster.label_options import PREFIX
from osvc_ha.cluster.label_reader import is_closed, listeners_of
from osvc_ha.cluster.label_sources import source_of_container, sources_of
from osvc_ha.cluster.last_answer import keep_last_answer
from osvc_ha.cluster.listeners import Discovery, Listener, Placement, Problem, unbound
from osvc_ha.cluster.our_resources import REDIS_PORT, values_of
from osvc_ha.cluster.types import Cluster, Node, Object

# Who has a port: one listener, or several that clients tell apart by a TLS name.


class Claims:
    """The listeners so far, by what they claim. keys: listener by its key."""

    def __init__(self) -> None:
        self.keys: dict[str, Listener] = {}
        self._ports: dict[int, Listener] = {}
        self._names: dict[tuple[int, str], Listener] = {}

    def add(self, listener: Listener) -> None:
        """It gets what it claims."""
        self.keys[listener.key] = self._ports[listener.port] = listener
        self._names.update({(listener.port, name): listener for name in _names(listener)})

    def rival(self, listener: Listener) -> tuple[Listener | None, str]:
        """Return the listener that has a part of the claim already, and which part that is. None when there is none."""
        first = self._ports.get(listener.port)
        if first is not None and not (listener.shares and listener.sharing == first.sharing):
            return first, f"port {listener.port}"
        for name in _names(listener):
            if (listener.port, name) in self._names:
                return self._names[listener.port, name], f"port {listener.port} for {name or 'all other names'}"
        return self.keys.get(listener.key), "the name"


def _names(listener: Listener) -> Iterator[str]:
    """Yield the TLS names that lead to it, "" for all others."""
    if listener.sni:
        yield listener.sni
    if listener.sni_default:
        yield ""


__all__ = [
    "Discovery",
    "Listener",
    "Placement",
    "Problem",
    "closed_services",
    "discover",
    "discover_here",
    "list_listeners",
    "list_wanted_listeners",
    "placement_of",
]

ENABLE = f"{PREFIX}enable"
PORT = f"{PREFIX}port"
# The agent does not know: it has not evaluated the instance yet, or cannot load a driver.
CANNOT_TELL = frozenset({"undef", "n/a", ""})

Placed = tuple[tuple[str, Placement], ...]


def discover(cluster: Cluster, containers: Iterable[Mapping[str, Any]] = (), held: Iterable[str] = ()) -> Discovery:
    """Return every listener that services and the containers of this node ask for, and every mistake.

    containers: entries of the Docker API's container list on ``cluster.local``. When two ask for one port, the first path gets it, and
    services come before containers, because only this node knows the containers. held: the listeners that HAProxy has already,
    which keep their ports.
    """
    problems: list[Problem] = []
    found, labelled = _read_services(cluster, problems)
    seen = containers_in(containers)
    resources = names_of_resources(cluster) if seen else {}
    for container in seen:
        found.extend(_of_container(container, owner_of(container, resources), labelled, cluster.local, problems))
    listeners = _without_clashes(
        found, problems, {container.path: -container.made for container in seen if not container.running}, frozenset(held)
    )
    problems.extend(_plain_redis(cluster, listeners))
    problems.extend(unbound(cluster, listeners))
    return Discovery(tuple(listeners), tuple(sorted(set(problems), key=lambda problem: (problem.path, problem.label, problem.message))))


def _read_services(cluster: Cluster, problems: list[Problem]) -> tuple[list[Listener], set[str]]:
    """Return the listeners that the services ask for, and the services with labels. Mistakes are appended to ``problems``."""
    found: list[Listener] = []
    labelled: set[str] = set()
    usable = {name: node for name, node in cluster.nodes.items() if is_of(NODE, name)}
    for path in sorted(cluster.objects):
        sources, wrong = sources_of(cluster.objects[path])
        problems.extend(wrong)
        if not sources:
            continue
        labelled.add(path)
        placed, misplaced = _placed(cluster.objects[path], usable, cluster)
        wanted = [listener for source in sources for listener in listeners_of(source, placed, problems)]
        if wanted:
            problems.extend(misplaced)
            found.extend(wanted if placed else ())
    return found, labelled


def list_wanted_listeners(cluster: Cluster) -> list[Listener]:
    """Return the listeners of the services, also those that ask for one port. Only a node's HAProxy knows which of these has it."""
    return _read_services(cluster, [])[0]


@keep_last_answer
def list_listeners(cluster: Cluster) -> tuple[Listener, ...]:
    """Return the listeners of the services. Each application of a node asks this."""
    return discover(cluster).listeners


@keep_last_answer
def discover_here(cluster: Cluster) -> Discovery:
    """Return what the services and this node's containers ask for. Each check of the ingress asks this several times."""
    return discover(cluster, cluster.containers)


def closed_services(cluster: Cluster) -> tuple[str, ...]:
    """Return the services whose listeners somebody closed on purpose.

    So a cluster without any listener may be right, and no failed reading.
    """
    return tuple(path for path, owner in sorted(cluster.objects.items()) if any(map(is_closed, sources_of(owner)[0])))


def placement_of(owner: Object, node: Node) -> Placement:
    """Return whether a load balancer may use the instance on one node.

    The agent's report counts as long as there is one, even without a heartbeat: during a clean restart of a peer's daemon the agent
    keeps its report, and the service keeps running. Without a report, the health check decides on a living node. A dead node gets no
    clients, because OpenSVC may start its services elsewhere while the old ones still answer. A frozen instance gets clients as before:
    freezing stops OpenSVC from acting, and the service goes on.
    """
    instance = owner.instances.get(node.name)
    if instance is None:
        return Placement.READY if node.alive else Placement.MAINT
    if instance.up:
        return Placement.DRAIN if instance.leaving else Placement.READY
    return Placement.READY if instance.avail in CANNOT_TELL and not instance.leaving else Placement.MAINT


def _placed(owner: Object, usable: Mapping[str, Node], cluster: Cluster) -> tuple[Placed, list[Problem]]:
    """(node, placement) for the usable nodes of the scope, and the mistakes in the scope."""
    path = shown(owner.path)
    if not is_of(OBJECT_PATH, owner.path):
        return (), [Problem(path, ENABLE, f"service {path}: the path has characters that are not allowed in a config; rename it")]
    placed = tuple((name, placement_of(owner, usable[name])) for name in owner.scope if name in usable)
    wrong = []
    if len(placed) < len(owner.scope):
        for name in (node for node in owner.scope if node not in usable):
            why = "has characters that are not allowed in a config" if name in cluster.nodes else "is not in this cluster"
            wrong.append(Problem(path, "nodes", f"service {path}: node {shown(name)} of its scope {why}, so it is left out", closes=False))
    if not owner.scope:
        wrong.append(Problem(path, ENABLE, f"service {path}: has listener labels and no nodes; set nodes in its config"))
    elif not owner.instances:
        message = f"service {path}: has listener labels, but no node reports an instance; is it provisioned?"
        wrong.append(Problem(path, ENABLE, message, closes=False))
    return placed, wrong


def _of_container(container: Container, owner: str, labelled: set[str], local: str, problems: list[Problem]) -> list[Listener]:
    """Return the listeners of a container's own labels. One that OpenSVC started has those of its service, which all nodes see."""
    source = source_of_container(container)
    if source is None:
        return []
    if owner:
        if owner not in labelled and container.running:
            message = f"service {shown(owner)}: the labels are only in the image of {shown(container.name)}, which other nodes cannot see; "
            problems.append(Problem(owner, ENABLE, message + "repeat the labels in [env] or run_args", closes=False))
        return []
    for what, fine in (
        (f"the name {shown(container.name)}", is_of(OBJECT_PATH, container.path)),
        (f"node {shown(local)}", is_of(NODE, local)),
    ):
        if not fine:
            message = f"container {shown(container.name)}: {what} has characters that are not allowed in a config; rename it"
            problems.append(Problem(shown(container.path), ENABLE, message))
            return []
    placed = ((local, Placement.READY if container.running else Placement.MAINT),)
    # A stopped container may be a leftover, so its mistakes are not reported.
    return listeners_of(source, placed, problems if container.running else [])


def _without_clashes(
    found: Iterable[Listener], problems: list[Problem], stopped: Mapping[str, int], held: frozenset[str]
) -> list[Listener]:
    """Return one listener for each port, or for each TLS name on it, and for each key: the first one.

    A second that is equal, of the same service, is no mistake.

    stopped: stopped container -> its rank, the newest first. It keeps its listener, so that a restart changes nothing, but only as long
    as no other wants the port: engines list leftovers for months.
    """
    claims = Claims()
    listeners = list(found)
    for listener in (
        sorted(listeners, key=lambda listener: (listener.path in stopped, stopped.get(listener.path, 0), listener.key not in held))
        if stopped or held
        else listeners
    ):
        first, what = claims.rival(listener)
        if first is None:
            claims.add(listener)
        elif listener.path not in stopped and replace(listener, name=first.name, source=first.source) != first:
            message = (
                f"{listener.key} ({listener.source}): {what} is taken by {first.key} ({first.source}), which comes first; choose another"
            )
            problems.append(Problem(listener.path, PORT, message + _way_to_share(listener, first), listener.key))
    return [listener for listener in listeners if claims.keys.get(listener.key) is listener]


def _way_to_share(listener: Listener, other: Listener) -> str:
    """Return what else would do for two listeners on one port, where one of them has a TLS name."""
    if listener.port != other.port or not (listener.shares or other.shares) or listener.sharing == other.sharing:
        return ""
    return (
        f", or give both {PREFIX}sni"
        if listener.shares != other.shares
        else f", or give both the same {PREFIX}bind and {PREFIX}accept_proxy"
    )


def _plain_redis(cluster: Cluster, listeners: Sequence[Listener]) -> Iterator[Problem]:
    """Yield a warning for each listener with the check tcp in front of a Redis group, which would send writes to replicas.

    The service's own resources say where its Redis listens, or another of its listeners does.
    """
    checked = {(listener.path, listener.target_port) for listener in listeners if listener.check.has_sentinels}
    for candidate in listeners:
        owner = cluster.objects.get(candidate.path) if candidate.check is DEFAULT else None
        if owner is not None and ((candidate.path, candidate.target_port) in checked or str(candidate.target_port) in _redis_ports(owner)):
            message = (
                f"service {shown(candidate.path)}: port {candidate.port} leads to a Redis group by the check tcp, "
                "so replicas get writes, too; "
                f"set {PREFIX}check=redis, or redis-replica for a port that is only read from"
            )
            yield Problem(shown(candidate.path), f"{PREFIX}check", message, candidate.key, closes=False)


def _redis_ports(owner: Object) -> set[str]:
    return {port or str(REDIS_PORT) for port in values_of(owner, "redis", "port")}
