"""A group in which n1 stays the master. The tests share it."""

import signal

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status, Verb
from osvc_ha.plugins.sentinel.connections import Links, Peer
from osvc_ha.systems.redis.client import observe_authority
from osvc_ha.systems.redis.state.replies import parse_info


def test_r10_a_connection_that_the_server_closed_is_opened_again(shared):
    """Redis closes all connections of a node at its promotion; the next question is answered all the same."""
    links, peer = Links(), Peer(shared.addresses["n1"], shared.port)
    links.call(peer, "PING", seconds=1)
    shared.server("n1", "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
    assert links.call(peer, "PING", seconds=1) == "PONG"
    links.close()


def test_checking_the_authority_opens_no_connection(shared):
    """The fast path checks many times a second during a failover. Each check uses the connections of the check before."""

    def accepted():
        return int(parse_info(shared.server("n1", "INFO", "stats"))["total_connections_received"])

    before = accepted()
    for _ in range(30):
        observe_authority(shared.config("n1"), shared.addresses, shared.host)
    assert accepted() - before < 10


def test_drifted_settings_are_put_right_by_the_first_placed_node_only(shared):
    """Somebody changed settings by hand: only the first placed node's watcher writes them back, and only with a majority."""
    for pair in (("min-replicas-to-write", "0"), ("min-replicas-max-lag", "77")):
        assert shared.server("n2", "CONFIG", "SET", *pair) == "OK"
    shared.sentinel("n3", "SENTINEL", "SET", "grp", "down-after-milliseconds", "70000")
    assert shared.plan("n2", Verb.FOLLOW) == ()
    shared.dead = {"n2", "n3"}
    assert shared.plan("n1", Verb.FOLLOW) == ()
    shared.dead = set()
    done = shared.reconcile("n1", Verb.FOLLOW).steps
    assert [(step.do, step.on) for step in done] == [("set-server", "n2"), ("set-sentinel", "n3")]


def test_r2_sentinel_has_a_directory_of_its_own_that_it_can_write(shared):
    """Sentinel replaces its file by rename, which a read-only folder or a bind-mounted file would forbid."""
    folder = shared.directory / "n1" / "sentinel"
    before = (folder / "sentinel.conf").stat().st_ino
    shared.sentinel("n1", "SENTINEL", "FLUSHCONFIG")
    assert (folder / "sentinel.conf").stat().st_ino != before


def test_a_sentinel_that_forgot_the_group_is_repaired_by_the_watcher(shared):
    """Running, but monitoring nothing: FOLLOW on the first node makes it watch again, with every setting."""
    shared.sentinel("n3", "SENTINEL", "REMOVE", "grp")
    done = shared.reconcile("n1", Verb.FOLLOW).steps
    assert [(step.do, step.on) for step in done] == [("monitor", "n3")]
    seen = shared.look().sentinels["n3"]
    assert (seen.master, seen.quorum, seen.down_after, seen.failover_timeout) == ("n1", 2, 60000, 5000)


def test_r16_a_replica_of_priority_0_is_never_chosen(shared):
    """An operator who took both replicas out by priority 0 gets a refusal instead of a failover without end."""
    for node in ("n2", "n3"):
        shared.server(node, "CONFIG", "SET", "replica-priority", "0")
    with pytest.raises(UnsafePlan, match="n2 has replica-priority 0.*n3 has replica-priority 0"):
        shared.reconcile("n1", Verb.STOP)


def test_a_server_that_hangs_after_accept_is_unknown_not_down(shared):
    """A stopped process still accepts: status is undef, with the node's name and what to look at."""
    shared.kill("n2", number=signal.SIGSTOP)
    health = shared.status("n2")
    shared.kill("n2", number=signal.SIGCONT)
    assert health.status is Status.UNDEF
    assert "redis-server on n2: connected, but no answer in time" in health.lines[0]


def test_a_hung_peer_does_not_make_this_node_unknown(shared):
    """Another node's server hangs: this node's status still comes."""
    shared.kill("n3", number=signal.SIGSTOP)
    health = shared.status("n2")
    shared.kill("n3", number=signal.SIGCONT)
    assert health.status is Status.UP


def test_stopping_a_replica_moves_nothing(shared):
    """The instance of a replica is stopped: the master stays, no handover step runs."""
    done = shared.reconcile("n3", Verb.STOP).steps
    assert [step.do for step in done] == ["end-server", "end-sentinel"]
    assert shared.master() == "n1"


def test_a_service_made_for_a_taken_port_can_be_stopped_and_takes_nobody_with_it(shared, tmp_path):
    """A second service with the same ports: its start is refused by name, and its stop, a purge's too, leaves the other's Redis alone."""
    before = shared.look().servers
    other = {"directory": str(tmp_path / "other")}
    for node in shared.nodes:
        with pytest.raises(
            UnsafePlan, match=f"port {shared.port} on {node} is used by a redis-server that does not belong to {shared.path}"
        ):
            shared.reconcile(node, Verb.START, **other)
        assert shared.status(node, **other).status is Status.DOWN
        for verb in (Verb.STOP, Verb.UNPROVISION):
            assert shared.reconcile(node, verb, **other).steps == ()
    after = shared.look().servers
    assert {node: server.pid for node, server in after.items()} == {node: server.pid for node, server in before.items()}
    assert shared.master() == "n1"


def test_a_user_or_a_setting_that_only_some_members_have_is_named(shared):
    """By every node's status, without a password or its hash. When all have the same, nothing is said."""

    def said(node):
        return [line for line in shared.status(node).lines if "user" in line or "differs" in line]

    assert said("n1") == []
    shared.server("n1", "ACL", "SETUSER", "webshop", "on", ">of-the-shop", "~order*", "+@all")
    shared.server("n2", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    for node in shared.nodes:
        user, setting = said(node)
        assert user.startswith("the user webshop exists on n1, but not on n2 and n3; ")
        assert setting.startswith("maxmemory-policy differs between the members: 'noeviction' on n1 and n3, 'allkeys-lru' on n2; ")
    shared.server("n2", "CONFIG", "SET", "maxmemory-policy", "noeviction")
    shared.server("n2", "ACL", "SETUSER", "webshop", "on", ">of-the-shop", "~order*", "+@all")
    shared.server("n3", "ACL", "SETUSER", "webshop", "on", ">another", "~order*", "+@all")
    assert [line.partition(";")[0] for line in said("n1")] == ["the user webshop has other passwords or rights on n3 than on n1"]
    shared.server("n3", "ACL", "SETUSER", "webshop", "resetpass", ">of-the-shop")
    assert shared.server("n3", "CONFIG", "REWRITE") == "OK"
    shared.reconcile("n3", Verb.STOP)
    shared.start("n3")
    assert said("n3") == []
