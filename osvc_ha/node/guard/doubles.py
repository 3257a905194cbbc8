"""Ends the second run of a failover service, however it has come about."""

from __future__ import annotations

import logging

from osvc_ha.agents.holds import stop_instance_here
from osvc_ha.cluster.fencing import list_runners, list_surplus
from osvc_ha.cluster.freezes import Report, Reports
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.peers import Peer
from osvc_ha.machine.threads import Thread
from osvc_ha.node.guard.state import State
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.guard")
# A node that has paused a service stops it by itself within this time, and the report of a move has arrived.
SURE_SECONDS = 4.0
STOP_SECONDS = 300.0


class Doubles:
    """Stops this node's surplus instances. It also asks a peer to stop one if that peer cannot see the other runner."""

    def __init__(self, state: State, host: Host) -> None:
        self._state = state
        self._host = host
        # By service and node.
        self._seen_at: dict[tuple[str, str], float] = {}
        self._asking: dict[tuple[str, str], Thread] = {}

    @property
    def is_waiting(self) -> bool:
        """Has a double run been seen at the last look?"""
        return bool(self._seen_at)

    def end_doubles(self, cluster: Cluster, reports: Reports) -> None:
        """Act on each surplus instance that has lasted."""
        now = self._host.monotonic()
        surplus = [(path, node) for path, service in cluster.objects.items() for node in list_surplus(service, cluster, reports)]
        self._seen_at = {key: self._seen_at.get(key, now) for key in surplus}
        for (path, node), since in self._seen_at.items():
            if now - since < SURE_SECONDS:
                continue
            runners = list_runners(cluster.objects[path])
            sees = reports.get(node, Report()).sees
            if node == cluster.local:
                self._stop_here(path, f"that runs on {' and '.join(runners)}")
            elif cluster.local not in runners and (sees is None or not sees.issuperset(runners)):
                self._begin_asking(path, node, cluster.agent)

    def _stop_here(self, path: str, why: str) -> None:
        state = self._state
        with state.turn:
            if state.record and path in state.record.duties:
                state.stops.begin(path, state.record.duties[path], state.record.agent, True, why)

    def _begin_asking(self, path: str, node: str, agent: str) -> None:
        if not self._asking.get((path, node), Thread()).is_alive():
            self._asking[path, node] = Thread(target=self._ask_peer, args=(path, node, agent), name=f"double {path}", daemon=True)
            self._asking[path, node].start()

    def _ask_peer(self, path: str, node: str, agent: str) -> None:
        LOG.warning("%s runs twice, so %s is asked to stop it", path, node)
        try:
            Peer(node, False, self._host, 2 * STOP_SECONDS).ask(stop_instance_here, path, agent, STOP_SECONDS)
        except HaError as error:
            LOG.warning("%s", error)
            self._host.sleep(SURE_SECONDS)
