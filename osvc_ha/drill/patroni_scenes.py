"""The demo's scenes with PostgreSQL under Patroni, and a writer at each node's listener."""

from __future__ import annotations

from typing import Tuple

from osvc_ha.conformance.bodies import Processes

from .ledger import summarise
from .patroni_lab import PatroniLab
from .report import SceneResult
from .scenes import Limits, Scene, judge, run_under

RATE = 25
# The writers try again at their rate, so each second of an outage is that many failures.
LIMITS = Limits(outage=5.0, failed=5 * RATE)


def play(lab: PatroniLab, scene: Scene[PatroniLab], number: int) -> SceneResult:
    """Run one scene under the writers, and judge it."""
    clients = [lab.client(f"pg{number}-{node}", node, RATE) for node in lab.nodes]
    ledgers = run_under(clients, lambda: scene.act(lab))
    return judge(scene.name, scene.limits, summarise(ledgers, {one.name: lab.kept(one) for one in clients}))


def move_leader(lab: PatroniLab) -> None:
    """OpenSVC stops the leader's instance, and starts it again."""
    leader = lab.await_master()
    lab.stop(leader)
    lab.start(leader)


def kill_leader(lab: PatroniLab) -> None:
    """Patroni and PostgreSQL are killed. The follower of their node frees the leader key, and starts them again."""
    leader = lab.await_master()
    lab.start_member_watch(leader)
    lab.await_followed()
    Processes().end(lab.directory(leader) / "pg")
    lab.await_complete()


PATRONI_SCENES: Tuple[Scene[PatroniLab], ...] = (
    Scene("PostgreSQL: OpenSVC moves the leader (planned)", move_leader, LIMITS),
    Scene("PostgreSQL: the leader and its Patroni are killed (SIGKILL)", kill_leader, LIMITS),
)
