"""The events of an application's failover, from the followers' logs and the noted steps."""

import pytest

from osvc_ha.admin.drill.application import list_entries
from osvc_ha.agents import steps
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.logs import read_local_time

SHOP = Object("prod/svc/shop", ("n1", "n2"), {})
MINUTE = "2027-01-03 02:04:"
BEGIN = read_local_time(f"{MINUTE}00,000")


@pytest.fixture
def tell(tmp_path, monkeypatch):
    """Returns (second, stage) of each event with a stage. losses: for each follower, the seconds at which it has lost n1."""
    monkeypatch.setattr(steps, "DIRECTORY", tmp_path)

    def list_stages(losses, steps_at=()):
        logs = [tmp_path / f"{number}.log" for number in range(len(losses))]
        for log, seconds in zip(logs, losses):
            log.write_text(
                "".join(f"{MINUTE}{second:02},000 osvc_ha.node.follower.loop INFO the agent has lost n1\n" for second in seconds)
            )
        Host().replace(steps.find_folder(SHOP.path) / "steps", "".join(f"{BEGIN + second} a step\n" for second in steps_at))
        return sorted((at - BEGIN, stage) for at, stage, _ in list_entries(SHOP, logs, Host()) if stage)

    return list_stages


def test_a_loss_that_several_followers_log_is_told_once(tell):
    """At the time of the first line."""
    assert tell([[6], [5], [7]], steps_at=[10, 12]) == [(5, "noticed"), (10, "asked")]


def test_a_short_loss_does_not_hide_the_next_one(tell):
    """Agent 3 misses its peers for a moment when its heartbeat gets new timers."""
    assert tell([[1, 45], [2, 44]]) == [(1, "noticed"), (44, "noticed")]


def test_a_failover_soon_after_other_steps_has_its_own_beginning(tell):
    """An import has just provisioned this standby."""
    assert tell([[20]], steps_at=[1, 2, 25, 26]) == [(1, "asked"), (20, "noticed"), (25, "asked")]
