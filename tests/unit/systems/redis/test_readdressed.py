"""A node's address has changed."""

import pytest

from osvc_ha.systems.redis.plan import notes, plan
from osvc_ha.systems.redis.plan.roles import moved_master
from osvc_ha.systems.redis.state.firstconfig import announced, readdressed

SENTINEL = """bind 10.0.0.1 127.0.0.1
sentinel announce-ip "10.0.0.1"
sentinel monitor grp 10.0.0.1 6379 2
sentinel auth-pass grp 10.0.0.1
sentinel known-replica grp 10.0.0.11 6379
sentinel known-replica grp 10.0.0.3 6379
"""
ASTRAY = {"master": "10.9.0.1:6379", "unreached": True}


def test_only_the_own_address_changes():
    """A replica at an address that no node has is forgotten."""
    assert announced(SENTINEL) == "10.0.0.1"
    assert readdressed(SENTINEL, "10.0.0.1", "10.1.0.1", ["10.0.0.3"]).splitlines() == [
        "bind 10.1.0.1 127.0.0.1",
        "sentinel announce-ip 10.1.0.1",
        "sentinel monitor grp 10.1.0.1 6379 2",
        "sentinel auth-pass grp 10.0.0.1",
        "sentinel known-replica grp 10.0.0.3 6379",
    ]


def test_a_name_is_not_bound_and_sentinel_is_told_to_resolve_it():
    """As in a first configuration."""
    lines = readdressed(f"{SENTINEL}sentinel resolve-hostnames no\n", "10.0.0.1", "n1.lan", []).splitlines()
    assert lines[0] == "bind * -::*"
    assert [line for line in lines if "hostnames" in line] == ["sentinel resolve-hostnames yes", "sentinel announce-hostnames yes"]


@pytest.mark.parametrize(("epoch", "master"), [(1, "n1"), (2, "")])
def test_the_master_is_found_by_its_own_sentinel_unless_a_later_one_is_known(world, epoch, master):
    """Until then the start waits, and does not blame another group."""
    made = world("n2").change(sentinels={"n2": ASTRAY, "n3": {**ASTRAY, "epoch": epoch}})
    assert moved_master(made.actual, made.desired) == master
    assert "resolve" not in [step.do for step in plan(made.actual, made.desired)]
    assert any("the master was last at 10.9.0.1:6379" in line for line in notes(made.actual, made.desired))
