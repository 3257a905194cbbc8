"""The demo's scenes with PostgreSQL under Patroni, and a writer at each node's listener."""

from __future__ import annotations

from osvc_ha.admin.drill.ledger import summarise

from .events import Event, Way, follower, stop_step
from .patroni_lab import PatroniLab
from .report import SceneResult
from .scenes import Limits, Scene, judge, perform

RATE = 25
# The writers try again at their rate, so each second of an outage is that many failures.
LIMITS = Limits(outage=5.0, failed=5 * RATE)


def play(lab: PatroniLab, scene: Scene[PatroniLab], number: int) -> SceneResult:
    """Run one scene under the writers, and judge it."""
    clients = [lab.client(f"pg{number}-{node}", node, RATE) for node in lab.nodes]
    ledgers, found = perform(lab, scene, clients)
    return judge(scene.name, scene.limits, summarise(ledgers, {client.name: lab.kept(client) for client in clients}), found=found)


def move_leader(lab: PatroniLab) -> None:
    """OpenSVC stops the leader's instance, and starts it again."""
    leader = lab.await_master()
    lab.stop(leader)
    lab.start(leader)


def kill_leader(lab: PatroniLab) -> None:
    """Patroni and PostgreSQL are killed. The follower of their node frees the leader key, and starts them again."""
    lab.await_complete()
    leader = lab.await_master()
    lab.start_member_watch(leader)
    lab.await_followed()
    lab.kill_both(leader)
    lab.await_complete()


PROMOTED = Event("a standby was promoted", "n*/pg/patroni.log", "promoted self to leader")
HANDOVER = Way((stop_step("the leader freed its key when it stopped", "patroni", "delete"), PROMOTED))
TAKEOVER = Way((follower("the follower freed the leader key", "patroni", "have both died on the leader"), PROMOTED))

PATRONI_SCENES: tuple[Scene[PatroniLab], ...] = (
    Scene("PostgreSQL: OpenSVC moves the leader (planned)", move_leader, LIMITS, HANDOVER),
    Scene("PostgreSQL: the leader and its Patroni are killed (SIGKILL)", kill_leader, LIMITS, TAKEOVER),
)
