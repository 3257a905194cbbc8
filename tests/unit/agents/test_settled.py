"""A daemon that has just started knows only a part of the cluster, and FOLLOW waits for the rest."""

import time
from datetime import UTC, datetime, timedelta, timezone

import pytest
from click.testing import CliRunner

from osvc_ha.agents.feed import Feed, SettledFeed
from osvc_ha.cli import plan
from osvc_ha.planner.errors import ObserveError

STARTING = "daemon has just started"


def unheard(status):
    for name, thread in status.items():
        if name.endswith(".rx"):
            thread["peers"]["n2"]["beating"] = False


def without_report(status):
    del status["monitor"]["nodes"]["n2"]


def without_config(status):
    del status["monitor"]["nodes"]["n1"]["services"]["config"]["fo"]


def without_services(status):
    for node in status["monitor"]["nodes"].values():
        node["services"] = {"config": {}, "status": {}}


@pytest.mark.parametrize("gap", [unheard, without_report, without_config, without_services])
def test_a_gap_counts_only_when_the_daemon_has_had_its_time(agent, host, gap):
    """A driver gets the reading at once. A clock that was set back makes nobody wait."""
    gap(agent.status)
    agent.status["monitor"]["created"] = time.time() - 10
    with pytest.raises(ObserveError, match=STARTING):
        SettledFeed(host).read()
    seen = Feed(host).read()
    for age in (21, -3600):
        agent.status["monitor"]["created"] = time.time() - age
        assert SettledFeed(host).read() == seen


def test_a_whole_cluster_is_followed_after_a_few_seconds(agent, host):
    """A service that only this node has may be missing at first, and nothing shows that."""
    agent.status["monitor"]["created"] = time.time()
    with pytest.raises(ObserveError, match=STARTING):
        SettledFeed(host).read()
    agent.status["monitor"]["created"] -= 4
    assert SettledFeed(host).read().alive() == ("n1", "n2", "n3")


def test_a_slow_answer_is_as_old_as_its_question(agent, host, monkeypatch):
    """The daemon starts while the question waits, and the reading ends half a minute later."""
    unheard(agent.status)
    started = agent.status["monitor"]["created"] = time.time()
    monkeypatch.setattr(host, "now", lambda: started + 30 if agent.asked else started - 1)
    with pytest.raises(ObserveError, match=STARTING):
        SettledFeed(host).read()


def test_agent_3_tells_its_start_in_local_time(agent3, host):
    """Its services come from the peers' reports, before it has read their configs."""
    own = agent3.status["cluster"]["node"]["n1"]
    for instance in own["instance"].values():
        instance["config"] = None
    own["daemon"]["started_at"] = (datetime.now(timezone(timedelta(hours=2))) - timedelta(seconds=10)).isoformat()
    with pytest.raises(ObserveError, match=STARTING):
        SettledFeed(host).read()
    own["daemon"]["started_at"] = (datetime.now(UTC) - timedelta(seconds=21)).isoformat()
    assert SettledFeed(host).read().agent == "3"


def test_a_command_that_follows_is_refused_too(agent):
    """Without a follower, hooks run the verb follow as a command."""
    agent.status["monitor"]["created"] = time.time()
    assert STARTING in str(CliRunner().invoke(plan.plan, ["haproxy", "--verb", "follow"]).exception)
