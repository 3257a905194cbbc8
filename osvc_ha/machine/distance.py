"""How far the other nodes are. Every deadline for a call to another node is a constant for its server, plus round trips from here.

The kernel measures the round trip of each new connection, and ``note`` keeps the result for this process. A follower also probes each
node once a second (node/follower/probes.py). Only those probes change a proxy's configuration: ``planned``.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import time
from collections.abc import Iterable, Mapping

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.planner.round_trips import FARTHEST, HOLD_SECONDS, steady, step_for

# Until a host has answered once. Nodes may be this far apart.
UNKNOWN = 0.25
SAMPLES = 3
# The port below those of the mirrors.
CLOSED_PORT = 16999
PROBES = 4
PROBE_SECONDS = 0.5
# struct tcp_info, up to tcpi_rtt in microseconds.
TCP_INFO = struct.Struct("68xI")

# Values are replaced and never changed, because several threads use them.
_samples: dict[str, tuple[float, ...]] = {}
# Host -> when it has last answered.
_heard: dict[str, float] = {}
# Step -> when a survey first and last needed it.
_needed: dict[int, tuple[float, float]] = {}


def of_connection(connection: socket.socket) -> float:
    """Return the seconds, as the kernel has measured them; 0 where it has not."""
    with contextlib.suppress(OSError, struct.error):
        return int(TCP_INFO.unpack(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_INFO.size))[0]) / 1e6
    return 0.0


def probe_round_trip(address: str) -> float:
    """Return the seconds until a node's kernel refuses a connection. The quickest try counts, because a busy machine is late."""
    times: list[float] = []
    while len(times) < PROBES and sum(times) < 2 * PROBE_SECONDS:
        began = time.monotonic()
        with contextlib.suppress(OSError):
            socket.create_connection((address, CLOSED_PORT), PROBE_SECONDS).close()
        times.append(time.monotonic() - began)
    return min(times)


def note(host: str, seconds: float) -> None:
    """Keep one measurement."""
    _samples[host] = (*_samples.get(host, ()), min(FARTHEST, seconds))[-SAMPLES:]
    _heard[host] = time.monotonic()


def measure_silence(host: str) -> float:
    """Return the seconds since a host's last answer; since the first such question if it has never answered."""
    return time.monotonic() - _heard.setdefault(host, time.monotonic())


def note_silence(host: str) -> None:
    """A host has not answered in all the time that an unknown one gets. It counts as the farthest known one, or each call would wait so."""
    if host not in _samples:
        note(host, max(map(max, tuple(_samples.values())), default=0.0))


def round_trip(host: str) -> float:
    """Return the seconds: the longest of the last measurements. host: an address, a name, or the path of a socket."""
    if host in _samples:
        return max(_samples[host])
    return 0.0 if host.startswith("/") or is_loopback(host) else UNKNOWN


def measured(hosts: Mapping[str, str]) -> dict[str, int]:
    """Map each node to milliseconds, of the nodes that have been measured. hosts: node -> host."""
    return {node: round(1000 * min(_samples[host])) for node, host in hosts.items() if host in _samples}


def allow(seconds: float, trips: float, *hosts: str) -> float:
    """Return a deadline: these seconds for the server, and so many round trips to the farthest of the hosts."""
    return seconds + trips * max(map(round_trip, hosts), default=0.0)


def surveyed(hosts: Iterable[str]) -> bool:
    """These nodes have just been probed. Returns whether a longer step than before is needed. One slow answer counts for nothing."""
    sure = [min(found) for host in hosts if len(found := _samples.get(host, ())) == SAMPLES]
    if not sure:
        return False
    step = step_for(max(sure))
    before = planned(0)
    now = time.monotonic()
    _needed[step] = _needed.get(step, (now,))[0], now
    return step > before


def planned(noted: int) -> int:
    """Return the milliseconds that a proxy's configuration allows for a round trip.

    noted: those in its file, which stay without a survey.
    """
    now = time.monotonic()
    known = dict(_needed)
    recent = [step for step, (_, last) in known.items() if now - last < HOLD_SECONDS]
    return steady(noted, max(recent), now - min(first for first, _ in known.values())) if recent else noted
