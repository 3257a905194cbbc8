"""When a node is sick, and what it gives away."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.sickness import (
    LOST_RULES,
    MB,
    Condition,
    Disk,
    Handover,
    Kind,
    find_stuck_service,
    follow_condition,
    judge_disk,
    plan_handover,
)
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
APP = "shop/svc/app"
DB = "shop/svc/db"
ROOMY = Disk("/", 100_000 * MB, 50_000 * MB, 10**6, 10**5)
FULL = judge_disk(ROOMY._replace(free=100 * MB), False)
EXHAUSTED = judge_disk(ROOMY._replace(free=0), False)
READ_ONLY = judge_disk(ROOMY._replace(is_read_only=True), False)


def make_cluster(dead=(), **changed):
    """The application runs on n1, which is this node. changed: node -> other values for its instance of the application."""
    apps = {node: replace(Instance(node, "up" if node == "n1" else "down"), **changed.get(node, {})) for node in NODES if node not in dead}
    app = Object(APP, NODES, apps, orchestrate="ha", config={"container#1": {}})
    db = Object(DB, NODES, {node: Instance(node, "up") for node in NODES if node not in dead}, "flex", "ha")
    return Cluster("id", "name", "n1", {node: Node(node, node not in dead) for node in NODES}, {APP: app, DB: db})


@pytest.mark.parametrize(
    ("changed", "usually", "strictly"),
    [
        ({}, None, None),
        ({"free": 1500 * MB}, None, None),
        ({"free": 800 * MB}, None, Kind.FULL),
        ({"free": 500 * MB}, Kind.FULL, Kind.FULL),
        ({"free": 500 * MB, "size": 1000 * MB}, None, None),
        ({"free": MB}, Kind.EXHAUSTED, Kind.EXHAUSTED),
        ({"free_inodes": 3000}, None, Kind.FULL),
        ({"free_inodes": 0}, Kind.EXHAUSTED, Kind.EXHAUSTED),
        ({"free_inodes": 0, "inodes": 0}, None, None),
    ],
)
def test_a_disk_needs_twice_the_room_to_count_as_healthy_again(changed, usually, strictly):
    """btrfs has no fixed number of inodes."""
    faults = [judge_disk(ROOMY._replace(**changed), way) for way in (False, True)]
    assert [fault and fault.kind for fault in faults] == [usually, strictly]


def test_a_short_fault_and_a_short_recovery_change_nothing():
    """Each interruption begins the wait anew."""
    condition = Condition()
    verdicts = ""
    for now, is_full in ((0, 1), (1, 0), (2, 1), (3, 1), (4, 1), (5, 0), (15, 1), (16, 0), (30, 0), (31, 0)):
        condition = follow_condition(condition, [FULL] if is_full else [], now)
        verdicts += "S" if condition.is_sick else "."
    assert verdicts == "....SSSSS."


def test_everything_goes_to_healthy_peers_and_the_node_is_held():
    """The service's own order of nodes chooses."""
    assert plan_handover(make_cluster(), [FULL], ["n3", "n2"], False) == Handover({APP: "n2"}, {DB: ("n2", "n3")}, True)


def test_nothing_moves_and_nothing_is_held_without_a_healthy_peer():
    """Also not for a node that has lost its majority, whatever its peers have said before."""
    assert plan_handover(make_cluster(), [FULL], [], False) == Handover()
    assert plan_handover(make_cluster(dead=("n2", "n3")), [FULL], ["n2", "n3"], False) == Handover()


@pytest.mark.parametrize("dead", [(), ("n2",)])
def test_a_node_that_the_majority_needs_hands_over_and_is_not_held(dead):
    """Its agent goes on restarting the stores' members."""
    assert plan_handover(make_cluster(dead), [FULL], ["n3"], False) == Handover({APP: "n3"}, {DB: ("n3",)}, False)


@pytest.mark.parametrize("unable", [{"frozen": True}, {"state": "start failed"}, {"provisioned": False}])
def test_a_service_that_no_other_node_can_start_stays_and_is_still_restarted(unable):
    """A hold would turn its next crash into an outage."""
    assert plan_handover(make_cluster(n2=unable), [FULL], ["n2", "n3"], False).moves == {APP: "n3"}
    handover = plan_handover(make_cluster(n2=unable, n3=unable), [FULL], ["n2", "n3"], False)
    assert (handover.moves, handover.holds) == ({}, False)


def test_what_a_person_has_frozen_or_ordered_stays():
    """The node, or the instance."""
    assert plan_handover(make_cluster(), [FULL], ["n2", "n3"], True).moves == {}
    assert plan_handover(make_cluster(n1={"frozen": True}), [FULL], ["n2", "n3"], False).moves == {}
    assert plan_handover(make_cluster(n3={"order": "stopped"}), [FULL], ["n2", "n3"], False).moves == {}


def test_a_move_whose_stop_has_failed_is_ordered_again():
    """Agent 3 says so when only its status file could not be written."""
    assert plan_handover(make_cluster(n1={"state": "stop failed"}), [EXHAUSTED], ["n2", "n3"], False).moves == {APP: "n2"}


def test_lost_rules_move_no_leader():
    """The stores use the node's own network."""
    assert plan_handover(make_cluster(), [LOST_RULES], ["n2", "n3"], False) == Handover({APP: "n2"}, {}, True)


@pytest.mark.parametrize(
    ("fault", "own", "waited", "stuck"),
    [
        (READ_ONLY, {}, 30, APP),
        (READ_ONLY, {}, 5, None),
        (READ_ONLY, {"state": "stopping"}, 30, None),
        (READ_ONLY, {"avail": "down"}, 30, None),
        (READ_ONLY, {"frozen": True}, 30, None),
        (EXHAUSTED, {"state": "stop failed"}, 30, None),
        (EXHAUSTED, {"state": "stop failed"}, 90, APP),
        (EXHAUSTED, {}, 90, None),
        (FULL, {"state": "stop failed"}, 90, None),
        (LOST_RULES, {"state": "stop failed"}, 90, None),
    ],
)
def test_only_a_stop_that_the_disk_prevents_is_a_reason_to_reboot(fault, own, waited, stuck):
    """Never without an order to move."""
    assert find_stuck_service(make_cluster(n1=own), [fault], {APP: waited}) == stuck
    assert find_stuck_service(make_cluster(n1=own), [fault], {}) is None
