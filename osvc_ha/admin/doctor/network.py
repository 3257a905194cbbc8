"""Reads what the doctor needs to know of the other nodes: their distance, the MTU, the encryption on the way, and their clocks."""

from __future__ import annotations

import socket
import warnings
from contextlib import suppress
from dataclasses import replace
from email.utils import parsedate_to_datetime
from pathlib import Path

lazy import requests
lazy from urllib3.exceptions import InsecureRequestWarning

from osvc_ha.admin.doctor.facts import Bounds, Links
from osvc_ha.agents import raw
from osvc_ha.agents.sources.surroundings import resolve_addresses
from osvc_ha.cluster.addresses import unlabelled
from osvc_ha.cluster.reading import some
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.deadline import TooLate, alarm
from osvc_ha.machine.exposure import find_exposure
from osvc_ha.machine.parallel import of_each
from osvc_ha.node.follower.probes import list_places, measure_links
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.plugins.findings import Finding, unknown, warn
from osvc_ha.plugins.sentinel.endpoints import resolve

# Reads how far the other nodes are, and whether packets of the full size reach them.

# By family: the level and the option that tell a route's MTU, and the bytes of the headers of a ping.
MTU: dict[int, tuple[int, int, int]] = {socket.AF_INET: (socket.IPPROTO_IP, 14, 28), socket.AF_INET6: (socket.IPPROTO_IPV6, 24, 48)}
PING_SECONDS = 3.0


def read_links(cluster: Cluster, host: Host) -> Links:
    """Probe the links to the nodes that the agent hears."""
    cluster = replace(cluster, resolved=resolve_addresses(unlabelled(cluster), host))
    measured = tuple(link for link in measure_links(cluster) if link.node in cluster.alive())
    places = list_places(cluster)
    answering = [link.node for link in measured if link.round_trip is not None]
    lost = of_each(lambda node: _find_vanishing_mtu(places[node][0], host), answering)
    return Links(measured, {node: mtu for node, mtu in lost.items() if mtu})


def judge_exposure(cluster: Cluster, host: Host) -> Finding | None:
    """Return what is wrong with the ways to the other nodes; None if each is private. cluster: with the nodes' addresses."""
    try:
        exposure = find_exposure(cluster, host)
    except HaError as error:
        return unknown(f"the routes to the other nodes cannot be read: {error}")
    return warn(exposure.found, exposure.remedy) if exposure else None


def _find_vanishing_mtu(address: str, host: Host) -> int | None:
    """Return the route's MTU, if small packets arrive and those of that size vanish; else None. Also None without ping."""
    with suppress(OSError, HaError):
        family, where = resolve(address, 9)
        level, option, headers = MTU[family]

        def read_mtu() -> int:
            with socket.socket(family, socket.SOCK_DGRAM) as unsent:
                unsent.connect(where)
                return unsent.getsockopt(level, option)

        def arrives(size: int) -> bool:
            argv = ("ping", "-nq", "-c", "1", "-i", "0.2", "-w", "2", "-M", "do", "-s", str(size), str(where[0]))
            return host.run(argv, distance.allow(PING_SECONDS, 1, address)).code == 0

        before = read_mtu()
        # A router that reports the size has lowered the route's MTU, and TCP copes with that.
        if not arrives(before - headers) and read_mtu() == before and arrives(headers):
            return before
    return None


# Compares a peer's clock with ours. The result is the least and the greatest lead of the peer's clock, or None without an answer.
#
# Agent 3's TLS listener sends a Date header with every answer, also when it refuses. Agent 2.1 puts a time stamp into its statistics
# (daemon/handlers/daemon/stats/get.py), and our agent can ask its peers for theirs.

SECONDS = 2.0


def read_clock_of_v3(peer: str, port: int, host: Host) -> Bounds | None:
    """Read a peer's clock from the Date header of its listener. Works only in the main thread, because the deadline is a signal.

    A signal is needed because the client's own time-out starts anew with every byte. The date has whole seconds. The certificate is not
    checked: nothing secret is sent, and only the date is used.
    """
    began = host.now()
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", InsecureRequestWarning)
            with alarm(SECONDS, f"{peer}: timed out after {SECONDS:g} s", ObserveError.exit_code), requests.Session() as session:
                # Ignore proxies in the environment, and passwords in ~/.netrc.
                session.trust_env = False
                answer = session.head(f"https://{peer}:{port}/", verify=False, timeout=SECONDS)
        moment = parsedate_to_datetime(answer.headers["Date"]).timestamp()
    except TooLate, OSError, KeyError, TypeError, ValueError:
        return None
    return (moment - host.now(), moment + 1.0 - began)


def read_clock_of_v2(peer: str, socket: Path, host: Host) -> Bounds | None:
    """Read a peer's clock from the time stamp of its statistics. socket: our own agent's, which forwards the question."""
    began = host.now()
    try:
        reported = raw.ask(host, socket, "daemon_stats", raw.NO_OBJECTS, nodes=peer)
        entry = some(some(reported, "agent 2.1 daemon_stats: ", "nodes"), "nodes", peer)
        moment = some(entry, f"nodes.{peer}", "data").get("timestamp")
    except ObserveError:
        return None
    return (moment - host.now(), moment - began) if isinstance(moment, float) else None
