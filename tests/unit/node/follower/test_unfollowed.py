"""A server that no follower follows is named by its driver, and the agent is told when it dies, but not when it is stopped."""

from __future__ import annotations

import queue
import subprocess
from dataclasses import dataclass

import pytest

from osvc_ha.agents import servers
from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.node.follower import unfollowed
from osvc_ha.node.follower.unfollowed import Unfollowed
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.types import Failover, Follows, Status, Step, System, Verb

SERVICE = "prod/svc/pg"
CLUSTER = Cluster("id", "lab", "n1", {"n1": Node("n1", True)}, {SERVICE: Object(SERVICE, ("n1",), {"n1": Instance("n1", "up")})})


@dataclass
class Program:
    """A system with one process, which START starts and STOP ends."""

    child: subprocess.Popen = None

    def resource(self) -> Resource:
        return Resource(self.system(), {}, SERVICE, lambda: CLUSTER, Host(), "app#1pg")

    def system(self, follows: Follows = Follows.NOTHING) -> System:
        return System("toy", follows, (), dict, self.observe, lambda config, cluster, verb: verb, self.plan, self.apply,
                      failover=Failover(servers=lambda actual: (actual,) if actual else ()))  # fmt: skip

    def observe(self, config, cluster, host):
        return self.child.pid if self.child and host.alive(self.child.pid) else 0

    def plan(self, actual, verb):
        wanted = verb is Verb.START
        return () if bool(actual) == wanted else (Step("launch" if wanted else "end", "toy", "because"),)

    def apply(self, config, step, host):
        if step.do == "launch":
            self.child = subprocess.Popen(["sleep", "60"])
        else:
            self.child.kill()
            self.child.wait()


@pytest.fixture
def program():
    """Ends with the test."""
    found = Program()
    yield found
    if found.child:
        found.child.kill()
        found.child.wait()


@pytest.fixture
def told(tmp_path, monkeypatch):
    """What the agent is told. The files of the drivers are this test's own."""
    found = queue.Queue()

    def push(host, path, resources):
        found.put((path, resources))
        return True

    monkeypatch.setattr(servers, "DIRECTORY", tmp_path / "servers")
    monkeypatch.setattr(unfollowed, "push", push)
    return found


@pytest.fixture
def watching():
    """The watch of a follower."""
    found = Unfollowed(Host())
    yield found
    found.stop()


def test_the_agent_is_told_when_a_server_dies(program, told, watching):
    """At once and once, with the process in words, and again when the next one dies."""
    for _ in range(2):
        program.resource().do(Verb.START)
        watching.follow(CLUSTER)
        program.child.kill()
        program.child.wait()
        path, resources = told.get(timeout=5)
        assert (path, resources["app#1pg"].status) == (SERVICE, Status.WARN)
        assert resources["app#1pg"].lines == (f"process {program.child.pid} has died",)
        watching.follow(CLUSTER)
        assert told.empty()


def test_a_server_that_died_before_the_follower_looked_is_told_too(program, told, watching):
    """The file outlives the process."""
    program.resource().do(Verb.START)
    program.child.kill()
    program.child.wait()
    watching.follow(CLUSTER)
    assert told.get(timeout=5)[0] == SERVICE


def test_a_stopped_server_is_nobodys_concern(program, told, watching):
    """The stop removes the file before it ends the process."""
    program.resource().do(Verb.START)
    watching.follow(CLUSTER)
    program.resource().do(Verb.STOP)
    with pytest.raises(queue.Empty):
        told.get(timeout=0.3)
    assert not servers.named(Host())


def test_a_service_that_is_gone_leaves_no_name(program, told):
    """The servers of others stay named."""
    program.resource().do(Verb.START)
    servers.forget_service("prod/svc/other", Host())
    assert servers.named(Host())
    servers.forget_service(SERVICE, Host())
    assert not servers.named(Host())


def test_a_status_names_a_server_that_runs_already(program, told):
    """After an upgrade of osvc_ha, nothing is started anew."""
    program.child = subprocess.Popen(["sleep", "60"])
    assert program.resource().health().status is Status.UP
    assert [(one.service, one.rid, one.pid) for one in servers.named(Host())] == [(SERVICE, "app#1pg", program.child.pid)]


def test_systems_with_a_follower_are_not_named(program, told):
    """Their follower sees their servers itself."""
    program.child = subprocess.Popen(["sleep", "60"])
    servers.keep(program.system(Follows.MEMBERSHIP), SERVICE, "app#1pg", program.child.pid, Host())
    assert not servers.named(Host())


def test_an_unreachable_agent_is_one_line(program, told, watching, monkeypatch, caplog):
    """The agent's own evaluation finds it later."""

    def push(host, path, resources):
        told.put(path)
        raise ObserveError("no agent answers")

    monkeypatch.setattr(unfollowed, "push", push)
    program.resource().do(Verb.START)
    watching.follow(CLUSTER)
    program.child.kill()
    told.get(timeout=5)
    Host().wait(lambda: "cannot be told: no agent answers" in caplog.text, 5)
    assert "cannot be told: no agent answers" in caplog.text
