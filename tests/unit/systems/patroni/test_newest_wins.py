"""What keeps Patroni from promoting older data. tests/live/patroni/long/test_newest_wins.py has the losses that these prevent."""

import json

from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni.plan import plan
from osvc_ha.systems.patroni.plan.stop import switchover
from osvc_ha.systems.patroni.state.keys import CONFIG, CONFIRMING_NOW, COUNT_BEFORE
from tests.support.stores.patroni_looks import seen, wanted


def follow(keys=()):
    return plan(seen(keys), wanted(Verb.FOLLOW))


def test_the_follower_makes_a_running_cluster_compare_timelines():
    """Its configuration is that of an earlier release."""
    (change,) = (step for step in follow() if step.on == CONFIG)
    assert json.loads(json.loads(change.payload)[1])["check_timeline"] is True


def test_commits_wait_for_all_replicas_from_before_a_switchover_until_after_it():
    """That ends after a failure too."""
    steps = switchover(seen(), wanted(Verb.START), "n3")
    assert [step.do for step in steps] == ["wait-for-all", "checkpoint", "switchover", "await", "wait-as-before"]
    assert steps[-1].always


def test_the_follower_takes_that_back_only_when_no_switchover_runs():
    """It leaves the configuration alone meanwhile."""
    assert "wait-as-before" in [step.do for step in follow({COUNT_BEFORE: "null"})]
    assert not {"wait-as-before", "set"} & {step.do for step in follow({COUNT_BEFORE: "null", CONFIRMING_NOW: "n1"})}
