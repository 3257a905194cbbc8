"""Holds the writes of this node's Redis master while it is cut off from its replicas: one thread for each followed group.

Redis goes on to acknowledge writes for min-replicas-max-lag, and all of them are lost when the others choose a new master. So the master's
node probes the other nodes (probes.py). While too few of them answer, writes are paused:

- *A pause decides nothing.* If the network was only slow, the writes go on, and none has failed.
- *It ends by itself*, and is renewed. So a follower that dies leaves none behind, and the longer pause of a handover is never cut short.
- *It is renewed until replicas confirm again*, not only until their nodes answer: they may have another master by then.
- *It ends when Redis refuses writes by itself.* Clients then get NOREPLICAS, and do not hang.

What was acknowledged before the first pause is lost all the same. Only WAIT protects a client from that.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Collection, Mapping, Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.probes import CALM_SECONDS, Hearing, Probe, hear
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Followed, Verb
from osvc_ha.plugins.sentinel.connections import links
from osvc_ha.plugins.sentinel.endpoints import resolve
from osvc_ha.systems.redis.client.peers import server_peer, tell
from osvc_ha.systems.redis.plan import desired
from osvc_ha.systems.redis.state import Desired
from osvc_ha.systems.redis.state.replies import in_sync, number, parse_info

LOG = logging.getLogger("osvc_ha.follower.cut_off")
# Three probes in a row have no answer. Answers from far away come late, but as often.
SILENT_SECONDS = 1.5 * CALM_SECONDS
PAUSE_MS = 400
ROLE_SECONDS = 1.0
ASK_SECONDS = 0.3
# A replica confirms once a second.
FRESH_LAG = 1


def is_cut_off(others: Collection[Hearing], needed: int) -> bool:
    """Do fewer nodes answer than replicas are needed? Only if one has fallen silent: a node that was never heard proves nothing."""
    silent = sum(hearing.silence >= SILENT_SECONDS for hearing in others)
    return silent > 0 and sum(hearing.known for hearing in others) - silent < needed


def holds(replication: Mapping[str, str], needed: int, cut_off: bool) -> bool:
    """Would this server acknowledge a write that too few replicas get? replication: its INFO."""
    accepts = replication.get("role") == "master" and number(replication.get("min_slaves_good_slaves")) >= needed
    return accepts and (cut_off or in_sync(replication, FRESH_LAG) < needed)


class _Guard(Thread):
    """Of one group. It probes only while this node's server is the master."""

    def __init__(self, wanted: Desired, host: Host) -> None:
        super().__init__(name=f"cut off {wanted.config.path}", daemon=True)
        self.ended = threading.Event()
        self._wanted = wanted
        self._host = host

    def run(self) -> None:
        """Watch the master. A server that cannot be asked acknowledges nothing either, and its status says why."""
        while not self.ended.is_set():
            with contextlib.suppress(HaError, OSError):
                if self._replication().get("role") == "master":
                    self._guard()
            self.ended.wait(ROLE_SECONDS)
        links().close()

    def _guard(self) -> None:
        wanted = self._wanted
        held = False
        asked = time.monotonic()
        with contextlib.ExitStack() as stack:
            heard = {stack.enter_context(contextlib.closing(probe)): Hearing() for probe in self._probes()}
            while not self.ended.wait(CALM_SECONDS):
                now = time.monotonic()
                for probe, before in heard.items():
                    heard[probe] = hear(before, probe.answered(), now)
                    probe.probe(now)
                cut_off = is_cut_off(heard.values(), wanted.min_replicas)
                if not (cut_off or held or now - asked >= ROLE_SECONDS):
                    continue
                asked = now
                # What was heard is kept over a slow answer.
                with contextlib.suppress(HaError):
                    replication = self._replication()
                    if replication.get("role") != "master":
                        return
                    held = self._hold(held) if (cut_off or held) and holds(replication, wanted.min_replicas, cut_off) else False

    def _probes(self) -> list[Probe]:
        probes = []
        for node, at in self._wanted.addresses.items():
            with contextlib.suppress(OSError):
                probes += [Probe(resolve(at, self._wanted.config.port))] if node != self._wanted.local else []
        return probes

    def _hold(self, held: bool) -> bool:
        self._tell("CLIENT", "PAUSE", str(PAUSE_MS), "WRITE")
        if not held:
            LOG.warning("%s: %s does not reach its replicas' nodes, so its writes wait", self._wanted.config.path, self._wanted.local)
        return True

    def _replication(self) -> Mapping[str, str]:
        return parse_info(self._tell("INFO", "replication"))

    def _tell(self, *command: str) -> str:
        peer = server_peer(self._wanted.config, self._wanted.server_at(self._wanted.local), self._host)
        return str(tell(peer, command, seconds=ASK_SECONDS)[0])


class CutOffMasters:
    """The threads of this node. One is replaced when the keywords or addresses of its group change."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._guards: dict[tuple[object, ...], _Guard] = {}

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Watch this node's masters. Not for a master that may write alone, nor with node_silence = 0."""
        groups = (desired(resource.config, cluster, Verb.FOLLOW) for resource in followed if resource.system.name == "redis")
        wanted = {
            (desired.config, *desired.addresses.items()): desired
            for desired in groups
            if desired.min_replicas and desired.config.node_silence
        }
        for key in set(self._guards) - set(wanted):
            self._guards.pop(key).ended.set()
        for key in set(wanted) - set(self._guards):
            self._guards[key] = _Guard(wanted[key], self._host)
            self._guards[key].start()

    def look(self) -> None:
        """Do nothing: they check all the time."""

    def stop(self) -> None:
        """End the threads."""
        while self._guards:
            self._guards.popitem()[1].ended.set()
