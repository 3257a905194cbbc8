"""Only one cluster runs at a time."""

import pytest

from tests.support.clusters.agent_lab import Blueprint, Lab


@pytest.mark.only_on("3")
def test_a_cluster_whose_setup_fails_is_powered_off(agent, bench):
    """It would take the cores from every later test, and these would fail too."""
    made = []
    with pytest.raises(AssertionError, match="n1: false"):
        bench.take("failing", lambda: Lab(agent, Blueprint(nodes=("n1",))), made.append, lambda lab: lab.machines.shell("n1", "false", 10))
    assert not made[0].machines.running("n1")
