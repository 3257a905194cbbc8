"""The master dies, and a Sentinel is asked at once. Sentinel alone would need a minute here, longer than any test waits."""

import logging
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from osvc_ha.node.follower.loop import Followed
from osvc_ha.node.follower.takeover import Takeovers
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.connections import links
from osvc_ha.systems.redis import SYSTEM
from tests.support.nodes.signals import started


def notes(group, node):
    """What the log would say if a takeover began now."""
    return " ".join(group.reconcile(node, Verb.TAKEOVER).notes)


def test_nothing_that_a_replica_held_is_lost_and_the_old_master_becomes_a_replica(settled, writer):
    """Killed under load, and started again by OpenSVC. The next death comes too soon, and is left to Sentinel."""
    with writer(settled, replicas=1) as load:
        settled.kill("n1")
        settled.reconcile("n1", Verb.TAKEOVER)
        new = settled.master()
        assert new in ("n2", "n3")
        load.progress()
        settled.reconcile("n1", Verb.START)
        load.progress()
    assert load.lost() == set()
    assert settled.look().servers["n1"].master == new
    settled.kill(new)
    assert "as in a crash loop" in notes(settled, new)
    assert settled.look().masters() == ()


def test_a_write_that_only_one_replica_has_survives(settled):
    """n2 hangs while 40 MB are written, more than its connection holds, and then the master dies: n3 takes over, not n2."""
    settled.kill("n2", number=signal.SIGSTOP)
    for number in range(40):
        settled.server("n1", "SET", f"big{number}", "x" * 1_000_000)
    assert settled.server("n1", "WAIT", "1", "10000") == 1
    settled.kill("n1")
    settled.kill("n2", number=signal.SIGCONT)
    settled.reconcile("n1", Verb.TAKEOVER)
    assert settled.master() == "n3"
    assert settled.server("n3", "EXISTS", "big39") == 1
    settled.eventually(lambda: settled.server("n2", "EXISTS", "big39") == 1)


def test_the_sentinel_dies_before_it_is_asked(settled):
    """The next one is."""

    def report(step):
        if step.do == "ask":
            settled.kill(step.on, "sentinel")

    settled.kill("n1")
    settled.reconcile("n1", Verb.TAKEOVER, report)
    assert settled.master() in ("n2", "n3")


@pytest.mark.parametrize("role", (("127.0.0.1", "1"), ("no", "one")), ids=("replica", "master"))
@pytest.mark.parametrize("step_name", ("ask", "attach"))
def test_a_container_engine_restarts_the_server_meanwhile(settled, writer, role, step_name):
    """Whatever it comes back as, one master is left in the end, and it has every write that a replica held."""
    restarted = []

    def report(step):
        if step.do == step_name:
            config = settled.directory / "n1" / "server" / "redis.conf"
            restarted.append(subprocess.Popen([settled.config("n1").redis_server, config, "--replicaof", *role]))

    with writer(settled, replicas=1) as load:
        settled.kill("n1")
        settled.reconcile("n1", Verb.TAKEOVER, report)
        load.progress()
        settled.reconcile("n1", Verb.START)
        load.progress()
    assert load.lost() == set()
    assert settled.master()
    for process in restarted:
        process.kill()
        process.wait()


def test_opensvc_starts_the_server_at_the_same_moment(settled, writer):
    """START and the takeover run side by side: one master is left, and it has every write that a replica held."""
    with writer(settled, replicas=1) as load, ThreadPoolExecutor(1) as agent:
        settled.kill("n1")
        start = agent.submit(settled.reconcile, "n1", Verb.START)
        settled.reconcile("n1", Verb.TAKEOVER)
        load.progress()
        start.result()
        agent.submit(settled.let_go).result()
    assert load.lost() == set()
    assert settled.master()
    assert settled.status("n1").status.value == "up"


def test_a_server_that_a_person_started_is_watched_too(running):
    """With the service's own configuration it belongs to the service."""
    running.kill("n3")
    config = running.config("n3")
    with started([config.redis_server, running.directory / "n3" / "server" / "redis.conf"]) as server:
        running.eventually(lambda: running.look().servers["n3"].answers)
        assert SYSTEM.failover.servers(SYSTEM.observe(config, running.cluster("n3"), running.host)) == (
            server.pid,
            running.pid("n3", "sentinel"),
        )


def test_the_master_and_a_replica_die_at_once(settled):
    """Two followers ask at the same time. The last server is the master, and takes writes when another is back."""
    settled.kill("n1")
    settled.kill("n2")
    assert settled.errors_of(Verb.TAKEOVER, "n1", "n2") == {}
    assert settled.master() == "n3"
    settled.start("n1", "n2")
    assert settled.server("n3", "GET", "seed") == "1"
    assert settled.server("n3", "SET", "seed", "2") == "OK"


def test_the_master_dies_with_its_node(settled):
    """OpenSVC knows, and the followers of both other nodes ask at the same time. The replica that is left follows at once."""
    settled.kill("n1")
    settled.kill("n1", "sentinel")
    settled.dead = {"n1"}
    assert settled.errors_of(Verb.TAKEOVER, "n2", "n3") == {}
    (other,) = {"n2", "n3"} - {settled.master()}
    assert settled.look().servers[other].master == settled.master()


