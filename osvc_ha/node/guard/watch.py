"""Judges this node's backing, and gives services up when it is lost. It waits for nothing but one short question to the daemon."""

from __future__ import annotations

import logging
import os
import threading
from contextlib import suppress

from osvc_ha import PROGRAM
from osvc_ha.agents import holds
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.om import read_node_files
from osvc_ha.agents.pulse import ASK_SECONDS, Pulse
from osvc_ha.cluster.fencing import must_give_up
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.majority import REJOIN, Backing, Signs, Standing, Terms, is_steady, judge_backing, needs_hold, read_terms
from osvc_ha.cluster.timers import list_heartbeats
from osvc_ha.cluster.types import Sections
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.reboots import Watchdog
from osvc_ha.node.follower.probes import Answers
from osvc_ha.node.guard.record import Record
from osvc_ha.node.guard.state import State
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.guard")
CALM_SECONDS = 1.0
ALERT_SECONDS = 0.2
# After a change of the backers, and after that for a trouble that lasts.
ALERT_FOR_SECONDS = 6.0
LASTING_SECONDS = 0.5
WHY = {
    Standing.BACKED: "it has a majority",
    Standing.DOUBTFUL: "a peer may hear a node that it misses",
    Standing.SILENT: "it has stalled, or its agent's daemon is silent",
    Standing.OUTVOTED: "it has no majority",
}


class Watch:
    """Applies cluster/majority.py."""

    def __init__(self, state: State, answers: Answers, watchdog: Watchdog, hosting: Hosting) -> None:
        self._state = state
        self._answers = answers
        self._watchdog = watchdog
        self._hosting = hosting
        self._host = hosting.host
        self._pulse = Pulse(hosting.host)
        self._judged_at = hosting.host.monotonic()
        self._config: Sections = {}
        self._was_frozen = False
        self._failure: str | None = None

    def run(self) -> None:
        """Work until the node process ends."""
        woken = threading.Event()
        self._hosting.ended.then(woken.set)
        with self._hosting.feed.waking(woken.set, lambda cluster: cluster.alive()):
            while not self._hosting.ended.is_set():
                woken.clear()
                record = self._state.record
                if record and len(record.nodes) > 1 and os.path.lexists(PROGRAM):
                    self._take_turn(record)
                else:
                    self._idle()
                woken.wait(self._choose_pause())
        self._watchdog.switch_off()

    def _idle(self) -> None:
        """Before the first reading of the cluster, on a single node, and after an uninstall."""
        self._judged_at = self._host.monotonic()
        if self._state.record:
            self._watchdog.switch_off()
            with self._state.turn:
                self._state.backing = Backing()

    def _choose_pause(self) -> float:
        backing = self._state.backing
        if self._state.terms is None:
            return CALM_SECONDS
        if not backing.is_lost and (backing.lasted < ALERT_FOR_SECONDS or not backing.is_joined):
            return ALERT_SECONDS
        return CALM_SECONDS if backing.standing is Standing.BACKED else LASTING_SECONDS

    def _take_turn(self, record: Record) -> None:
        with suppress(HaError):
            self._config = read_node_files(self._host)
        terms = read_terms(self._config, record.local, record.nodes, record.needs_majority)
        signs = self._read_signs(terms)
        with self._state.turn:
            before = self._state.backing
            backing = judge_backing(before, signs, terms)
            self._state.terms = terms
            self._state.backing = backing
            if before.is_lost and not backing.is_lost:
                LOG.info("this node has a majority again")
            self._follow_person(backing)
            if not self._state.is_excused:
                self._give_up_services(backing)
                self._try_holding(backing, signs, terms)
        if is_steady(backing, terms) and not is_steady(before, terms):
            self._state.wake_mending()
        # Also on a standby: without its guard it would start services in a split, and some kernels cannot switch the watchdog off.
        self._watchdog.feed()

    def _read_signs(self, terms: Terms) -> Signs:
        asked = self._host.monotonic()
        elapsed = asked - self._judged_at
        self._judged_at = asked
        if elapsed >= terms.silence:
            # The machine has stalled, and its containers run again already. The daemon is asked afterwards.
            signs = Signs(elapsed, is_announced=self._pulse.is_announced)
        else:
            timeout = max(beat.timeout for beat in list_heartbeats(self._config, terms.local))
            # Once all is given up nothing is urgent, and a daemon that merges its peers' data answers late.
            seconds = terms.silence / 2 if self._state.backing.is_lost else ASK_SECONDS
            signs = self._pulse.check(elapsed, timeout, self._choose_pause() < CALM_SECONDS, seconds)
        unanswered = {node: max(0.0, asked - moment) for node, moment in self._answers.answered_at.items()}
        return signs._replace(unanswered=unanswered, deaf=self._answers.deaf)

    def _follow_person(self, backing: Backing) -> None:
        """Whoever unfreezes a node without a majority wants it to go on alone."""
        was_frozen = self._was_frozen
        self._was_frozen = holds.is_frozen(NODE)
        if backing.standing is Standing.OUTVOTED and backing.lasted and was_frozen and not self._was_frozen:
            LOG.warning("a person has unfrozen this node, so it goes on without a majority")
            self._state.set_excused(True)
            self._state.wake_mending()
        elif backing.is_joined and not backing.is_lost:
            self._state.set_excused(False)

    def _give_up_services(self, backing: Backing) -> None:
        state = self._state
        assert state.record
        duties = state.record.duties
        due = [path for path, duty in duties.items() if must_give_up(duty, backing) and not state.stops.has_stopped(path)]
        pausable = [path for path in due if duties[path].may_pause]
        new = [path for path in pausable if not state.pauses.is_paused(path, duties[path])]
        of_each(lambda path: state.pauses.pause(path, duties[path]), new)
        for path in pausable:
            state.pauses.pause(path, duties[path])
        if new:
            LOG.warning("this node has paused %s, because %s", ", ".join(new), WHY[backing.standing])
        for path in due:
            if path not in pausable:
                state.stops.begin(path, duties[path], state.record.agent, backing.is_joined, WHY[backing.standing])

    def _try_holding(self, backing: Backing, signs: Signs, terms: Terms) -> None:
        """A disk that takes no flag is no reason to stop judging."""
        word = signs.words.get(terms.local) if signs.words else None
        try:
            if word and word.state in ("init", REJOIN) and not self._was_frozen:
                holds.hold_for_rejoin(self._host)
            elif not self._was_frozen and (needs_hold(backing) or holds.UNFIT.exists()):
                holds.make_hold(NODE, self._host.now() - backing.unheard)
                LOG.warning("this node starts nothing, because %s", self._host.read(holds.UNFIT) or WHY[backing.standing])
            self._was_frozen = holds.is_frozen(NODE)
            self._failure = None
        except HaError as error:
            if str(error) != self._failure:
                LOG.warning("%s", error)
            self._failure = str(error)
