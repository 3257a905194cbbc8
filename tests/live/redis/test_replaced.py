"""A Sentinel replaces a master that lives, and osvc_ha did not ask for it: no acknowledged write is lost."""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import subprocess
import time

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.node.follower.loop import Followed
from osvc_ha.node.follower.takeover import Takeovers
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.connections import links
from osvc_ha.systems.redis import SYSTEM
from osvc_ha.systems.redis.client import old_master
from osvc_ha.systems.redis.client.old_master import OldMasters
from osvc_ha.systems.redis.client.peers import sentinel_peer
from osvc_ha.systems.redis.state.replies import parse_pairs


@contextlib.contextmanager
def attending(group):
    """What the followers of all nodes have beside their loops, when it hears every Sentinel."""
    made = [OldMasters(group.host) for _ in group.nodes]
    for node, threads in zip(group.nodes, made):
        threads.follow(group.cluster(node), [Followed(SYSTEM, group.config(node))])
    wait_until("they listen", lambda: all(threads.get("prod:svc:grp:grp").listening == 3 for threads in made))
    try:
        yield
    finally:
        for threads in made:
            threads.stop()


@pytest.fixture
def attended(running):
    """A group with it."""
    with attending(running):
        yield running


def state(group, *nodes):
    """How far the failovers are that these Sentinels lead."""
    return {parse_pairs(group.sentinel(node, "SENTINEL", "MASTER", "grp")).get("failover-state", "") for node in nodes} - {"", "none"}


def test_r22_a_failover_by_hand_loses_nothing(attended, writer):
    """SENTINEL FAILOVER while the master takes writes. The old one becomes a replica, without a fence."""
    with writer(attended) as load:
        assert attended.sentinel("n3", "SENTINEL", "FAILOVER", "grp") == "OK"
        attended.eventually(lambda: attended.master() in ("n2", "n3"))
        load.progress()
    assert load.lost() == set()
    attended.eventually(lambda: attended.look().servers["n1"].master == attended.master())
    assert attended.look().servers["n1"].min_replicas == 1


def test_r22_a_slow_master_that_is_replaced_loses_nothing(attended, writer):
    """It hung for longer than down-after, and is back before the Sentinels have promoted a replica."""
    with writer(attended) as load:
        attended.kill("n1", number=signal.SIGSTOP)
        wait_until("a Sentinel begins", lambda: bool(state(attended, *attended.nodes)), 30, every=0.005)
        attended.kill("n1", number=signal.SIGCONT)
        attended.eventually(lambda: attended.master() not in ("", "n1"))
        load.progress()
    assert load.lost() == set()


def test_a_follower_that_was_stopped_needs_no_event(running, writer, monkeypatch):
    """What the Sentinels said meanwhile may come a second late, or not at all: it looks by itself for a while."""
    monkeypatch.setattr(old_master, "EVENTS", ("none",))
    with attending(running), writer(running) as load:
        subprocess.run(["sh", "-c", f"kill -STOP {os.getpid()}; sleep 1.2; kill -CONT {os.getpid()}"], check=True)
        assert running.sentinel("n3", "SENTINEL", "FAILOVER", "grp") == "OK"
        running.eventually(lambda: running.master() in ("n2", "n3"))
        load.progress()
    assert load.lost() == set()


def test_a_failover_that_is_given_up_lets_the_writes_go_on(attended, writer):
    """The chosen replica hangs, and the Sentinel gives up after failover-timeout: the old master is still the master, without a fence."""
    attended.server("n2", "CONFIG", "SET", "replica-priority", "1")
    attended.eventually(lambda: attended.look().sentinels["n3"].replicas[0].priority == 1)
    with writer(attended) as load:
        attended.kill("n2", number=signal.SIGSTOP)
        assert attended.sentinel("n3", "SENTINEL", "FAILOVER", "grp") == "OK"
        attended.eventually(lambda: state(attended, "n3") == {"wait_promotion"})
        attended.eventually(lambda: not state(attended, "n3"))
        load.progress()
    assert attended.server("n1", "CONFIG", "GET", "min-replicas-to-write") == ["min-replicas-to-write", "1"]
    # It now obeys the Sentinel, which has given up, and is a second master for some seconds: nobody follows it.
    attended.kill("n2", number=signal.SIGCONT)
    attended.eventually(lambda: attended.master() == "n1" and attended.look().servers["n2"].master == "n1")
    assert load.lost() == set()


def test_it_works_where_everybody_has_to_log_in(make_group, tmp_path, caplog):
    """With a user and a password for the servers, and others for the Sentinels. Sentinel alone would need ten seconds for this."""
    caplog.set_level(logging.INFO, old_master.LOG.name)
    secret = tmp_path / "secret"
    secret.write_text("of-all")
    secret.chmod(0o600)
    group = make_group(username="ha", password_file=str(secret), sentinel_username="watch", sentinel_password_file=str(secret))
    group.start()
    group.awake()
    with attending(group):
        asked = sentinel_peer(group.config("n1"), f"{group.addresses['n3']}:{group.sentinel_port}", group.host)
        assert links().call(asked, "SENTINEL", "FAILOVER", "grp", seconds=2) == "OK"
        group.eventually(lambda: group.look().servers["n1"].master in ("n2", "n3"))
    said = [record.getMessage() for record in caplog.records]
    assert "a Sentinel replaces n1" in said[0]
    assert [record for record in caplog.records if record.levelno > logging.INFO] == []


def test_a_planned_handover_is_left_alone(attended, writer, caplog):
    """OpenSVC stops the master, and the command does all this itself."""
    caplog.set_level(logging.INFO, old_master.LOG.name)
    with writer(attended) as load:
        attended.reconcile("n1", Verb.STOP)
        load.progress()
    assert load.lost() == set()
    assert caplog.records == []


@pytest.mark.parametrize("pause", (0.0, 0.1, 0.25))
def test_a_dead_master_that_a_container_engine_restarts_at_once(settled, writer, pause):
    """As a master, with its data, while its follower has it replaced: both hold its writes, and one master is left."""
    config, cluster = settled.config("n1"), settled.cluster("n1")
    argv = [config.redis_server, str(settled.directory / "n1" / "server" / "redis.conf"), "--replicaof", "no", "one"]
    with attending(settled), Takeovers(lambda: cluster, settled.host, lambda: None) as takeovers:
        takeovers.look(Followed(SYSTEM, config), cluster, SYSTEM.observe(config, cluster, settled.host), time.monotonic())
        with contextlib.ExitStack() as ending:
            with writer(settled, replicas=1) as load:
                settled.kill("n1")
                time.sleep(pause)
                # It ends after the count: where it is back before the failover, it stays the master.
                restarted = ending.enter_context(subprocess.Popen(argv))
                ending.callback(restarted.kill)
                load.progress(5)
                settled.eventually(settled.healed, 30)
                load.progress()
            assert load.lost() == set()
