"""The demo's scenes with a MongoDB replica set and one writer."""

from __future__ import annotations

from osvc_ha.admin.drill.ledger import summarise

from .events import Event, Way, follower, stop_step
from .mongo_lab import ELECTION_TIMEOUT, MongoLab
from .report import SceneResult
from .scenes import RATE, SETTLE_SECONDS, Limits, Scene, judge, perform


def play(lab: MongoLab, scene: Scene[MongoLab], number: int) -> SceneResult:
    """Run one scene under a writer, start the old primary again, and judge the scene."""
    lab.await_settled(SETTLE_SECONDS)
    primary = lab.await_master()
    client = lab.client(f"mongo{number}", RATE)
    ledgers, found = perform(lab, scene, [client])
    lab.start(primary)
    lab.await_complete()
    return judge(scene.name, scene.limits, summarise(ledgers, {client.name: lab.kept(client)}), found=found)


def move_primary(lab: MongoLab) -> None:
    """OpenSVC stops the primary's instance, which steps down first."""
    lab.stop(lab.await_master())


def kill_primary(lab: MongoLab) -> None:
    """The primary's process is killed, and nobody asks: the members wait for their time-out."""
    primary = lab.await_master()
    lab.server(primary).kill()
    lab.await_master(other_than=primary)


def kill_followed(lab: MongoLab) -> None:
    """Do the same where the service has its followers, as in the template: that of the dead primary asks a secondary at once."""
    for node in lab.nodes:
        lab.start_member_watch(node)
    lab.await_followed()
    kill_primary(lab)


MEMBERS = "n*/mongo/mongod.log"
REQUESTED = Event("a member stood for election on request", MEMBERS, "Starting an election due to step up request")
TIMED_OUT = Event("a member stood for election after its time-out", MEMBERS, "Starting an election, since we've seen no PRIMARY")
HANDOVER = Way((stop_step("the primary stepped down before it stopped", "mongo", "step-down"), REQUESTED), slow=(TIMED_OUT,))
TAKEOVER = Way((follower("the follower asked for an election", "mongo", "is asked to stand for election"), REQUESTED), slow=(TIMED_OUT,))

MONGO_SCENES: tuple[Scene[MongoLab], ...] = (
    # Writes wait for a majority. A secondary that copied from the old primary first has to find another source.
    Scene("MongoDB: OpenSVC moves the primary (planned)", move_primary, Limits(outage=1.5), HANDOVER),
    # The driver repeats a write only once.
    Scene(
        "MongoDB: the primary is killed (SIGKILL), and nobody asks",
        kill_primary,
        Limits(outage=ELECTION_TIMEOUT / 1000 + 1.5, failed=1),
        Way((TIMED_OUT,)),
    ),
    Scene("MongoDB: the primary is killed, and its follower asks at once", kill_followed, Limits(outage=2.0, failed=1), TAKEOVER),
)
