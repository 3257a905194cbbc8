"""Probes the other nodes: whether each is there, and how far away it is."""

from __future__ import annotations

import contextlib
import errno
import select
import socket
import struct
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Dict, List, Optional, Tuple

from osvc_ha.cluster.addresses import address_of, is_loopback
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.types import Cluster
from osvc_ha.machine import distance
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.round_trips import FARTHEST
from osvc_ha.sentinel.endpoints import Address, resolve

if TYPE_CHECKING:
    from osvc_ha.follower.loop import Followed

# Is a node there? ``Probe`` connects to one of its ports, and the node's kernel answers, whatever its programs do.
#
# The kernel answers a connection request also while the server is stopped, busy or dead, but not when the node has no power. We take the
# request back before the connection is confirmed, so that the server never hears of it: no log line, no login, no TLS. HAProxy's checks of
# plain TCP do the same.

# Close at once, by a reset, and without a minute in TIME_WAIT.
RESET = struct.pack("ii", 1, 0)
# A refusal comes from the node as well.
ANSWERS = (0, errno.EISCONN, errno.ECONNREFUSED, errno.ECONNRESET)
WAITING = (errno.EINPROGRESS, errno.EALREADY)
# Older requests are given up: before the kernel repeats them, and after the longest round trip.
MOST, OLDEST_SECONDS = 32, 0.9


def request(address: Address) -> socket.socket:
    """Send a connection request. Whoever closes the socket within 0.2 s of the answer stays unknown to the server."""
    made = socket.socket(address[0], socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
    # Then the kernel confirms the connection only after 0.2 s (TCP_DELACK_MAX).
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    code = made.connect_ex(address[1])
    if code not in (*ANSWERS, *WAITING):
        made.close()
        raise OSError(code, errno.errorcode.get(code))
    return made


class Probe:
    """One port of one node. Each probe is a request of its own, because the kernel repeats a lost one only after 1, 3 and 7 s."""

    def __init__(self, address: Address) -> None:
        self._address = address
        # By the time of the request, the oldest first.
        self._open: Dict[float, socket.socket] = {}

    def probe(self, now: float) -> None:
        """Send a request that is known by its time, ``now``."""
        while self._open and (len(self._open) >= MOST or now - min(self._open) > OLDEST_SECONDS):
            self._open.pop(min(self._open)).close()
        # A machine without a network or without free file descriptors cannot ask, and so hears nothing.
        with contextlib.suppress(OSError):
            self._open[now] = request(self._address)

    def answered(self) -> Optional[float]:
        """Return the time of the latest request that was answered since the last call; None without one."""
        latest = None
        for at, sent in list(self._open.items()):
            # Asked a second time, connect says how the first ended, or that it has not.
            code = sent.connect_ex(self._address[1])
            if code not in WAITING:
                self._open.pop(at).close()
            if code in ANSWERS:
                latest = at
        return latest

    def close(self) -> None:
        """Give up all requests."""
        while self._open:
            self._open.popitem()[1].close()


# Measures the round trips to the other nodes, by connection requests to their agents' port. The agents never hear of them.

# Every firewall between the nodes lets these pass. Where an agent has another port, the refusal is an answer as well.
PORTS = {"2.1": 1214, "3": 1215}
EVERY = 1.0
PROBES = 20
TICK = 0.002

Places = Mapping[str, Tuple[str, int]]


def places_of(cluster: Cluster) -> Places:
    """Map each node to where to probe it, for the nodes on other machines."""
    found = {}
    for name, node in cluster.nodes.items():
        with contextlib.suppress(ConfigError):
            address = address_of(node, cluster.resolved)
            if name != cluster.local and not is_loopback(address):
                found[name] = address, PORTS.get(cluster.agent, PORTS["3"])
    return found


def probe(places: Places, count: int) -> Dict[str, List[float]]:
    """Map each node to the round trips, in seconds, of those of ``count`` requests that were answered."""
    found: Dict[str, List[float]] = {node: [] for node in places}
    waiting: Dict[int, Tuple[str, socket.socket, float]] = {}
    watch = select.poll()
    with contextlib.ExitStack() as stack:
        for node, place in places.items():
            with contextlib.suppress(OSError):
                address = resolve(*place)
                for _ in range(count):
                    sent = stack.enter_context(request(address))
                    waiting[sent.fileno()] = node, sent, time.monotonic()
                    watch.register(sent, select.POLLOUT)
        began, unanswered = time.monotonic(), 0.0
        while waiting and (now := time.monotonic()) - began < FARTHEST:
            for number, _ in watch.poll(1000 * max(TICK, (now - began) / 20)):
                watch.unregister(number)
                node, sent, at = waiting.pop(number)
                with sent:
                    found[node] += _round_trip(sent, max(0.0, unanswered - at))
            unanswered = now
    for node, trips in found.items():
        for seconds in trips:
            distance.note(places[node][0], seconds)
    return found


def _round_trip(sent: socket.socket, at_least: float) -> List[float]:
    """The kernel does not time a refusal. at_least: for how long the request was seen unanswered, which a busy machine cannot inflate."""
    code = sent.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    return [distance.of_connection(sent)] if code == 0 else [at_least] if code == errno.ECONNREFUSED else []


def links_of(cluster: Cluster) -> Tuple[Link, ...]:
    """Return the links from this node, measured now."""
    found = probe(places_of(cluster), PROBES).items()
    return tuple(Link(node, 1000 * sorted(trips)[len(trips) // 2] if trips else None, PROBES, PROBES - len(trips)) for node, trips in found)


class Surveyor:
    """A companion of the follower. wake: makes the follower check, when the proxies have to allow for a longer round trip."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._places: Places = {}
        self._ended = threading.Event()
        self._thread: Optional[Thread] = None

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """The thread begins when there is a node on another machine."""
        self._places = places_of(cluster)
        if self._places and self._thread is None:
            self._thread = Thread(target=self._run, name="survey", daemon=True)
            self._thread.start()

    def look(self) -> None:
        """Do nothing: it probes all the time."""

    def stop(self) -> None:
        """End the thread."""
        self._ended.set()

    def _run(self) -> None:
        # Enough for a first result at once.
        count = distance.SAMPLES
        while True:
            places = self._places
            probe(places, count)
            if distance.surveyed(address for address, _ in places.values()):
                self._wake()
            if self._ended.wait(EVERY):
                return
            count = 1
