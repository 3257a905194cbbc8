"""The demo's scenes with a MongoDB replica set and one writer."""

from __future__ import annotations

from typing import Tuple

from .ledger import summarise
from .mongo_lab import ELECTION_TIMEOUT, MongoLab
from .report import SceneResult
from .scenes import RATE, Limits, Scene, judge, run_under


def play(lab: MongoLab, scene: Scene[MongoLab], number: int) -> SceneResult:
    """Run one scene under a writer, and judge it."""
    client = lab.client(f"mongo{number}", RATE)
    ledgers = run_under([client], lambda: scene.act(lab))
    return judge(scene.name, scene.limits, summarise(ledgers, {client.name: lab.kept(client)}))


def move_primary(lab: MongoLab) -> None:
    """OpenSVC stops the primary's instance, which steps down first. Then OpenSVC starts it again."""
    primary = lab.await_master()
    lab.stop(primary)
    lab.start(primary)
    lab.await_complete()


def kill_primary(lab: MongoLab) -> None:
    """The primary's process is killed, and nobody asks: the members wait for their time-out. OpenSVC starts it again."""
    # Else the first node, which wants the role back, would end the wait.
    lab.await_settled()
    primary = lab.await_master()
    lab.server(primary).kill()
    lab.await_master(other_than=primary)
    lab.start(primary)
    lab.await_complete()


def kill_followed(lab: MongoLab) -> None:
    """The same where the service has its followers, as in the template: that of the dead primary asks a secondary at once."""
    for node in lab.nodes:
        lab.start_member_watch(node)
    lab.await_followed()
    kill_primary(lab)


MONGO_SCENES: Tuple[Scene[MongoLab], ...] = (
    # Writes wait for a majority. A secondary that copied from the old primary first has to find another source.
    Scene("MongoDB: OpenSVC moves the primary (planned)", move_primary, Limits(outage=1.5)),
    # The driver repeats a write once, so a write during a second change fails.
    Scene(
        "MongoDB: the primary is killed (SIGKILL), and nobody asks", kill_primary, Limits(outage=ELECTION_TIMEOUT / 1000 + 1.5, failed=1)
    ),
    Scene("MongoDB: the primary is killed, and its follower asks at once", kill_followed, Limits(outage=2.0, failed=1)),
)
