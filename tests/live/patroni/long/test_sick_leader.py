"""A sick node gives PostgreSQL's leading role to a healthy one."""

import pytest

from osvc_ha.lab.scenes import run_under
from tests.support.stores.sick_leader import hand_over


@pytest.mark.timeout(400)
def test_the_leader_goes_to_the_healthy_node(lab):
    """The old leader follows while its disk takes writes, and ends otherwise. No commit is lost."""
    lab.bring_up("n1")
    lab.await_complete()
    old = lab.await_master()
    bystander, heir = (node for node in lab.nodes if node != old)
    client = lab.client("writer", bystander, 20)

    def fall_sick():
        assert hand_over(lab, old, heir)
        lab.await_complete()
        assert lab.await_master() == heir
        patroni = lab.patroni(heir)
        assert hand_over(lab, heir, old, bystander, can_write=False)
        assert lab.await_master() != heir
        assert not lab.host.alive(patroni)

    [ledger] = run_under([client], fall_sick)
    assert ledger.acked <= lab.kept(client)
