"""Every data system far apart, with lost packets. No acknowledged write is lost, and a leader moves only for a reason."""

import contextlib
import sys

import pytest

from osvc_ha.lab import far_lab
from osvc_ha.lab.apart import apart
from osvc_ha.lab.far_scenes import play
from osvc_ha.lab.processes import Run
from tests.support.stores import cut_scene

pytestmark = [pytest.mark.skipif(bool(far_lab.why_not()), reason=far_lab.why_not()), pytest.mark.timeout(900)]
REPLACES = {"20": False, "stall": False, "oneway": False, "move": True, "kill": True, "power": True}


@pytest.mark.parametrize("system", far_lab.LABS)
def test_only_the_loss_of_the_leader_replaces_it(system):
    """Not a stall of two seconds, a link that is broken one way, or the return of a node."""
    played = play(system, "100+1", list(REPLACES), print)
    assert {one.fault: one.replaced for one in played} == REPLACES
    assert [one.fault for one in played if one.returned or one.seen.lost] == []
    assert played[0].seen.failed == 0


@pytest.mark.parametrize("system", ["mongo", "patroni"])
def test_a_leader_that_is_cut_off_acknowledges_nothing_that_gets_lost(system):
    """Not to the writers on its own node either."""
    [seen] = cut_scene.play(system, "100+1", "followers", 1, print)
    assert seen.lost == 0


@pytest.mark.parametrize("system", ["redis", "mongo", "patroni"])
def test_a_move_passes_over_the_far_node(system):
    """n2 would be next by the order of the nodes."""
    assert {one.leader for one in play(system, "far2", ["move", "move"], print)} == {"n1", "n3"}


def test_a_replica_set_with_a_login_begins_at_250_ms():
    """Until there is a user, one check of a member takes three sessions."""
    assert apart(__file__, [], print) == 0


class WithLogin(far_lab.FarMongoLab):
    def _settings(self, node, redis, haproxy):
        found, secret = super()._settings(node, redis, haproxy), self.run.directory / "secret"
        self.host.replace(secret, "c2VjcmV0c2VjcmV0", 0o600)
        return {**found, "mongo": {**found["mongo"], "keyfile": str(secret), "username": "admin", "password_file": str(secret)}}

    def finish(self, processes, seconds=300):
        super().finish(processes, seconds)


if __name__ == "__main__":
    with Run() as run, contextlib.closing(far_lab.Network(run, "250")) as network:
        WithLogin(run, network).start(*far_lab.NODES)
    sys.stdout.write("0")
