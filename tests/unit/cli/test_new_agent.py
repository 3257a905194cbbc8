"""Commands on a node whose agent has just started. Agent 2.1 then answers as if the cluster had no service."""

import time

import pytest

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.sources import cluster
from osvc_ha.cluster.v2 import cluster_from_v2


@pytest.fixture
def states(monkeypatch):
    """The state of the agent's monitor at each reading. The last one stays."""
    coming = []

    def read(feed):
        monitor = {"status": coming.pop(0) if coming[1:] else coming[0]}
        own = {"monitor": monitor, "labels": {"osvc_ha_address": "127.0.0.1"}, "services": {"status": {}, "config": {}}}
        feed.status = {"cluster": {"id": "1", "name": "test", "nodes": ["n1"]}, "monitor": {"nodes": {"n1": own}}}
        return cluster_from_v2(feed.status, {}, "n1")

    monkeypatch.setattr(Feed, "read", read)
    return coming


@pytest.mark.parametrize(("state", "code"), [("init", 3), ("rejoin", 3), ("idle", 0)])
def test_status_does_not_let_the_next_node_reboot(osvc_ha, states, state, code):
    """On a patch day the operator waits for the exit code 0. A snapshot is taken in any state."""
    states.append(state)
    done = osvc_ha("status")
    assert (done.code, "has just started" in done.out) == (code, bool(code))
    assert osvc_ha("snapshot").code == 0


@pytest.mark.parametrize("line", ["audit", "audit --without n1", "create redis prod/svc/redis --yes", "import folder . prod/svc/shop"])
def test_nothing_is_concluded_from_an_absent_service(osvc_ha, states, monkeypatch, tmp_path, line):
    """The audit would find no harm, and the other commands would create a service that exists."""
    monkeypatch.setattr(cluster, "JOIN_SECONDS", 0)
    monkeypatch.chdir(tmp_path)
    states.append("init")
    done = osvc_ha(*line.split())
    assert done.code == 3 and "the agent of n1 has just started" in done.err


def test_a_command_waits_for_the_agent(osvc_ha, states):
    """So it may follow `om daemon restart` in a script."""
    states += ["rejoin", "idle", "idle"]
    assert (osvc_ha("audit").code, states) == (0, ["idle"])


def test_status_does_not_trust_a_new_daemon_that_calls_itself_idle(osvc_ha, states, monkeypatch):
    """The daemon may not have read its configs."""
    monkeypatch.setattr("osvc_ha.agents.feed._started", lambda *_: time.time() - 5)
    states.append("idle")
    done = osvc_ha("status")
    assert done.code == 3 and "has just started" in done.out
