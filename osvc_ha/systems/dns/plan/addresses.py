"""The public addresses of the nodes. Pure.

The node label has precedence. Without a label, this node asks its own interfaces; another node's address comes from the resolver,
if it is public. A node whose address is unknown keeps its records.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.types import PUBLIC_LABEL, Cluster
from osvc_ha.systems.dns.state.wanted import Publics

# Not ipaddress' is_global: that calls the ranges for documentation private, and its answers change with Python's version.
PRIVATE = tuple(
    ip_network(network)
    for network in ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "127.0.0.0/8")
    + ("fc00::/7", "fe80::/10", "::1/128")
)
# Addresses that no host has, in no network.
NEVER = tuple(ip_network(network) for network in ("0.0.0.0/8", "224.0.0.0/4", "240.0.0.0/4", "::/128", "ff00::/8"))
Address = IPv4Address | IPv6Address


def publics_of(cluster: Cluster, allow_private: bool) -> dict[str, Publics]:
    """Map each node to its public addresses. ``ask`` is set where this machine's own interfaces have to be read later."""
    return {name: _publics(cluster, name, allow_private) for name in cluster.nodes}


def _publics(cluster: Cluster, name: str, allow_private: bool) -> Publics:
    label = (cluster.nodes[name].public_address or "").strip()
    if label:
        found, wrong = _labelled(label, allow_private)
        return Publics(
            found, "" if found and not wrong else f"node {name}: {PUBLIC_LABEL}={shown(label)}: {wrong or 'contains no address'}"
        )
    if name == cluster.local:
        return Publics(trouble=describe_unknown_address(name), ask=True)
    found = publishable([cluster.resolved[name]] if name in cluster.resolved else [], allow_private)
    return Publics(found, "" if found else describe_unknown_address(name))


def describe_unknown_address(node: str) -> str:
    """Return the note for a node without a known public address."""
    return f"node {node}: no public address known; run there: om node set --kw labels.{PUBLIC_LABEL}=<address>"


def _labelled(label: str, allow_private: bool) -> tuple[tuple[str, ...], str]:
    """Return the first address of each family in a label, and what is wrong with the rest."""
    words = label.replace(",", " ").split()
    odd = [word for word in words if refusal(word, allow_private)]
    found = publishable(words, allow_private)
    if odd:
        return found, refusal(odd[0], allow_private)
    if len(found) < len(words):
        return found, "has several addresses of one family; only the first is used"
    return found, ""


def refusal(word: str, allow_private: bool) -> str:
    """Return why an address is not published; "" when it is allowed."""
    address = _parsed(word)
    if address is None:
        return f"{shown(word)} is not an IP address; give an IPv4 address, an IPv6 address, or both separated by a comma"
    if _within(address, NEVER):
        return f"{word} cannot be a host's address"
    if _within(address, PRIVATE) and not allow_private:
        return f"{word} is a private address, which clients outside cannot reach; give a public one, or set allow_private=true"
    return ""


def publishable(words: Iterable[str], allow_private: bool) -> tuple[str, ...]:
    """Return the first usable IPv4 and the first usable IPv6, in that order."""
    found: list[Address] = []
    for word in words:
        address = _parsed(word)
        if address is not None and not refusal(word, allow_private) and all(other.version != address.version for other in found):
            found.append(address)
    return tuple(str(other) for other in sorted(found, key=lambda address: address.version))


def type_of(address: str) -> str:
    """Return a or AAAA."""
    return "AAAA" if ":" in address else "A"


def _parsed(word: str) -> Address | None:
    try:
        address = ip_address(word)
    except ValueError:
        return None
    # A scope (fe80::1%eth0) is valid on this machine only.
    if isinstance(address, IPv6Address) and "%" in word:
        return None
    mapped = getattr(address, "ipv4_mapped", None)
    return mapped or address


def _within(address: Address, networks: tuple[object, ...]) -> bool:
    return any(address in network for network in networks)  # type: ignore[operator]