def test_a_node_that_is_back_before_anybody_is_asked_stays_the_master(settled, monkeypatch):
    """It was silent, and the decision took a moment."""
    # On a busy machine, a resumed server needs more than the usual 10 ms for its answer.
    monkeypatch.setattr("osvc_ha.systems.redis.client.takeover.BACK_SECONDS", 2.0)

    def report(step):
        if step.do == "ask":
            settled.kill("n1", number=signal.SIGCONT)

    settled.dead = {"n1"}
    settled.kill("n1", number=signal.SIGSTOP)
    with pytest.raises(ApplyError, match="n1 answers again, and stays the master"):
        settled.reconcile("n2", Verb.TAKEOVER, report)
    assert settled.master() == "n1"


def test_all_servers_die_at_once(settled):
    """Nobody can be asked for: OpenSVC starts them again, and the master is the same as before."""
    for node in settled.nodes:
        settled.kill(node)
    assert "no replica was in sync" in notes(settled, "n1")
    settled.start()
    assert settled.master() == "n1"
    assert settled.server("n1", "GET", "seed") == "1"


@pytest.mark.parametrize("step_name", ("ask", "attach"))
def test_the_follower_dies_before_a_step(settled, writer, step_name):
    """The next one goes on, or Sentinel alone."""
    with writer(settled, replicas=1) as load:
        settled.kill("n1")
        links().close()
        child = os.fork()
        if child == 0:
            try:
                settled.reconcile("n1", Verb.TAKEOVER, lambda step: step.do == step_name and os.kill(os.getpid(), signal.SIGKILL))
            finally:
                os._exit(0)
        _, result = os.waitpid(child, 0)
        assert os.WIFSIGNALED(result)
        settled.reconcile("n1", Verb.TAKEOVER)
        load.progress()
        settled.reconcile("n1", Verb.START)
        # A Sentinel's TILT after a stall lasts as long as the next wait.
        settled.awake()
        settled.eventually(settled.healed, 30)
    assert load.lost() == set()


def test_a_preference_ends_when_its_takeover_has_not_happened(settled):
    """The old master was back before a Sentinel was asked."""
    settled.server("n2", "CONFIG", "SET", "replica-priority", "1")
    settled.eventually(settled.healed)
    assert settled.server("n2", "CONFIG", "GET", "replica-priority") == ["replica-priority", "10"]


def test_a_follower_that_starts_long_after_the_death_asks_for_nothing(settled):
    """Its replicas have lost it for longer than max-lag, and a master without replicas took no writes: OpenSVC starts it again."""
    settled.kill("n1")
    settled.eventually(lambda: settled.plan("n1", Verb.TAKEOVER) == ())
    assert "no replica was in sync" in notes(settled, "n1")
    settled.reconcile("n1", Verb.START)
    assert settled.master() == "n1"


def test_a_replica_or_a_sentinel_that_dies_changes_nothing(settled):
    """The master goes on."""
    settled.kill("n2")
    settled.kill("n3", "sentinel")
    assert settled.plan("n2", Verb.TAKEOVER) == settled.plan("n3", Verb.TAKEOVER) == ()
    assert settled.master() == "n1"


def test_a_rolling_restart_has_nobody_asked(settled, caplog):
    """OpenSVC stops and starts one node after the other, and the follower of each sees its servers end."""
    caplog.set_level(logging.INFO)
    for node in settled.nodes:
        woken, config, cluster = threading.Event(), settled.config(node), settled.cluster(node)
        with Takeovers(lambda node=node: settled.cluster(node), settled.host, woken.set) as takeovers:
            began = time.monotonic()
            takeovers.look(Followed(SYSTEM, config), cluster, SYSTEM.observe(config, cluster, settled.host), began)
            settled.leaving = {node}
            settled.reconcile(node, Verb.STOP)
            assert woken.wait(20)
        settled.leaving = set()
        settled.reconcile(node, Verb.START)
    said = [record.getMessage() for record in caplog.records if "has ended" in record.getMessage()]
    assert said and all("nothing is asked" in words for words in said), said


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may make a namespace, and see the processes of others")
def test_a_server_in_a_container_is_watched_by_its_pid_on_the_node(make_group):
    """There it says that it is process 1, which is another one here. After its death it is not watched any more."""
    group = make_group(nodes=1, launch="false")
    config = group.config("n1")
    argv = ["unshare", "--pid", "--fork", "--kill-child", config.redis_server, "--bind", group.addresses["n1"], "--port", str(group.port)]
    with started(argv, stdout=subprocess.DEVNULL) as container:
        group.eventually(lambda: group.look().servers["n1"].answers)
        assert group.look().servers["n1"].pid == 1
        pid, sentinel = SYSTEM.failover.servers(SYSTEM.observe(config, group.cluster("n1"), group.host))
        assert (Path("/proc") / str(pid) / "comm").read_text().strip() == "redis-server"
        assert sentinel == 0
        os.kill(pid, signal.SIGKILL)
        container.wait()
    assert SYSTEM.failover.servers(SYSTEM.observe(config, group.cluster("n1"), group.host)) == (0, 0)
