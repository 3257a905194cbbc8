"""STOP on real servers: the planned handover."""

from pathlib import Path

from redis import Redis

from osvc_ha.lab.processes import Run
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.redis.state import Health


def test_r8_stopping_the_master_hands_over_and_loses_no_acknowledged_write(running, writer):
    """The instance of the master is stopped under load: a replica takes over, every acknowledged write is there."""
    with writer(running) as load:
        running.leaving = {"n1"}
        done = running.reconcile("n1", Verb.STOP).steps
        running.placed.discard("n1")
        load.progress()
    steps = [step.do for step in done]
    assert steps[:5] == ["fence", "pause", "drain", "failover", "promoted"]
    assert running.look().servers["n1"].health is Health.ABSENT
    assert running.master() in ("n2", "n3")
    assert load.lost() == set()
    assert running.status("n1").status is Status.DOWN


def test_r17_the_switch_is_over_before_the_process_is_told_to_end(running):
    """SIGTERM alone would leave Redis waiting for its replicas and clients without a master: it comes last, Sentinel's after it."""
    running.leaving = {"n1"}
    steps = [step.do for step in running.reconcile("n1", Verb.STOP).steps]
    assert steps[-3:] == ["settle", "end-server", "end-sentinel"]


def test_the_sentinels_that_stay_name_the_new_master_and_the_node_comes_back_as_its_replica(running):
    """STOP ends the node's Sentinel too: the two others name one master; START joins the node to it, ready for a failover."""
    for _ in range(2):
        old = running.master()
        running.leaving = {old}
        running.reconcile(old, Verb.STOP)
        running.placed.discard(old)
        actual = running.look()
        assert {actual.sentinels[node].master for node in running.nodes if node != old} == {running.master()} != {old}
        assert actual.sentinels[old].health is Health.ABSENT
        running.leaving = set()
        running.reconcile(old, Verb.START)
        running.placed.add(old)
        assert running.look().servers[old].master == running.master()
        running.eventually(lambda: {running.status(node).status for node in running.nodes} == {Status.UP})


def test_a_purge_sets_the_data_aside(running):
    """Nothing else stays. A service of the same name begins empty, and a plain server opens what was set aside."""
    running.server("n1", "SET", "order", "7")
    for node in ("n3", "n2", "n1"):
        running.reconcile(node, Verb.STOP, allow_stop_without_handover="true")
        running.reconcile(node, Verb.UNPROVISION)
        assert [path.name for path in (running.directory / node).iterdir()] == ["purged"]
    (aside,) = (running.directory / "n1/purged").iterdir()
    assert not (aside / "redis.conf").exists()

    running.restore()
    assert running.server(running.master(), "GET", "order") is None
    with Run() as run:
        socket = str(run.directory / "plain.sock")
        plain = run.start("plain", ["redis-server", "--port", "0", "--unixsocket", socket, "--dir", str(aside), "--appendonly", "yes"])
        plain.await_ready(lambda: Path(socket).exists(), 30)
        assert Redis(unix_socket_path=socket).get("order") == b"7"
