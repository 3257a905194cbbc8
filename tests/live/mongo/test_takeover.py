"""TAKEOVER: what the follower of a node asks for when the primary there has died, or when its node is silent."""

import signal
import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from osvc_ha.machine.hang_up import can_hang_up, hang_up
from osvc_ha.node.follower.silence import HANG_UP_SECONDS
from osvc_ha.planner.types import Verb


@pytest.fixture
def group(make_group):
    """Three nodes, n1 is primary. Without being asked the members elect nobody during a test."""
    group = make_group(election_timeout="30000")
    group.start()
    group.eventually(lambda: group.primary() == "n1" and group.settled())
    return group


def taken_over(group, node):
    """Its TAKEOVER: the steps that were begun, and the notes."""
    steps = []
    notes = group.reconcile(node, Verb.TAKEOVER, lambda step: steps.append(f"{step.do} {step.on}")).notes
    return steps, " ".join(notes)


def test_a_killed_primary_is_replaced_at_once_and_no_acknowledged_write_is_lost(group):
    """The client's driver writes again long before the members would have elected anybody. A second look asks for nothing."""
    with group.writer("killed") as load:
        group.signal("n1", signal.SIGKILL)
        assert taken_over(group, "n1")[0] == ["elect grp"]
        load.progress()
    # n2 is asked first, and loses when n3 has copied one write more.
    assert group.primary() in ("n2", "n3")
    assert taken_over(group, "n1") == ([], "")
    assert (load.lost(), load.failed()) == (set(), [])


def test_two_followers_cause_one_election(group):
    """Both are content. Who voted tells when the new primary began: if it died now, it would be left to the members."""
    before, began = group.ask("n3", "replSetGetStatus")["term"], time.time()
    group.signal("n1", signal.SIGKILL)
    assert group.errors_of(Verb.TAKEOVER, "n1", "n3") == {}
    assert group.ask("n3", "replSetGetStatus")["term"] == before + 1
    group.eventually(lambda: began <= max(view.elected for view in group.look("n1").views.values()) <= time.time())


def test_nobody_is_asked_without_a_majority_and_the_old_primary_may_be_asked_when_it_is_back(group):
    """Two of three die at once, and the primary is started again before anybody could be elected."""
    for node in ("n1", "n2"):
        group.signal(node, signal.SIGKILL)
    steps, notes = taken_over(group, "n1")
    assert steps == [] and "majority lost: grp has 1 of 3 voting members" in notes
    group.start("n1")
    assert taken_over(group, "n1")[0] == ["elect grp"]
    assert group.primary() in ("n1", "n3")


def test_a_silent_node_is_replaced_and_w_majority_does_not_wait_for_it(group, host):
    """Its mongod hangs, so it refuses or closes no connection. The cluster says that the node is gone, and its peers hang up."""
    if not can_hang_up(host):
        pytest.skip("connections cannot be ended here")
    with group.writer("silent", more="&heartbeatFrequencyMS=500&socketTimeoutMS=2000") as load:
        group.signal("n1", signal.SIGSTOP)
        group.dead = {"n1"}
        with ThreadPoolExecutor() as pool:
            served = pool.submit(lambda: (taken_over(group, "n3")[0], load.progress()))
            while wait([served], HANG_UP_SECONDS).not_done:
                hang_up(group.addresses["n1"], str(group.port), host)
        assert served.result()[0] == ["elect grp"]
        group.signal("n1", signal.SIGCONT)
    group.dead = set()
    group.eventually(group.settled)
    assert load.lost() == set()
