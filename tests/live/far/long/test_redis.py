"""Redis between nodes that are far apart. test_faults.py has the other systems and faults."""

import contextlib
import sys

import pytest
from redis import Redis

from osvc_ha.lab import far_lab, far_scenes
from osvc_ha.lab.apart import apart
from osvc_ha.lab.far_scenes import play
from osvc_ha.lab.processes import wait_until

pytestmark = [pytest.mark.skipif(bool(far_lab.why_not()), reason=far_lab.why_not()), pytest.mark.timeout(400)]


def test_at_200_ms_every_node_serves_through_a_move_and_a_broken_link():
    """A scene ends only when the writers of all nodes write again, and the link is still broken then."""
    move, link = play("redis", "200", ["move", "link"], print)
    assert [(one.replaced, one.returned, one.seen.lost) for one in (move, link)] == [(True, False, 0), (False, False, 0)]


def test_the_far_replica_with_more_data_replaces_a_killed_master():
    """The replica that Sentinel prefers has missed the last writes, as after a lost packet. The fault asserts who follows."""
    [(_, _, replaced, *_)] = apart(__file__, ["redis", "200", "followers", "behind"], print)
    assert replaced


@contextlib.contextmanager
def kill_with_a_replica_behind(lab, leader):
    preferred, fuller = (node for node in lab.nodes if node != leader)
    behind, ahead = (Redis(lab.addresses[node], lab.redis_port) for node in (preferred, fuller))
    # It cannot log in again, and so stays behind.
    behind.config_set("masterauth", "wrong")
    behind.client_kill_filter(_type="master")
    wait_until("more data", lambda: ahead.info()["slave_repl_offset"] > behind.info()["slave_repl_offset"] + 500)
    lab.kill(leader)
    behind.config_set("masterauth", "")
    assert lab.await_master(leader, 60) == fuller
    yield
    lab.start(leader)


if __name__ == "__main__":
    far_scenes.FAULTS["behind"] = kill_with_a_replica_behind
    sys.exit(far_scenes.main(sys.argv[1:]))
