"""One start, one planned move and one kill for each data system, under writers: the scenes of the demo that `make check` plays."""

import pytest

from osvc_ha.lab.mongo_program import why_no_mongod
from osvc_ha.lab.postgres_programs import why_no_patroni
from tests.support.calls.command_line import osvc_ha

__all__ = ["osvc_ha"]
# System -> why it cannot run, and its two scenes with an event of each.
SCENES = {
    "redis": ("", {3: "the old master became a replica before it stopped", 6: "the follower asked a Sentinel"}),
    "mongo": (why_no_mongod(), {9: "the primary stepped down before it stopped", 11: "the follower asked for an election"}),
    "patroni": (why_no_patroni({}), {15: "the leader freed its key when it stopped", 16: "the follower freed the leader key"}),
}


@pytest.mark.timeout(300)
@pytest.mark.parametrize("system", SCENES)
def test_a_move_and_a_kill_lose_no_acknowledged_write(system, osvc_ha):
    """The logs show that the leader handed over, and that the follower asked for the failover."""
    lacking, events = SCENES[system]
    if lacking:
        pytest.skip(lacking)
    done = osvc_ha("demo", "--format=json", *(f"--scene={number}" for number in events))
    assert done.code == 0, done.err + done.out
    scenes = done.json["scenes"]
    assert [(scene["number"], scene["seen"]["lost"]) for scene in scenes] == [(number, 0) for number in events]
    assert all(events[scene["number"]] in scene["events"] for scene in scenes), scenes
