"""When a dead node was last heard, from the recorded status of both agents."""

import json
from pathlib import Path

import pytest

from osvc_ha.agents.last_heard import add_last_heard
from osvc_ha.agents.moments import moment
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.v2 import cluster_from_v2
from osvc_ha.cluster.v3 import cluster_from_v3

SAMPLES = Path(__file__).parents[1] / "cluster" / "samples"


def test_agent_3_tells_it_for_each_living_node():
    """A snapshot keeps that."""
    status = json.loads((SAMPLES / "opensvc3/dead.json").read_text())
    cluster = add_last_heard(cluster_from_v3(status, {}, "n1"), status)
    expected = dict.fromkeys(("n1", "n2"), moment("2026-11-23T11:18:28Z"))
    assert cluster.node("n3").last_heard == expected
    assert cluster_from_snapshot(snapshot_of(cluster)).node("n3").last_heard == expected
    assert not cluster.node("n2").last_heard


@pytest.mark.parametrize(("last", "expected"), [(1795422041.5, {"n1": 1795422041.5}), (0, {})])
def test_agent_2_tells_it_for_its_own_node(last, expected):
    """Its 0 means that it has not heard the node since its own start."""
    status = json.loads((SAMPLES / "v2_failover.json").read_text())
    status["hb#1.rx"]["peers"]["n3"] = {"beating": False, "last": last}
    cluster = add_last_heard(cluster_from_v2(status, {}, "n1"), status)
    assert cluster.node("n3").last_heard == expected
