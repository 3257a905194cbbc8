"""The listeners that only the nodes may reach: those of a service with ``osvc.nodes_only.listeners``. Pure.

HAProxy listens also on nodes where the service never runs, and a port may pass from one service to another. So each port has a
restriction of its own, on every node with HAProxy.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.labels import list_wanted_listeners
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.node_ports import (
    ALLOW,
    LISTENERS,
    OF_SYSTEM,
    Restriction,
    closes_listeners,
    list_node_addresses,
    read_allowed,
    read_words,
)
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner import values
from osvc_ha.planner.errors import ConfigError

# It stands between the service and the port in the path of a listener's restriction.
OF_LISTENER = f"{OF_SYSTEM}listener-"


def restrict_listeners(cluster: Cluster) -> tuple[list[Restriction], dict[str, str]]:
    """Return the restriction of each closed listener, and the mistakes by service. A port with a mistake has none, and stays as it is."""
    mistakes = {path: mistake for path, service in cluster.objects.items() if (mistake := _find_wrong_value(service))}
    # A program on one node may call another node by its name, which need not lead to the address in that node's label.
    nodes = {*list_node_addresses(cluster), *(name for name, node in cluster.nodes.items() if node.address)}
    found: list[Restriction] = []
    for port, listeners in sorted(_group_by_port(cluster).items()):
        closed = sorted({listener.path for listener in listeners if is_closed(listener, cluster)})
        if not closed:
            continue
        try:
            sources = sorted(nodes.union(_read_admitted(listeners, cluster)))
        except ConfigError as error:
            mistakes.update(dict.fromkeys(closed, str(error)))
        else:
            found += (Restriction(cluster.id, f"{path}{OF_LISTENER}{port}", [port], sources) for path in closed)
    return found, mistakes


def is_closed(listener: Listener, cluster: Cluster) -> bool:
    """Does a listener's service ask for firewall rules for it? One that listens only on loopback needs none."""
    service = cluster.objects.get(listener.path)
    is_local = bool(listener.bind) and all(map(is_loopback, listener.bind))
    return service is not None and closes_listeners(service) and not is_local


def map_admitted(cluster: Cluster) -> dict[int, list[str]]:
    """Map each closed listener's port to the networks that it admits beside the nodes. A port with a mistake is left out."""
    found = {}
    for port, listeners in _group_by_port(cluster).items():
        if any(is_closed(listener, cluster) for listener in listeners):
            with suppress(ConfigError):
                found[port] = _read_admitted(listeners, cluster)
    return found


def describe_admitted(path: str, cluster: Cluster) -> str:
    """Return a sentence that says who reaches a service's listeners, and how to admit others; "" if none of them is closed."""
    admitted = map_admitted(cluster)
    ports = sorted({listener.port for listener in list_wanted_listeners(cluster) if listener.path == path} & admitted.keys())
    if not ports:
        return ""
    networks = list(read_allowed(cluster.object(path)))
    command = spelled(cluster.agent, "service_set", f"env.{ALLOW}={','.join((*networks, 'NETWORK'))}", path=path)
    who = ", ".join(("the nodes", "bound applications", *networks))
    return f"port {' and '.join(map(str, ports))} accepts only: {who}. To admit others: {command}"


def _group_by_port(cluster: Cluster) -> dict[int, list[Listener]]:
    found: dict[int, list[Listener]] = {}
    for listener in list_wanted_listeners(cluster):
        found.setdefault(listener.port, []).append(listener)
    return found


def _read_admitted(listeners: Sequence[Listener], cluster: Cluster) -> list[str]:
    """Return the networks that the listeners of one port admit. A firewall cannot tell their clients apart, so all have to be closed."""
    closed = [listener for listener in listeners if is_closed(listener, cluster)]
    others = [listener for listener in listeners if listener not in closed]
    if others:
        raise ConfigError(
            f"{closed[0].path}: {LISTENERS} would close port {closed[0].port} for {_name_listeners(others)} too; "
            "choose another port, or write false and name the clients in osvc.l4.allow"
        )
    return sorted({network for listener in closed for network in read_allowed(cluster.object(listener.path))})


def _name_listeners(listeners: Iterable[Listener]) -> str:
    return " and ".join(listener.key for listener in listeners)


def _find_wrong_value(service: Object) -> str:
    written = " ".join(read_words(service, LISTENERS))
    if not written or written.lower() in values.TRUE | values.FALSE:
        return ""
    return f"{service.path}: {LISTENERS} has {shown(written)}, which counts as true; write true or false"
