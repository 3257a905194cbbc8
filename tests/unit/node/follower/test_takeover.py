"""When a server dies its system is asked to replace it, at once, beside the loop, and with a reason in the log."""

from __future__ import annotations

import logging
import os
import subprocess
import threading
import time
from dataclasses import dataclass, field, replace

import pytest

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.node.follower.loop import Followed
from osvc_ha.node.follower.takeover import Takeovers
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.types import Failover, Follows, Step, System, Verb

NODES = {name: Node(name, True, labels={"osvc_ha_address": f"10.0.0.{name[1]}"}) for name in ("n1", "n2")}
CLUSTER = Cluster("id", "calm", "n1", NODES, {})


@dataclass
class Group:
    """A system that asks n2 to take over, unless the cluster's name says that OpenSVC stops it."""

    asked: list = field(default_factory=list)
    over: threading.Event = field(default_factory=threading.Event)
    pids: tuple = ()

    def followed(self, **more):
        failover = Failover(servers=lambda actual: self.pids, takes_over=True)._replace(**more)
        return Followed(
            System("toy", Follows.NOTHING, (), dict, self.observe, self.desired, self.plan, self.apply, failover=failover), None
        )

    def observe(self, config, cluster, host):
        return len(self.asked)

    def desired(self, config, cluster, verb):
        assert verb is Verb.TAKEOVER
        return cluster

    def plan(self, actual, desired):
        if desired.name == "stopping":
            return (Step("wait", "toy", "OpenSVC stops it", theirs=True),)
        alive = ",".join(desired.alive())
        return () if actual % 2 else (Step("ask", "n2", f"the master is dead; alive: {alive}"),)

    def apply(self, config, step, host):
        self.asked.append(step.why)


@pytest.fixture
def group(child):
    return Group(pids=(child.pid,))


def taking_over(group, read=lambda: CLUSTER):
    return Takeovers(read, Host(), group.over.set)


def test_a_death_has_the_others_asked_and_wakes_the_loop(group, child, caplog):
    """A death has the others asked and wakes the loop."""
    caplog.set_level(logging.INFO)
    with taking_over(group) as takeovers:
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        child.kill()
        assert group.over.wait(20)
    assert group.asked == ["the master is dead; alive: n1,n2"]
    assert f"toy: process {child.pid} has ended; ask n2: the master is dead" in caplog.text


def test_the_plan_sees_the_cluster_as_it_is_now_and_the_log_says_why_nothing_is_asked(group, child, caplog):
    """The plan sees the cluster as it is now and the log says why nothing is asked."""
    caplog.set_level(logging.INFO)
    with taking_over(group, lambda: replace(CLUSTER, name="stopping")) as takeovers:
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        child.kill()
        assert group.over.wait(20)
    assert not group.asked
    assert "nothing is asked; OpenSVC stops it" in caplog.text


def test_without_an_agent_the_last_look_counts(group, child):
    """Without an agent the last look counts."""

    def read():
        raise ObserveError("no agent answers")

    with taking_over(group, read) as takeovers:
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        child.kill()
        assert group.over.wait(20)
    assert group.asked


def test_a_crash_loop_is_left_to_the_servers(group, child, caplog):
    """A crash loop is left to the servers."""
    followed = group.followed(takeover_pause=lambda config: 60.0)
    with taking_over(group) as takeovers:
        takeovers.look(followed, CLUSTER, 0, time.monotonic())
        child.kill()
        assert group.over.wait(20)
        group.over.clear()
        group.asked.append("somebody else")
        with subprocess.Popen(["true"]) as again:
            group.pids = (again.pid,)
            takeovers.look(followed, CLUSTER, 0, time.monotonic())
            assert group.over.wait(20)
    assert len(group.asked) == 2
    assert "the second within 60 s; nothing is asked" in caplog.text


def test_a_system_without_members_only_wakes_the_loop(group, child):
    """A system without members only wakes the loop."""
    with taking_over(group) as takeovers:
        takeovers.look(group.followed(takes_over=False), CLUSTER, 0, time.monotonic())
        child.kill()
        assert group.over.wait(20)
    assert not group.asked


def test_a_silent_node_is_dead_to_the_plan(group):
    """A silent node is dead to the plan."""
    with taking_over(group) as takeovers:
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        assert takeovers.run(group.followed(), "n2 is silent", lost=["n2"])
        assert not takeovers.run(group.followed(), "n2 is silent", lost=["n2"])
    assert group.asked == ["the master is dead; alive: n1"]


@pytest.mark.parametrize("left", [(), (0, os.getpid())], ids=["none runs", "one runs"])
def test_a_server_that_is_missing_at_the_first_look_counts_as_dead(group, left):
    """A follower that is started after the death has the others asked, once."""
    group.pids = left
    with taking_over(group) as takeovers:
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        assert group.over.wait(20)
        group.over.clear()
        takeovers.look(group.followed(), CLUSTER, 0, time.monotonic())
        assert not group.over.wait(0.2)
    assert len(group.asked) == 1
