"""Nodes that come back: empty, stale, all at once, or with a Sentinel that forgot everything."""

import re
import shutil
import signal

import pytest

from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.redis.state.replies import parse_info


def test_r15_a_master_reborn_empty_never_wins(running):
    """The master dies and loses its disk; started again before Sentinel has noticed, it comes back as a replica with all the data."""
    running.server("n1", "MSET", "a", "1", "b", "2")
    running.eventually(lambda: running.look().servers["n2"].keys == 3, 20)
    running.kill("n1")
    shutil.rmtree(running.directory / "n1" / "server")
    steps = [step.do for step in running.reconcile("n1", Verb.START).steps]
    assert "wait-deposed" in steps
    assert running.master() in ("n2", "n3")
    assert {server.keys for server in running.look().servers.values()} == {3}


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_replica_follows_a_new_master_whose_keys_were_deleted_meanwhile(running, end):
    """A queue or a cache is often empty. That master has not lost its disk."""
    running.eventually(lambda: running.server("n1", "SET", "job", "1") == "OK")
    running.eventually(lambda: written(running, "n2"), 20)
    if end == "stop":
        running.reconcile("n2", Verb.STOP)
    else:
        running.kill("n2")
    running.server("n1", "FLUSHALL")
    running.reconcile("n2", Verb.START)
    assert running.look().servers["n2"].master == "n1" and running.server("n2", "DBSIZE") == 0


def test_a_replica_keeps_its_data_from_a_new_empty_master_of_another_history(running):
    """A master takes a new replication id when it starts, and when it is promoted."""
    running.eventually(lambda: running.look().servers["n2"].keys == 1, 20)
    running.reconcile("n2", Verb.STOP)
    for command in ("FLUSHALL", f"REPLICAOF {running.addresses['n1']} 1", "REPLICAOF NO ONE"):
        running.server("n1", *command.split())
    with pytest.raises(ApplyError, match=r"replication would erase the data of n2 \(1 key\)"):
        running.reconcile("n2", Verb.START)


def test_a_master_that_was_replaced_comes_back_as_a_replica(running):
    """The old master's own configuration still says master: it is started as a replica of nobody, then follows the new one."""
    running.kill("n1")
    running.eventually(running.master, 20)
    heir = running.master()
    running.eventually(lambda: running.server(heir, "SET", "later", "1") == "OK", 20)
    running.start("n1")
    assert running.look().servers["n1"].master == heir
    running.eventually(lambda: running.server("n1", "GET", "later") == "1", 20)


def test_all_nodes_lost_power(running):
    """Every process is killed and every node started again: the same master, the same data, every node up."""
    running.eventually(lambda: running.server("n1", "SET", "kept", "1") == "OK")
    running.eventually(lambda: all(written(running, node) for node in running.nodes))
    for node in running.nodes:
        running.kill(node, "sentinel")
        running.kill(node)
    running.start_fast()
    assert running.server(running.master(), "GET", "kept") == "1"
    assert {running.status(node).status for node in running.nodes} == {Status.UP}


def written(group, node):
    """Has the kernel all that was acknowledged? While an fsync runs, Redis keeps writes back for up to 2 s (appendfsync everysec)."""
    held_back = parse_info(group.server(node, "INFO", "persistence"))["aof_buffer_length"]
    return group.look().servers[node].keys == 2 and held_back == "0"


def test_r1_sentinels_file_is_its_database(running):
    """Stopped and started again, a Sentinel keeps its id and its epoch: its file is not written a second time."""
    file = running.directory / "n2" / "sentinel" / "sentinel.conf"
    before = re.findall("myid .*", file.read_text())
    running.reconcile("n2", Verb.STOP)
    running.reconcile("n2", Verb.START)
    assert re.findall("myid .*", file.read_text()) == before != []


def test_a_sentinel_restarted_with_an_empty_file_is_repaired(running):
    """Its database is gone: START writes a first one and makes it watch the group again."""
    running.kill("n2", "sentinel")
    (running.directory / "n2" / "sentinel" / "sentinel.conf").write_text("")
    running.reconcile("n2", Verb.START)
    actual = running.look()
    assert actual.sentinels["n2"].master == "n1"
    assert actual.sentinels["n2"].quorum == 2
    assert running.status("n2").status is Status.UP


def test_a_group_whose_nodes_have_new_addresses_comes_back_with_its_data(make_group):
    """The master is the same, and it is not the first of the scope. A replica still runs at its old address, and no twin joins it."""
    group = make_group(6)
    new = dict(zip(group.nodes[:3], list(group.addresses.values())[3:]))
    group.nodes = group.scope = group.nodes[:3]
    group.addresses = {node: group.addresses[node] for node in group.nodes}
    group.start_fast()
    group.awake()
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    group.leaving = set()
    master = group.master()
    (replica,) = {"n2", "n3"} - {master}
    group.eventually(lambda: group.server(master, "SET", "order", "1") == "OK")
    left = group.pid(replica)
    for node in ("n2", "n3"):
        group.kill(node, "sentinel")
    group.kill(master, number=signal.SIGTERM)
    assert group.host.wait(lambda: group.refuses(f"{group.addresses[master]}:{group.port}"), 30)
    group.addresses = new
    group.start_fast()
    assert group.master() == master and not group.host.alive(left)
    assert [group.server(node, "GET", "order") for node in group.nodes] == ["1"] * 3
