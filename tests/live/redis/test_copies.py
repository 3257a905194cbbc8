"""Data that is there: dumps that people bring, and copies of which nobody knows the newest. None is lost."""

import shutil

import pytest

from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.types import Status, Verb


def dumped(group, node="n1", keys=200):
    """A dump of another Redis with that many keys: its bytes. The folder it came from is gone."""
    group.placed = {node}
    group.reconcile(node, Verb.START, min_replicas_to_write="0")
    group.server(node, "EVAL", f"for i = 1, {keys} do redis.call('SET', 'old' .. i, i) end", "0")
    group.reconcile(node, Verb.STOP, allow_stop_without_handover="true")
    group.placed = set(group.nodes)
    made = (group.directory / node / "server" / "dump.rdb").read_bytes()
    shutil.rmtree(group.directory)
    return made


def put(group, node, dump):
    """Into the folder of a server, which is made if need be."""
    folder = group.directory / node / "server"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "dump.rdb").write_bytes(dump)
    return folder / "dump.rdb"


def end_all(group):
    """Every process, as when the nodes are shut down one by one."""
    for node in group.nodes:
        group.kill(node, "sentinel")
    for node in group.nodes:
        group.kill(node)


def test_a_dump_on_any_node_becomes_the_data_of_the_group(group):
    """Put on the second node before the first start: that one leads, every node has the keys, and they outlive a power cut."""
    put(group, "n2", dumped(group))
    group.start_fast()
    assert group.master() == "n2"
    assert {server.keys for server in group.look().servers.values()} == {200}
    end_all(group)
    group.start_fast()
    assert {server.keys for server in group.look().servers.values()} == {200}


def test_a_dump_that_the_group_would_replace_is_refused_and_stays(running):
    """Put in place while the service is down: the append-only file would be loaded, and the next save would overwrite the dump."""
    running.leaving = {"n3"}
    running.reconcile("n3", Verb.STOP)
    file = put(running, "n3", b"REDIS0011 of another day")
    with pytest.raises(UnsafePlan, match="dump.rdb was put there after redis-server had ended"):
        running.reconcile("n3", Verb.START)
    health = running.status("n3")
    assert health.status is Status.DOWN and "dump.rdb" in health.lines[0]
    shutil.rmtree(file.parent / "appendonlydir")
    with pytest.raises(UnsafePlan, match="remembers a group whose data would replace it"):
        running.reconcile("n3", Verb.START)
    assert file.read_bytes() == b"REDIS0011 of another day"
    file.unlink()
    running.reconcile("n3", Verb.START)
    assert running.look().servers["n3"].keys == 1


def diverged(group):
    """n1 has an old copy, the others have more; no Sentinel remembers anything."""
    group.awake()
    group.leaving = {"n1"}
    group.reconcile("n1", Verb.STOP)
    group.leaving = set()
    group.eventually(lambda: group.server(group.master(), "MSET", "a", "1", "b", "2") == "OK")
    group.eventually(lambda: group.look().servers["n2"].keys == group.look().servers["n3"].keys == 3)
    for node in ("n3", "n2"):
        group.kill(node, "sentinel")
        group.kill(node)
    for node in group.nodes:
        shutil.rmtree(group.directory / node / "sentinel")


def test_copies_that_nobody_can_rank_are_refused_until_somebody_chooses(running):
    """Every node says what each holds and when it was written; with the others moved away, the chosen one leads."""
    diverged(running)
    errors = running.errors_of(Verb.START, *running.nodes)
    assert set(errors) == set(running.nodes)
    for error in errors.values():
        assert isinstance(error, ApplyError)
        assert "n1 has 1 key, n2 has 3 keys, n3 has 3 keys, and no Sentinel remembers which node was the master" in str(error)
        assert str(error).count(" UTC") == 3
    for node in ("n1", "n3"):
        (running.directory / node).rename(running.directory / f"{node}.old")
    running.start_fast()
    assert running.master() == "n2"
    assert {server.keys for server in running.look().servers.values()} == {3}


def test_the_first_of_several_copies_does_not_wipe_those_that_start_later(running):
    """n1 is started alone with its old copy and leads. n2 refuses to be replaced by it, again and again, and keeps what it has."""
    diverged(running)
    running.placed = {"n1"}
    running.reconcile("n1", Verb.START, min_replicas_to_write="0")
    running.placed = {"n1", "n2"}
    for _ in range(2):
        with pytest.raises(ApplyError, match=r"n1 is the master of a group that began without n2, and .* the data of n2 \(3 keys\)"):
            running.reconcile("n2", Verb.START)
    assert running.look().servers["n1"].keys == 1
    shutil.rmtree(running.directory / "n2" / "server")
    running.reconcile("n2", Verb.START, min_replicas_to_write="0")
    assert running.look().servers["n2"].keys == 1
