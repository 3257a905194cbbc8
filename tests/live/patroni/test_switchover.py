"""`osvc-ha switchover` for PostgreSQL."""

import pytest

from osvc_ha.lab.scenes import run_under


@pytest.mark.timeout(400)
def test_the_leader_goes_to_the_named_node_and_the_old_one_follows_it(lab):
    """Its Patroni keeps running, its follower does not interfere, and no commit is lost."""
    lab.bring_up("n1")
    lab.await_complete()
    old = lab.await_master()
    bystander, heir = (node for node in lab.nodes if node != old)
    lab.start_member_watch(old)
    pid, client = lab.patroni(old), lab.client("writer", bystander, 20)
    [ledger] = run_under([client], lambda: lab.switch_over(bystander, "--to", heir, "--yes"))
    lab.await_complete()
    assert (lab.await_master(), lab.patroni(old)) == (heir, pid) and ledger.acked <= lab.kept(client)
    lab.stop(bystander)
    done = lab.cli(heir, f"switchover {lab.path} --yes --to {bystander}")
    assert done.code == 4 and f"{bystander} is no replica in sync" in done.err
