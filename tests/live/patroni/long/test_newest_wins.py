"""A member with older data meets the leader's death. No follower runs."""

import signal

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.systems.patroni.config import LOG

pytestmark = pytest.mark.timeout(600)
KEYS = "/service/demo.pg/"
ROWS = "SELECT count(*) FROM kept"


def begin(lab):
    """Return the nodes of a complete cluster, the leader first."""
    lab.give("patroni", loop_wait=1)
    nodes = lab.begin("n1", "n2", "n3")
    lab.must(nodes[0], "apply patroni follow")
    lab.await_complete()
    lab.sql(nodes[0], "CREATE TABLE kept (n int)")
    return nodes


def return_preferred(lab, node):
    """Start a member while no leader answers."""
    lab.give("patroni", node, settings=lab.write("preferred.yml", "tags: {failover_priority: 9}"))
    lab.cli(node, "apply patroni start --set ready_timeout=1")
    wait_until(f"{node} is a replica", lambda: lab.says(node, "/health"), 120, 0.2)


def end_leader_key(lab):
    """As after the ttl."""
    lab.etcdctl("n1", "del", f"{KEYS}leader")


def stall_sender(lab, leader, replica):
    sender = lab.sql(leader, f"SELECT pid FROM pg_stat_replication WHERE application_name = '{replica}'")
    lab.kill(int(sender), number=signal.SIGSTOP)


def await_only_standby(lab, node):
    wait_until(f"commits wait for {node}", lambda: f'"sync_standby":"{node}"' in lab.etcdctl("n1", "get", f"{KEYS}sync"), 60, 0.2)


def test_a_replica_that_was_away_is_not_elected(lab):
    """Its priority counts only among replicas with equal data."""
    leader, fresh, stale = begin(lab)
    lab.stop(stale)
    lab.sql(leader, "INSERT INTO kept VALUES (1)")
    lab.kill_both(leader)
    return_preferred(lab, stale)
    end_leader_key(lab)
    assert lab.await_master(leader, 60) == fresh
    assert lab.sql(fresh, ROWS) == "1"


def test_a_former_leader_with_more_wal_of_an_earlier_timeline_is_not_elected(lab):
    """It died amid a large transaction. It returns as its successor dies, and the remaining replica is slow to take over."""
    for node in lab.nodes:
        slow = f"postgresql: {{pre_promote: 'test ! -e {lab.run.directory}/{node}.slow'}}"
        lab.give("patroni", node, settings=lab.write(f"{node}.yml", slow))
    former, *replicas = begin(lab)
    for replica in replicas:
        stall_sender(lab, former, replica)
    lab.sql(former, "BEGIN; CREATE TABLE tail AS SELECT generate_series(1, 6000); CHECKPOINT; ROLLBACK")
    lab.kill_both(former)
    end_leader_key(lab)
    leader = lab.await_master(former, 60)
    (fresh,) = set(replicas) - {leader}
    await_only_standby(lab, fresh)
    lab.sql(leader, "INSERT INTO kept VALUES (1)")

    delay = lab.write(f"{fresh}.slow", "")
    lab.kill_both(leader)
    return_preferred(lab, former)
    end_leader_key(lab)
    log = lab.directory(former) / "pg" / LOG
    wait_until("its decision", lambda: lab.role(former) == "master" or "behind last known cluster timeline" in log.read_text(), 60, 0.2)
    delay.unlink()
    assert lab.sql(lab.await_master(leader, 90), ROWS) == "1"


def test_a_switchover_to_a_lagging_replica_loses_nothing_when_the_leader_dies(lab):
    """The command dies too. The next leader's follower then takes back what it has left."""
    leader, fresh, lagging = begin(lab)
    stall_sender(lab, leader, lagging)
    lab.sql(leader, "INSERT INTO kept VALUES (1)")
    command = lab.run.start("switchover", [*lab.program(leader), "switchover", lab.path, "--to", lagging, "--yes", *lab.source(leader)])

    def is_under_way():
        keys = lab.etcdctl("n1", "get", "--prefix", KEYS)
        return f"{KEYS}failover" in keys or '"quorum":0' in keys

    wait_until("the switchover", is_under_way, 60, 0.2)
    command.kill()
    lab.kill_both(leader)
    end_leader_key(lab)
    assert lab.sql(lab.await_master(leader, 60), ROWS) == "1"

    lab.etcdctl("n1", "del", f"{KEYS}osvc_ha/confirming/now")
    lab.must(fresh, "apply patroni follow")
    assert "synchronous_node_count" not in lab.etcdctl("n1", "get", "--prefix", KEYS)
