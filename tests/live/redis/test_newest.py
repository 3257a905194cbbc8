"""A member that has been away returns just as the master dies. No follower runs, unless a test plays one."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Verb
from osvc_ha.systems.redis.state.replies import parse_info

KEYS = 101


def cut_power(group, *nodes):
    """Both servers of each node end, and OpenSVC knows it."""
    for node in nodes:
        group.kill(node, "sentinel")
        group.kill(node)
    group.dead.update(nodes)
    group.placed.difference_update(nodes)


def boot(group, *nodes, **keywords):
    """OpenSVC starts the instances side by side. Returns the errors."""

    def start(node):
        try:
            return group.reconcile(node, Verb.START, **keywords) and None
        except ApplyError as error:
            return str(error)
        finally:
            group.let_go()

    group.dead.difference_update(nodes)
    group.placed.update(nodes)
    with ThreadPoolExecutor(len(nodes)) as agents:
        return [error for error in agents.map(start, nodes) if error]


def write_orders(group, witness):
    """Write 100 keys, until the master and that replica have them in their files."""
    group.eventually(lambda: group.server("n1", "MSET", *(f"order{number // 2}" for number in range(200))) == "OK")
    group.eventually(lambda: group.look().servers[witness].keys == KEYS)
    group.eventually(lambda: parse_info(group.server(witness, "INFO", "persistence"))["aof_buffer_length"] == "0")


def leave_behind(group, stale, fresh):
    """One replica is off while the orders are written."""
    group.eventually(lambda: group.look().servers[stale].keys == 1)
    cut_power(group, stale)
    write_orders(group, fresh)


def test_a_replica_that_boots_as_the_master_dies_does_not_win(running):
    """n2 comes before n3 in the service's nodes."""
    leave_behind(running, "n2", "n3")
    cut_power(running, "n1")
    assert boot(running, "n2") == []
    assert running.master() == "n3"
    assert running.server("n2", "DBSIZE") == running.server("n3", "DBSIZE") == KEYS


def test_it_does_not_win_either_while_the_other_replica_hangs(running):
    """The Sentinels find only the stale one, and give up. Its start says whom it waits for."""
    leave_behind(running, "n2", "n3")
    running.kill("n3", number=signal.SIGSTOP)
    cut_power(running, "n1")
    (error,) = boot(running, "n2", ready_timeout="2")
    assert "n2 has been away, and is not made the master while n1 or n3 may have newer data" in error
    logs = [running.directory / node / "sentinel" / "sentinel.log" for node in ("n2", "n3")]
    running.eventually(lambda: any("no-good-slave" in log.read_text() for log in logs), 40)
    running.kill("n3", number=signal.SIGCONT)
    running.eventually(lambda: running.master() == "n3", 60)
    assert running.server("n3", "DBSIZE") == KEYS


@pytest.mark.parametrize(("stale", "fresh"), [("n2", "n3"), ("n3", "n2")])
def test_after_a_blackout_without_the_master_the_replica_with_the_last_write_wins(running, stale, fresh):
    """Both have forgotten their offsets. The stale one's file has a torn end, which its start cuts off."""
    leave_behind(running, stale, fresh)
    cut_power(running, "n1", fresh)
    (file,) = (running.directory / stale / "server").rglob("*.incr.aof")
    before = file.stat()
    with file.open("ab") as appending:
        appending.write(b"*3\r\n$3\r\nSET\r\n\0\0\0")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert boot(running, "n2", "n3") == []
    assert running.master() == fresh
    assert running.server(stale, "DBSIZE") == KEYS


def test_the_followers_correct_a_group_that_has_priorities_in_the_order_of_its_nodes(shared):
    """No server restarts for it."""
    pids = [shared.pid(node) for node in shared.nodes]
    for node, priority in (("n2", "20"), ("n3", "30")):
        shared.server(node, "CONFIG", "SET", "replica-priority", priority)
    for node in shared.nodes:
        shared.reconcile(node, Verb.FOLLOW)
    assert {server.priority for server in shared.look().servers.values()} == {10}
    assert [shared.pid(node) for node in shared.nodes] == pids
