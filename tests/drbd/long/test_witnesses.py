"""The fence-peer handler on real DRBD, when the cluster or the witness hangs, is slow, or has a wrong clock."""

from __future__ import annotations

import pytest

from osvc_ha.lab.uml.drbd import DrbdLab

pytestmark = pytest.mark.timeout(300)


def test_a_cluster_that_does_not_answer_is_no_majority(writing: DrbdLab, fence) -> None:
    """Its daemon is dead, its file is old, or it hangs: refused."""
    lab = writing
    second = lab.nodes["n2"]
    lab.nodes["n1"].kill()
    lab.await_alive("n2", "n2", "n3")
    second.must("kill -STOP $(cat /run/heart.pid)")
    assert fence("n2", "n1", "--seconds 12") == 1
    assert "not replaced since" in second.must("tail -1 /run/osvc_ha/drbd/r0.fence.log")
    second.must("kill -9 $(cat /run/heart.pid)")
    assert fence("n2", "n1", "--seconds 12") == 1
    lab.start_heart("n2")
    lab.await_alive("n2", "n2", "n3")
    assert fence("n2", "n1", "--seconds 160") == 7


def test_a_witness_that_hangs_is_no_witness(writing: DrbdLab, fence, evidence) -> None:
    """The third node's heartbeat is heard, but nobody there answers: one of three is no majority."""
    lab = writing
    lab.nodes["n1"].kill()
    lab.await_alive("n2", "n2", "n3")
    lab.nodes["n3"].must("kill -STOP $(cat /run/remote.pid)")
    assert fence("n2", "n1", "--seconds 12") == 1
    lab.nodes["n3"].must("kill -CONT $(cat /run/remote.pid)")
    assert fence("n2", "n1", "--seconds 160") == 7, evidence("n2")


def test_a_promotion_waits_for_a_slow_witness(writing: DrbdLab, evidence) -> None:
    """A login on the witness takes a quarter of the handler's time. DRBD's first question is answered."""
    lab, second = writing, writing.nodes["n2"]
    lab.nodes["n1"].kill()
    # Without the driver, nothing else waits until DRBD has noticed the loss.
    lab.await_state("n2", "cstate", "WFConnection")
    lab.await_alive("n2", "n2", "n3")
    (second.shared / "login").write_text('sleep 25; exec remote "$@"\n')
    second.must("""sed -i "/fence-peer/s|--remote 'remote|--seconds 100 --remote 'sh /ctl/login|" /etc/drbd.d/global_common.conf""")
    assert lab.primary("n2", 150).code == 0, evidence("n2")
    [run] = evidence("n2")
    assert run["code"] == 7 and run["took"] > 25


def test_a_clock_that_jumps_makes_nothing_fresh_or_stale(writing: DrbdLab, fence) -> None:
    """A year ahead, then two back, on the node that asks and on the one that is asked."""
    lab = writing
    lab.nodes["n1"].kill()
    lab.await_alive("n2", "n2", "n3")
    for jump in ("+1 year", "-2 years"):
        for name in ("n2", "n3"):
            lab.nodes[name].must(f"date -s '{jump}'")
        assert fence("n2", "n1", "--seconds 160") == 7
    lab.nodes["n2"].must("kill -STOP $(cat /run/heart.pid); date -s '+1 hour'")
    assert fence("n2", "n1", "--seconds 12") == 1
