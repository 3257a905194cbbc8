"""The address of a node: its label, else the resolved one. Pure; agents/sources/surroundings.py resolves."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from ipaddress import ip_address

from osvc_ha.cluster.alphabets import ADDRESS, is_of, shown
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.planner import values
from osvc_ha.planner.errors import ConfigError

LABEL = "osvc_ha_address"


def address_of(node: Node, resolved: Mapping[str, str]) -> str:
    """Return the address at which other nodes reach it: the label ``osvc_ha_address``, else ``resolved[name]``.

    ConfigError when neither is known, or when the label is no address.
    """
    labelled = node.address
    if labelled:
        if not is_of(ADDRESS, labelled) or not _is_host(labelled):
            raise ConfigError(f"node {node.name}: {LABEL}={shown(labelled)} is neither an address nor a host name")
        return labelled
    found = resolved.get(node.name)
    if found:
        return found
    raise ConfigError(
        f"node {node.name}: no address is known; run there: om node set --kw labels.{LABEL}=<address at which its peers reach it>"
    )


def addresses_of(cluster: Cluster, nodes: Iterable[str]) -> dict[str, str]:
    """Map node to address, for members of a group. ConfigError when this node has none; another node without one is left out."""
    known = (node for node in cluster.nodes.values() if node.name == cluster.local or node.address or cluster.resolved.get(node.name))
    found = {node.name: address_of(node, cluster.resolved) for node in known}
    refuse_loopback(found)
    return {node: found[node] for node in nodes if node in found}


def _spelled(text: str) -> str:
    return values.address(text) if values.is_address(text) else text.lower()


def _is_host(text: str) -> bool:
    try:
        return bool(values.host(text))
    except ConfigError:
        return False


def unlabelled(cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes whose address has to be resolved, sorted."""
    return tuple(sorted(name for name, node in cluster.nodes.items() if not node.address))


def refuse_loopback(addresses: Mapping[str, str]) -> None:
    """Raise ConfigError when nodes cannot reach each other at these addresses. They must hold every node of the cluster.

    A loopback address leads every peer to itself: a Sentinel that is given 127.0.0.1 monitors the wrong server. It is right only
    where every node has a loopback address of its own, as in a demo on one machine. 0.0.0.0 and :: are for listening only.
    """
    for name, address in sorted(addresses.items()):
        if is_unspecified(address):
            raise ConfigError(f"node {name}: {address} is an address to listen on, and no peer can reach it; set the node label {LABEL}")
    loopback = sorted(name for name, address in addresses.items() if is_loopback(address))
    if not loopback:
        return
    if len(loopback) == len(addresses) == len(set(map(_spelled, addresses.values()))):
        return
    name = loopback[0]
    raise ConfigError(
        f"node {name}: {addresses[name]} is a loopback address, which leads every other node to itself; set the node label {LABEL}"
    )


def is_address(text: str) -> bool:
    """Is it an IPv4 or IPv6 address without brackets, and no name?"""
    return not text.startswith("[") and values.is_address(text)


def is_unspecified(address: str) -> bool:
    """Recognise 0.0.0.0 and ::, which mean every address of a node, and lead to none."""
    return values.is_address(address) and ip_address(values.address(address)).is_unspecified


def is_loopback(address: str) -> bool:
    """Recognise 127.0.0.0/8, ::1, the former mapped into IPv6, and the usual names for them."""
    if values.is_address(address):
        return ip_address(values.address(address)).is_loopback
    return address.lower().rstrip(".").partition(".")[0] in ("localhost", "localhost6", "ip6-localhost")


def remembering(cluster: Cluster, before: Mapping[str, Mapping[str, str]]) -> Cluster:
    """Return the cluster, where silent nodes keep the labels that they had before (node -> labels), and so their addresses.

    Both agents drop a dead peer's labels with its status. Without its address the configs that list every node could not be
    rendered, and would change at each failure.
    """
    reporting = {node for found in cluster.objects.values() for node in found.instances}
    nodes = {}
    for name, node in cluster.nodes.items():
        known = before.get(name)
        silent = not node.labels and not (node.alive and name in reporting)
        nodes[name] = replace(node, labels=known) if silent and known is not None else node
    return replace(cluster, nodes=nodes)
