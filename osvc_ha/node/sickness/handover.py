"""The task that gives a sick node's leaders and failover services to healthy nodes."""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from osvc_ha.agents import holds
from osvc_ha.agents.failures import clear_failure, give_way
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.om_commands import order_switch
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.sickness import Fault, Kind, find_stuck_service, is_in_the_way, plan_handover
from osvc_ha.cluster.types import Cluster
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer
from osvc_ha.machine.reboots import reboot_now
from osvc_ha.node.sickness.checkup import Checkup, list_own_faults
from osvc_ha.node.sickness.leaders import give_role_away, list_stores
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan

LOG = logging.getLogger("osvc_ha.sickness")
ROUND_SECONDS = 3.0
# An answer costs each peer half a second of CPU. Nothing moves by one that is older than a round.
RESTING_SECONDS = 20.0
ASK_SECONDS = 10.0
# Each try for one service doubles the pause before the next.
FIRST_PAUSE = 5.0
LONGEST_PAUSE = 600.0
AT_ONCE = 8


class Tries(NamedTuple):
    """Holds how often a service was handed over in this sickness. pause: the seconds after the last time."""

    last_at: float = -math.inf
    pause: float = FIRST_PAUSE / 2


class Giver:
    """Hands over for as long as the node is sick."""

    def __init__(self, checkup: Checkup, hosting: Hosting) -> None:
        self._checkup = checkup
        self._hosting = hosting
        self._host = hosting.host
        self._tries: dict[str, Tries] = {}
        self._ordered_at: dict[str, float] = {}
        self._said: dict[str, str] = {}

    def run(self) -> None:
        """Work until the node process ends."""
        changed = self._checkup.changed
        self._hosting.ended.then(changed.set)
        with self._hosting.feed.waking(changed.set, Cluster.alive):
            while not self._hosting.ended.is_set():
                changed.clear()
                condition = self._checkup.condition
                has_failed = False
                if not condition.is_sick:
                    self._end_sickness()
                elif condition.faults:
                    has_failed = not self._attempt("the handover", partial(self._hand_over, condition.faults))
                changed.wait(ROUND_SECONDS if has_failed or self._is_busy() else RESTING_SECONDS)

    def _is_busy(self) -> bool:
        now = self._host.monotonic()
        return bool(self._ordered_at) or any(now - tries.last_at < RESTING_SECONDS for tries in self._tries.values())

    def _end_sickness(self) -> None:
        self._host.remove(holds.UNFIT)
        self._tries.clear()
        self._ordered_at.clear()
        self._said.clear()

    def _hand_over(self, faults: Sequence[Fault]) -> None:
        healthy = self._list_healthy_peers(self._hosting.feed.read_settled())
        cluster = self._hosting.feed.read()
        handover = plan_handover(cluster, faults, healthy, holds.is_frozen(NODE) and not holds.is_held(NODE))
        self._attempt("the hold", partial(self._set_hold, faults, handover.holds))
        now = self._host.monotonic()
        self._ordered_at = {path: at for path, at in self._ordered_at.items() if _is_still_here(path, cluster)}
        stuck = find_stuck_service(cluster, faults, {path: now - at for path, at in self._ordered_at.items()})
        if stuck and handover.holds:
            reboot_now(f"{faults[0].why}, and {stuck} cannot be stopped", self._host)
        # The leaders come first, because the applications wait for them.
        work = {path: partial(self._move_leader, path, heirs, cluster) for path, heirs in handover.heirs.items()}
        work.update({path: partial(self._move_service, path, heir, cluster) for path, heir in handover.moves.items()})
        due = [path for path in work if self._is_due(path)]
        of_each(lambda path: self._attempt(path, work[path]), due, AT_ONCE)

    def _list_healthy_peers(self, cluster: Cluster) -> list[str]:
        """Ask the peers. One that does not answer, as one of an earlier release, gets nothing."""

        def check_peer(node: str) -> None:
            if faults := Peer(node, False, self._host, ASK_SECONDS).ask(list_own_faults, self._checkup.directories):
                raise UnsafePlan(faults[0].partition(" (")[0])

        peers = [node for node in cluster.alive() if node != cluster.local]
        answers = of_each(lambda node: self._attempt(f"the handover to {node}", partial(check_peer, node)), peers)
        return [node for node in peers if answers[node]]

    def _set_hold(self, faults: Sequence[Fault], is_wanted: bool) -> None:
        if not is_wanted:
            self._host.remove(holds.UNFIT)
        elif not holds.UNFIT.exists():
            self._host.replace(holds.UNFIT, faults[0].why.partition(" (")[0], 0o644)

    def _move_service(self, path: str, heir: str, cluster: Cluster) -> None:
        self._note_try(path)
        self._ordered_at.setdefault(path, self._host.monotonic())
        # Agent 3 calls a stop failed when it cannot write its status file.
        clear_failure(path, self._host)
        if any(instance.frozen for instance in cluster.other_instances(path)):
            # A switch would thaw what a person has frozen.
            LOG.warning("%s moves to a node where it is not frozen", path)
            give_way(path, self._host)
            return
        if refusal := order_switch(path, heir, self._host):
            raise ApplyError(f"the agent refuses its move to {heir}: {refusal}")
        LOG.warning("%s moves to %s", path, heir)

    def _move_leader(self, path: str, heirs: Sequence[str], cluster: Cluster) -> None:
        def can_write() -> bool:
            return not any(fault.kind in (Kind.EXHAUSTED, Kind.READ_ONLY) for fault in self._checkup.condition.faults)

        for store in list_stores(path, cluster, self._hosting.feed.evaluated, self._host):
            try:
                with self._hosting.take_turn(path):
                    has_led = give_role_away(store, heirs, cluster, can_write, self._host)
            except HaError:
                self._note_try(path)
                raise
            if has_led:
                self._note_try(path)
                LOG.warning("%s has another leader now", path)

    def _is_due(self, path: str) -> bool:
        tries = self._tries.get(path, Tries())
        return self._host.monotonic() - tries.last_at >= tries.pause

    def _note_try(self, path: str) -> None:
        self._tries[path] = Tries(self._host.monotonic(), min(LONGEST_PAUSE, 2 * self._tries.get(path, Tries()).pause))

    def _attempt(self, what: str, work: Callable[[], None]) -> bool:
        """Return whether the work has succeeded. Each new failure is logged once."""
        try:
            work()
        except HaError as error:
            if self._said.get(what) != str(error):
                LOG.warning("%s: %s", what, error)
            self._said[what] = str(error)
            return False
        self._said.pop(what, None)
        return True


def _is_still_here(path: str, cluster: Cluster) -> bool:
    own = cluster.objects[path].instances.get(cluster.local) if path in cluster.objects else None
    return own is not None and is_in_the_way(own)
