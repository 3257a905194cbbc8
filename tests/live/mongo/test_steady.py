"""A set in which n1 stays the primary. The tests share it."""

import json
import signal

import pytest

from osvc_ha.cluster.seedlist import parse_seedlist, seedlist_file
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status, Verb


def test_m12_a_driver_that_is_not_told_to_stay_leaves_the_listener_for_the_names_of_the_set(shared, make_door):
    """Through the same port: with directConnection the driver talks to the port alone, without it to the members, and never to the port."""
    import pymongo

    door = make_door(shared)
    members = {(at, shared.port) for at in shared.addresses.values()}
    with pymongo.MongoClient(*door, directConnection=True) as client:
        assert client.admin.command("hello")["me"] == f"{shared.addresses['n1']}:{shared.port}"
        assert set(client.nodes) == {door}
    with pymongo.MongoClient(*door) as client:
        wait_until("the driver knows the set", lambda: client.admin.command("ping")["ok"] and set(client.nodes) == members, 20)
        assert client.primary == (shared.addresses["n1"], shared.port)


def test_m15_followers_tell_who_can_be_found(shared):
    """Each node's follower writes the members that are in sync; one whose instance leaves is gone from it while it still is a member."""

    def told(node):
        text = seedlist_file(shared.directory / node / "seedlists", "prod/svc/grp").read_text()
        seeds = parse_seedlist(text)
        assert json.loads(text)["replica_set"] == "grp"
        return {host for host, _ in seeds.members}

    everybody = set(shared.addresses.values())
    for node in ("n1", "n2"):
        shared.reconcile(node, Verb.FOLLOW)
        assert told(node) == everybody
        assert shared.plan(node, Verb.FOLLOW) == ()
    shared.leaving = {"n3"}
    wait_until("n2 to tell of it", lambda: shared.reconcile("n2", Verb.FOLLOW) and told("n2") == everybody - {shared.addresses["n3"]}, 20)
    assert len(shared.ask("n1", "replSetGetConfig")["config"]["members"]) == 3


def test_a_log_rotation_that_was_killed_half_way_is_ended_by_the_next_look(shared):
    """Renamed, and mongod was never told: the next FOLLOW has it open a new mongod.log."""
    log = shared.directory / "n1" / "mongod.log"
    log.rename(log.with_name("mongod.log.1"))
    shared.reconcile("n1", Verb.FOLLOW)
    assert log.stat().st_size
    assert shared.status("n1").status is Status.UP


def test_unprovision_below_a_majority_is_refused(shared):
    """With n2 dead, n1 and n3 are needed both: taking n3 out of the set is refused, and its data stays."""
    shared.signal("n2", signal.SIGKILL)
    shared.eventually(lambda: any(peer.where == "n2" and not peer.healthy for peer in shared.look("n1").views["n1"].peers), 20)
    shared.leaving = {"n3"}
    before = shared.votes()
    with pytest.raises(UnsafePlan, match="cannot be removed"):
        shared.reconcile("n3", Verb.UNPROVISION)
    assert (shared.directory / "n3" / "data").exists()
    assert shared.votes() == before


def test_a_keyword_that_changed_reaches_mongod_at_the_next_start(shared):
    """mongod.conf is rendered anew: an operator who set another cache size does not find the old one."""
    shared.stop("n3")
    steps = [step.do for step in shared.reconcile("n3", Verb.START, cache_mb="300").steps]
    assert steps[:2] == ["write-config", "launch"]
    assert "cacheSizeGB: 0.29296875" in (shared.directory / "n3" / "mongod.conf").read_text()


def test_what_is_not_in_force_or_differs_between_members_is_named(shared):
    """Keywords that were changed after the start, and a parameter that somebody has set on one member. The oplog's advice works."""

    def said(**keywords):
        return [line for line in shared.status("n2", **keywords).lines if "should be" in line or "differs between" in line]

    assert said() == []
    changed = said(quiet="false", oplog_mb="1000", election_timeout="3000")
    assert [line.partition(" should be")[0] for line in changed] == ["quiet", "oplog_mb", "election_timeout"]
    command = json.loads(changed[1].partition("db.adminCommand(")[2].partition(")")[0])
    shared.ask("n2", "replSetResizeOplog", command.pop("replSetResizeOplog"), **command)
    assert said(oplog_mb="1000") == []
    was = shared.ask("n3", "setParameter", cursorTimeoutMillis=1234)["was"]
    assert [line.partition(";")[0] for line in said()] == [
        f"cursorTimeoutMillis differs between the members: '{was}' on n1 and n2, '1234' on n3"
    ]
    shared.ask("n3", "setParameter", cursorTimeoutMillis=was)
