"""Probes the other nodes: how far away each is, and when one is back."""

from __future__ import annotations

import contextlib
import errno
import select
import socket
import threading
import time
from collections.abc import Callable, Collection, Mapping

from osvc_ha.cluster.addresses import address_of, is_loopback
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.member_ports import list_all_ports
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.hang_up import hang_up_stalled
from osvc_ha.machine.probes import request
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.round_trips import FARTHEST
from osvc_ha.plugins.sentinel.endpoints import resolve

# Measures the round trips to the other nodes, by connection requests to their agents' port. The agents never hear of them.

# Every firewall between the nodes lets these pass. Where an agent has another port, the refusal is an answer as well.
PORTS = {"2.1": 1214, "3": 1215}
EVERY = 1.0
PROBES = 20
TICK = 0.002
# No connection has stalled in a shorter silence.
AWAY_SECONDS = 5.0

Places = Mapping[str, tuple[str, int]]


def list_places(cluster: Cluster) -> Places:
    """Map each node to where to probe it, for the nodes on other machines."""
    found = {}
    for name, node in cluster.nodes.items():
        with contextlib.suppress(ConfigError):
            address = address_of(node, cluster.resolved)
            if name != cluster.local and not is_loopback(address):
                found[name] = address, PORTS.get(cluster.agent, PORTS["3"])
    return found


class Answers:
    """Holds how the nodes have answered the probes. Any thread may read it.

    answered_at: when each node's kernel was last asked with success (time.monotonic). deaf: those whose daemon took none of the last.
    """

    def __init__(self) -> None:
        self.answered_at: Mapping[str, float] = {}
        self.deaf: frozenset[str] = frozenset()

    def note_round(self, began: float, answered: Collection[str], listening: Collection[str]) -> None:
        """Take the result of one round. A node that has never answered may be behind a firewall, so nothing is known of it."""
        self.answered_at = {**self.answered_at, **dict.fromkeys(answered, began)}
        self.deaf = frozenset(self.answered_at.keys() - set(listening))


# Of this process's Surveyor.
ANSWERS = Answers()


def probe(places: Places, count: int, answers: Answers | None = None) -> dict[str, list[float]]:
    """Map each node to the round trips, in seconds, of those of ``count`` requests that were answered."""
    listening = set()
    found: dict[str, list[float]] = {node: [] for node in places}
    waiting: dict[int, tuple[str, socket.socket, float]] = {}
    watch = select.poll()
    with contextlib.ExitStack() as stack:
        for node, place in places.items():
            with contextlib.suppress(OSError):
                address = resolve(*place)
                for _ in range(count):
                    sent = stack.enter_context(request(address))
                    waiting[sent.fileno()] = node, sent, time.monotonic()
                    watch.register(sent, select.POLLOUT)
        began = time.monotonic()
        unanswered = 0.0
        while waiting and (now := time.monotonic()) - began < FARTHEST:
            for number, _ in watch.poll(1000 * max(TICK, (now - began) / 20)):
                watch.unregister(number)
                node, sent, at = waiting.pop(number)
                with sent:
                    code = sent.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                    trip = _read_round_trip(sent, code, max(0.0, unanswered - at))
                if code == 0:
                    listening.add(node)
                if trip is not None:
                    found[node].append(trip)
            unanswered = now
    if answers:
        answers.note_round(began, [node for node, trips in found.items() if trips], listening)
    for node, trips in found.items():
        for seconds in trips:
            distance.note(places[node][0], seconds)
    return found


def _read_round_trip(sent: socket.socket, code: int, at_least: float) -> float | None:
    """Return the seconds of a request's round trip; None if it has failed.

    The kernel does not time a refusal. at_least: for how long the request was seen unanswered, which a busy machine cannot inflate.
    """
    if code == 0:
        return distance.of_connection(sent)
    return at_least if code == errno.ECONNREFUSED else None


def measure_links(cluster: Cluster) -> tuple[Link, ...]:
    """Return the links from this node, measured now."""
    found = probe(list_places(cluster), PROBES).items()
    return tuple(Link(node, 1000 * sorted(trips)[len(trips) // 2] if trips else None, PROBES, PROBES - len(trips)) for node, trips in found)


class Surveyor:
    """Probes in a thread. wake: makes the followers check, when the proxies have to allow for a longer round trip."""

    def __init__(self, wake: Callable[[], None], host: Host) -> None:
        self._wake = wake
        self._host = host
        self._cluster: Cluster | None = None
        self._places: Places = {}
        self._ended = threading.Event()
        self._thread: Thread | None = None

    def follow(self, cluster: Cluster) -> None:
        """Take over the nodes to probe. The thread begins when there is a node on another machine."""
        self._cluster = cluster
        self._places = list_places(cluster)
        if self._places and self._thread is None:
            self._thread = Thread(target=self._run, name="survey", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """End the thread."""
        self._ended.set()

    def _run(self) -> None:
        # Enough for a first result at once.
        count = distance.SAMPLES
        while True:
            places = self._places
            before = ANSWERS.answered_at
            probe(places, count, ANSWERS)
            for node in places.keys() & before.keys():
                if ANSWERS.answered_at[node] - before[node] >= AWAY_SECONDS:
                    self._reconnect_members(*places[node])
            if distance.surveyed(address for address, _ in places.values()):
                self._wake()
            if self._ended.wait(EVERY):
                return
            count = 1

    def _reconnect_members(self, address: str, port: int) -> None:
        """After a split, the stores' connections may stay silent for as long again. etcd has no time-out for them, and so no leader."""
        assert self._cluster
        with contextlib.suppress(OSError):
            hang_up_stalled(str(resolve(address, port)[1][0]), list_all_ports(self._cluster), self._host)
