"""The way to a node that this one does not reach, through a node that does. Pure.

Each node has a server name of its own. A node that gets a connection for that name from another node passes it on unread, straight to
its owner. So there is one hop at most, and the request is checked and marked as on the direct way. Only the owner answers the check for
that name, so a detour is used only while it works from end to end.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import List, Tuple

from osvc_ha.planner.values import joined

from .lines import Entries, short, time_outs
from .parts import Settings
from .rules import any_of

# From this version on, a TCP service can have a time-out for its connections.
RELAYS = (3, 0)
# The start of the names of the services that lead through another node.
THROUGH = "osvc-by-"
RELAY = "osvc-relay"
# Each is checked twice a second, for each node.
MOST_HELPERS = 2


def name_for(node: str, settings: Settings) -> str:
    """A server name that the nodes' wildcard certificate covers. A node's own name may have dots."""
    first, _, domain = settings.hop.partition(".")
    return f"{first}-{short(node)}.{domain}"


def helpers(node: str, addresses: Mapping[str, str]) -> List[str]:
    """The nodes through which this one tries to reach that one."""
    return sorted(set(addresses) - {node})[:MOST_HELPERS]


def targets(running: Sequence[str], unheard: Sequence[str], addresses: Mapping[str, str]) -> List[str]:
    """The nodes to which a route needs a detour. None when all others run the service: any that could help would serve."""
    return [node for node in (*running, *unheard) if node in addresses] if set(addresses) - set(running) else []


def relays(settings: Settings, addresses: Mapping[str, str]) -> Iterator[Tuple[str, Entries]]:
    """This node's part for the others: (title, entries) of the file's part for TCP.

    Only nodes may use it, because the owner takes the connection for one of this node's own.
    """
    for node in settings.relay_to:
        name, rule = f"{RELAY}-{node}", f"HostSNI(`{name_for(node, settings)}`) && ({any_of('ClientIP', settings.relay_for)})"
        balancer = {"servers": [{"address": joined(addresses[node], settings.port)}], "serversTransport": RELAY}
        yield "routers", {name: {"rule": rule, "entryPoints": [settings.entry_point], "tls": {"passthrough": True}, "service": name}}
        yield "services", {name: {"loadBalancer": balancer}}
        yield "serversTransports", {RELAY: {"dialTimeout": time_outs(settings.round_trip)[0]}}
