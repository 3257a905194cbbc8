"""A Redis master that is cut off acknowledges no more writes, although Redis still counts its replicas as good."""

import contextlib
import itertools
import sys

import pytest
from redis import Redis

from osvc_ha.lab import far_lab, far_scenes
from osvc_ha.lab.apart import apart
from osvc_ha.lab.processes import wait_until

pytestmark = [pytest.mark.skipif(bool(far_lab.why_not()), reason=far_lab.why_not()), pytest.mark.timeout(400)]


def test_writes_wait_while_the_master_is_cut_off_and_go_on_afterwards():
    """The links are back before anybody replaces the master. The fault asserts that a write waits, and the scene that all go on."""
    [(_, seen, replaced, *_)] = apart(__file__, ["patient", "100", "followers", "cut"], print)
    assert (replaced, seen["lost"]) == (False, 0)


class Patient(far_lab.FarLab):
    """No time-out of Redis or Sentinel ends during the fault."""

    def _settings(self, node, redis, haproxy):
        found = super()._settings(node, redis, haproxy)
        return {**found, "redis": {**found["redis"], "min_replicas_max_lag": "600", "down_after": "120000", "node_silence": "60"}}


@contextlib.contextmanager
def cut_until_a_write_waits(lab, leader):
    master = Redis(lab.addresses[leader], lab.redis_port)
    lab.network.drop(*(way for way in itertools.permutations(lab.nodes, 2) if leader in way))
    wait_until("a writer that waits", lambda: master.info()["blocked_clients"] > 0, 30)
    lab.network.heal()
    yield


if __name__ == "__main__":
    far_lab.LABS["patient"] = Patient
    far_scenes.FAULTS["cut"] = cut_until_a_write_waits
    sys.exit(far_scenes.main(sys.argv[1:]))
