"""Moves of the master that Sentinel's rules make hard, and the proof that a grant comes early and never wrong."""

import signal
import time

import pytest

from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.plugins.sentinel.authority import find_grant
from osvc_ha.systems.redis.client import apply, observe, observe_authority
from osvc_ha.systems.redis.plan import desired, handover_plan


def plan_of(group, node, to=""):
    """The plan that moves the master away from a node."""
    config, cluster = group.config(node), group.cluster(node)
    return handover_plan(observe(config, cluster, group.host), desired(config, cluster, Verb.FOLLOW), to)


def test_the_master_moves_to_the_node_that_was_asked_for(running, writer):
    """A planned move under load: it gets there, nothing is lost, priorities are as before."""
    with writer(running) as load:
        for step in plan_of(running, "n1", "n3"):
            apply(running.config("n1"), step, running.host)
        load.progress()
    assert running.master() == "n3"
    assert load.lost() == set()
    assert [running.look().servers[node].priority for node in running.nodes] == [10, 10, 10]
    running.eventually(lambda: {running.status(node).status for node in running.nodes} == {Status.UP}, 20)


def test_a_start_on_the_heir_does_not_undo_its_promotion(running, writer):
    """An agent starts a resource again that warns. Sentinel names the old master until it next reads the heir, up to a second later."""
    steps = plan_of(running, "n1")
    with writer(running) as load:
        running.eventually(lambda: running.look().sentinels["n2"].replicas[0].read_ago < 100)
        for step in steps:
            apply(running.config("n1"), step, running.host)
            if step.do == "demote":
                running.start("n2", "n3")
        load.progress()
    assert running.master() in ("n2", "n3")
    assert {sentinel.epoch for sentinel in running.look().sentinels.values()} == {1}, "the group needed a second failover"
    assert load.lost() == set()


def test_r11_when_no_replica_is_promoted_the_pause_ends_at_once(running, writer):
    """The Sentinel that was asked does nothing: STOP fails with its reason, writes go on, the fence is gone."""
    steps = plan_of(running, "n1")
    with writer(running) as load:
        for step in steps:
            if step.do == "failover":
                continue
            if step.do == "promoted":
                with pytest.raises(ApplyError, match="no replica was promoted"):
                    apply(running.config("n1", handover_timeout="2"), step, running.host)
            elif step.always or step.do in ("fence", "pause", "drain"):
                apply(running.config("n1"), step, running.host)
        load.progress(2)
    assert load.lost() == set()
    assert running.master() == "n1"
    assert running.look().servers["n1"].min_replicas == 1
    assert running.look().servers["n1"].handover is False


def test_r9_a_second_handover_is_refused_while_one_runs(running):
    """Two runs at once would choose different heirs: the second is told to wait, and FOLLOW keeps its hands off."""
    fence, rest = plan_of(running, "n1")[0], plan_of(running, "n1")[1:]
    apply(running.config("n1"), fence, running.host)
    with pytest.raises(UnsafePlan, match="another command is already handing it over"):
        running.reconcile("n1", Verb.STOP)
    assert running.plan("n1", Verb.FOLLOW) == ()
    release = next(step for step in rest if step.do == "release")
    apply(running.config("n1"), release, running.host)
    assert running.look().servers["n1"].min_replicas == 1


def test_r19_a_crash_grants_the_new_master_before_a_majority_names_it(running):
    """Looking all the time while the master dies, the first grant after it goes to the heir, which says master."""
    config, addresses = running.config("n2"), running.addresses
    running.kill("n1")
    granted = []

    def moved():
        view = observe_authority(config, addresses, running.host)
        grant = find_grant(view)
        if grant is not None:
            granted.append((grant.node, {claim.node: claim.role for claim in view.claims}[grant.node]))
        return bool(granted)

    running.eventually(moved, 20)
    assert granted == [(running.master(), "master")]


def test_a_paused_master_that_returns_gets_no_grant(running):
    """SIGSTOP for longer than down-after: whatever the old master says when it wakes, only the new one is granted."""
    running.kill("n1", number=signal.SIGSTOP)
    running.eventually(running.master, 20)
    heir = running.master()
    running.kill("n1", number=signal.SIGCONT)
    give_up = time.monotonic() + 3
    while time.monotonic() < give_up:
        grant = find_grant(observe_authority(running.config("n2"), running.addresses, running.host))
        assert grant is None or grant.node == heir
