"""The rules that lead a project's containers to those of other projects. Pure. cluster/neighbours.py says who these are."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from osvc_ha.cluster.neighbours import ALIASES, Neighbour, find_alias
from osvc_ha.cluster.networks import NODE, Table

from . import Desired

# A network -> the addresses of the project's containers in it, as a set of nftables.
Callers = Callable[[str], str]


def list_passing_rules(table: Table, desired: Desired, callers: Callers) -> Iterator[str]:
    """Yield the rules that hand a call for a guest to its node. It stays on the bridge, and that node translates it."""
    for neighbour in (one for one in desired.neighbours if one.node != desired.local and one.node in table.nodes):
        yield f"{_spell_call(neighbour, desired, callers)} ether daddr set {table.find_gateway_mac(neighbour.node)} accept"


def list_translating_rules(desired: Desired, callers: Callers) -> Iterator[str]:
    """Yield the rules for the neighbours that this node reaches itself."""
    for neighbour in _list_reached(desired):
        yield f"{_spell_call(neighbour, desired, callers)} dnat ip to {neighbour.address}"


def list_own_rules(table: Table, desired: Desired) -> Iterator[str]:
    """Yield the same for a Traefik, which is in the node's own network."""
    networks = {network for member in table.members.values() if member.kind == NODE for network in member.networks}
    for neighbour in (one for one in _list_reached(desired) if one.network in networks):
        yield f"ip daddr {_spell_aliases(neighbour)} dnat ip to {neighbour.address}"


def list_forwarding_rules(desired: Desired) -> list[str]:
    """Return the rules that let a translated call pass, also from an internal network. No other call for an alias leaves the node."""
    bridge = desired.config.bridge
    return [
        f"iifname {bridge} ct status dnat ct original ip daddr {ALIASES} accept",
        f"iifname {bridge} oifname != {bridge} ip daddr {ALIASES} reject with icmp type host-unreachable",
    ]


def spell_source_rule(table: Table) -> str:
    """Return the rule that gives a call the node's address in the neighbour's network, where the answer has to go."""
    return f"ip saddr {table.subnet} ct status dnat ct original ip daddr {ALIASES} masquerade"


def _list_reached(desired: Desired) -> list[Neighbour]:
    return [one for one in desired.neighbours if one.address and one.node in ("", desired.local)]


def _spell_call(neighbour: Neighbour, desired: Desired, callers: Callers) -> str:
    return f"iifname {desired.config.bridge} ip daddr {_spell_aliases(neighbour)} ip saddr {callers(neighbour.network)}"


def _spell_aliases(neighbour: Neighbour) -> str:
    return f"{{ {', '.join(sorted({find_alias(neighbour.network, name) for name in neighbour.names}))} }}"
