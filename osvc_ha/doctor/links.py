"""Reads how far the other nodes are, and whether packets of the full size reach them."""

from __future__ import annotations

import socket
from contextlib import suppress
from dataclasses import replace
from typing import Dict

from osvc_ha.cluster.addresses import unlabelled
from osvc_ha.cluster.types import Cluster
from osvc_ha.doctor.facts import Links
from osvc_ha.follower.survey import links_of, places_of
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError
from osvc_ha.sentinel.endpoints import resolve
from osvc_ha.sources.surroundings import resolve_addresses

# By family: the level and the option that tell a route's MTU, and the bytes of the headers of a ping.
MTU: Dict[int, tuple[int, int, int]] = {socket.AF_INET: (socket.IPPROTO_IP, 14, 28), socket.AF_INET6: (socket.IPPROTO_IPV6, 24, 48)}
PING_SECONDS = 3.0


def read_links(cluster: Cluster, host: Host) -> Links:
    """Of the nodes that the agent hears."""
    cluster = replace(cluster, resolved=resolve_addresses(unlabelled(cluster), host))
    measured = tuple(one for one in links_of(cluster) if one.node in cluster.alive())
    places = places_of(cluster)
    answering = [one.node for one in measured if one.round_trip is not None]
    lost = of_each(lambda node: _too_large(places[node][0], host), answering)
    return Links(measured, {node: mtu for node, mtu in lost.items() if mtu})


def _too_large(address: str, host: Host) -> int:
    """The route's MTU, if small packets arrive and those of that size vanish; else 0. Also 0 without ping."""
    with suppress(OSError, HaError):
        family, where = resolve(address, 9)
        level, option, headers = MTU[family]

        def mtu() -> int:
            with socket.socket(family, socket.SOCK_DGRAM) as unsent:
                unsent.connect(where)
                return unsent.getsockopt(level, option)

        def arrives(size: int) -> bool:
            argv = ("ping", "-nq", "-c", "1", "-i", "0.2", "-w", "2", "-M", "do", "-s", str(size), str(where[0]))
            return host.run(argv, distance.allow(PING_SECONDS, 1, address)).code == 0

        before = mtu()
        # A router that reports the size has lowered the route's MTU, and TCP copes with that.
        return before if not arrives(before - headers) and mtu() == before and arrives(headers) else 0
    return 0
