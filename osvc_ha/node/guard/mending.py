"""Reads the cluster for the guard, and brings back what it has given up. It may wait for the agent, because nothing here is urgent."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Mapping
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.agents import holds
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.cluster import freezes
from osvc_ha.cluster.fencing import UNDECIDED_SECONDS, Duty, Fate, choose_fate, find_duties, look_elsewhere
from osvc_ha.cluster.freezes import NODE, Report, Reports
from osvc_ha.cluster.majority import Backing, may_release
from osvc_ha.cluster.types import Cluster
from osvc_ha.node.guard.doubles import Doubles
from osvc_ha.node.guard.record import Record
from osvc_ha.node.guard.state import State
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.guard")
CALM_SECONDS = 5.0
BUSY_SECONDS = 0.5
# Sixty services that start cause a few looks.
LEAST_SECONDS = 0.2
# For a trouble that lasts, such as a node's two dead peers.
LASTING_SECONDS = 2.0
# Whether the reading has to begin after the call -> the cluster, and the agent's document.
Read = Callable[[bool], tuple[Cluster, Mapping[str, Any]]]


class Mending:
    """Resumes or stops paused services, releases holds, and ends double runs."""

    def __init__(self, state: State, read: Read, hosting: Hosting) -> None:
        self._state = state
        self._read = read
        self._hosting = hosting
        self._host = hosting.host
        self._doubles = Doubles(state, hosting.host)
        # The instances' flags, with their times, that are known to be a person's.
        self._personal: set[tuple[str, float]] = set()
        self._failure: str | None = None

    def run(self) -> None:
        """Work until the node process ends."""
        due = self._state.mending_due
        self._hosting.ended.then(due.set)
        with self._hosting.feed.waking(due.set, lambda cluster: (cluster.nodes, cluster.objects, cluster.quorum_enabled)):
            while not self._hosting.ended.is_set():
                due.clear()
                pause = self._try_mending() if os.path.lexists(PROGRAM) else CALM_SECONDS
                self._hosting.ended.wait(LEAST_SECONDS)
                due.wait(pause)

    def _try_mending(self) -> float:
        """Return the seconds until the next look."""
        backing = self._state.backing
        try:
            is_busy = holds.is_held(NODE) or bool(self._list_paused())
            cluster, status = self._read(is_busy)
        except HaError:
            # Other tasks report an agent that does not answer.
            return LASTING_SECONDS
        reports = reports_in(cluster.agent, status, cluster.local)
        try:
            self._note_cluster(cluster, reports)
            if is_busy:
                self._settle_paused(cluster, reports, backing)
            self._repeat_untold_stops()
            self._doubles.end_doubles(cluster, reports)
            self._release_instances(cluster, reports)
            if is_busy:
                self._release_node(cluster, reports, backing)
            self._failure = None
        except HaError as error:
            if str(error) != self._failure:
                LOG.warning("%s", error)
            self._failure = str(error)
        if self._doubles.is_waiting or (is_busy and not backing.is_lost and backing.lasted < UNDECIDED_SECONDS):
            return BUSY_SECONDS
        return LASTING_SECONDS if is_busy else CALM_SECONDS

    def _note_cluster(self, cluster: Cluster, reports: Reports) -> None:
        state = self._state
        with state.turn:
            duties = find_duties(cluster, reports, state.record.duties if state.record else {})
            state.keep_record(Record(cluster.local, cluster.agent, tuple(cluster.nodes), cluster.quorum_enabled, duties, state.is_excused))
            if not state.backing.is_lost:
                state.stops.forget_done()

    def _list_paused(self) -> list[str]:
        state = self._state
        duties = state.record.duties if state.record else {}
        return [path for path, duty in duties.items() if state.pauses.is_paused(path, duty) and not state.stops.is_stopping(path)]

    def _still_holds(self, backing: Backing) -> bool:
        """Has a judgement from before the reading held until now? Only then is the reading as new as the judgement promises."""
        now = self._state.backing
        return (now.standing, now.backers, now.is_joined) == (backing.standing, backing.backers, backing.is_joined) and (
            now.lasted >= backing.lasted
        )

    def _settle_paused(self, cluster: Cluster, reports: Reports, backing: Backing) -> None:
        state = self._state
        for path in self._list_paused():
            with state.turn:
                if not state.record or path not in cluster.objects or not self._still_holds(backing):
                    continue
                duty = state.record.duties[path]
                elsewhere = look_elsewhere(cluster.objects[path], cluster, reports)
                is_alone = state.is_excused or len(cluster.nodes) == 1
                fate = Fate.RESUME if is_alone else choose_fate(duty, elsewhere, backing, state.terms) if state.terms else Fate.WAIT
                if fate is Fate.RESUME:
                    state.pauses.resume(path, duty)
                    LOG.info("%s goes on, because no other node has started it", path)
                elif fate is Fate.STOP:
                    runners = " and ".join(sorted(elsewhere.running))
                    why = f"{runners} has taken that over" if runners else "another node may have run that meanwhile"
                    state.stops.begin(path, duty, cluster.agent, True, why)

    def _repeat_untold_stops(self) -> None:
        state = self._state
        with state.turn:
            for path in state.stops.list_untold() if state.backing.is_joined and state.record else ():
                assert state.record
                duty = state.record.duties.get(path, Duty(False, ()))
                state.stops.begin(path, duty, state.record.agent, True, "the daemon has missed its stop")

    def _release_instances(self, cluster: Cluster, reports: Reports) -> None:
        """Release the holds that an ended process has left, and the freezes that the agent has made when a config was new to it."""
        report = reports.get(cluster.local, Report())
        for path, flag in report.flags.items() if report.state == "idle" else ():
            service = cluster.objects.get(path)
            if service is None or service.is_ordered or (path, flag.at) in self._personal:
                continue
            if not flag.is_hold and freezes.has_run_since(service, cluster, reports, flag.at):
                here = service.instances.get(cluster.local)
                # Agent 3 replaces the state with that of the unfreezing, and would forget a failed provision.
                if here is None or here.state != "idle":
                    continue
                if not holds.is_from_creation(path, self._host):
                    self._personal.add((path, flag.at))
                    continue
                LOG.info("%s: the agent has frozen this instance when it was new here, which is undone", path)
                holds.adopt_as_hold(path)
            holds.release_instance(path, cluster.agent, self._host)

    def _release_node(self, cluster: Cluster, reports: Reports, backing: Backing) -> None:
        since = holds.find_held_since(NODE)
        if since is None:
            return
        if freezes.is_drained(reports, cluster.local, since):
            holds.give_to_person(NODE)
            return
        if not self._is_ready(cluster, reports, backing) or freezes.has_missed_freeze(cluster, reports, NODE, since):
            return
        for path in freezes.list_missed_freezes(cluster, reports, since):
            LOG.info("%s is frozen here too, because a person has stopped or frozen it while this node was away", path)
            holds.give_to_person(path)
            act_on_instance(path, "freeze_instance", cluster.agent, self._host)
        for path in freezes.list_missed_stops(cluster, reports, since):
            LOG.info("%s is stopped here too, because a person has stopped it while this node was away", path)
            act_on_instance(path, "stop_instance", cluster.agent, self._host)
        with self._state.turn:
            if self._still_holds(backing) and self._state.stops.are_noticed() and not holds.UNFIT.exists():
                holds.release_node(self._host)
                LOG.info("this node may start services again; %s are up", " ".join(cluster.alive()))

    def _is_ready(self, cluster: Cluster, reports: Reports, backing: Backing) -> bool:
        terms = self._state.terms
        if len(cluster.nodes) == 1:
            return not reports.get(cluster.local, Report()).joining
        if terms is None or not may_release(backing, terms):
            return False
        is_unknown = any(cluster.untold(path) or cluster.local not in service.instances for path, service in cluster.objects_here().items())
        return backing.lasted >= UNDECIDED_SECONDS or not (is_unknown or freezes.find_peer_ahead(cluster, reports))
