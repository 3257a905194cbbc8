"""A node that was shut down returns just as the writer dies. test_fencing.py has a node that was cut off."""

from __future__ import annotations

import pytest

from osvc_ha.lab.uml.drbd import DrbdLab

pytestmark = pytest.mark.timeout(400)


def test_a_node_that_was_off_is_not_promoted_until_it_has_the_writes_of_the_dead_one(writing: DrbdLab) -> None:
    """It has a majority behind it. DRBD refuses too when it is asked without the driver."""
    lab = writing
    lab.nodes["n2"].must("drbdadm down r0; sync")
    lab.nodes["n2"].kill()
    before = len(lab.acknowledged("n1"))
    lab.until("writes", lambda: len(lab.acknowledged("n1")), lambda count: count > before + 1, 60)
    lab.nodes["n1"].kill()
    acknowledged = lab.acknowledged("n1")
    lab.boot("n2")
    lab.nodes["n2"].must("drbdadm up r0")
    lab.await_alive("n2", "n2", "n3")
    assert lab.promote("n2", "--set connect_timeout=1").code != 0
    assert lab.primary("n2").code != 0
    assert lab.drbd("n2", "role").startswith("Secondary")

    lab.boot("n1")
    lab.nodes["n1"].must("drbdadm up r0")
    lab.await_good(90)
    done = lab.promote("n2")
    assert done.code == 0, done.err
    assert acknowledged - lab.held("n2") == frozenset()
