"""Which freezes reach a node that was away, and what `osvc-ha status` says of instances that are not up."""

from dataclasses import replace

import pytest

from osvc_ha.agents.monitors import reports_in
from osvc_ha.cluster.freezes import NODE, REJOIN_LABEL, Flag, Report, find_peer_ahead, has_missed_freeze, has_run_since, list_missed_freezes
from osvc_ha.cluster.reasons import of_instances, of_nodes, state_of
from osvc_ha.cluster.types import HELD_AT, Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
PATH = "prod/svc/db"
JOINED = 1000.0
HOLD = Flag(HELD_AT)


def cluster_of(alive=NODES, frozen=(), held=(), instances=None, topology="flex", **more):
    nodes = {name: Node(name, name in alive, name in (*frozen, *held), held=name in held) for name in NODES}
    told = {name: Instance(name, **{"avail": "up", **(instances or {}).get(name, {})}) for name in alive}
    service = Object(PATH, NODES, told, topology, "ha", {"DEFAULT": {"flex_min": "2", "flex_target": "{#nodes}"}})
    return Cluster("1", "lab", "n1", nodes, {PATH: service}, **{"agent": "3", "quorum_enabled": True, **more})


def reports_of(alive=NODES, **flags):
    return {name: Report("idle", JOINED, frozenset(alive), {NODE: flags[name]} if name in flags else {}) for name in alive}


@pytest.mark.parametrize(
    ("local", "flags", "state", "more", "ahead"),
    [
        ("n3", {"n2": HOLD}, "idle", {}, "n2"),
        ("n3", {}, "ready", {}, "n2"),
        ("n3", {}, "starting", {}, ""),
        ("n2", {"n3": HOLD}, "idle", {}, ""),
        ("n3", {"n2": Flag(5.0)}, "idle", {}, ""),
        ("n3", {"n2": HOLD}, "ready", {"topology": "flex"}, ""),
        ("n3", {"n2": HOLD}, "idle", {"alive": NODES}, ""),
        ("n3", {"n2": HOLD}, "idle", {"agent": "3"}, ""),
    ],
    ids=["frozen", "about to start", "starts", "the first", "frozen by a person", "on all nodes", "no node is missing", "agent 3"],
)
def test_a_majority_of_agent_2_thaws_one_node_after_the_other(local, flags, state, more, ahead):
    """Otherwise both nodes start a failover service."""
    given = {"alive": ("n2", "n3"), "topology": "failover", "agent": "2.1", **more}
    cluster = replace(cluster_of(instances={"n2": {"avail": "down", "state": state}, "n3": {"avail": "down"}}, **given), local=local)
    assert find_peer_ahead(cluster, reports_of(given["alive"], **flags)) == (ahead or None)


def test_a_freeze_of_the_whole_cluster_reaches_a_node_that_was_off():
    """One frozen node among the others is no order to all, and neither is a freeze that this node has known of."""
    person = Flag(JOINED)
    assert has_missed_freeze(cluster_of(), reports_of(n2=person, n3=person), NODE, JOINED - 1)
    assert not has_missed_freeze(cluster_of(), reports_of(n2=person, n3=person), NODE, JOINED + 1)
    assert not has_missed_freeze(cluster_of(), reports_of(n2=HOLD, n3=person), NODE, 0)
    assert not has_missed_freeze(cluster_of(), reports_of(n3=person), NODE, 0)
    assert not has_missed_freeze(cluster_of(("n1",)), reports_of(("n1",)), NODE, 0)


def test_a_node_of_the_last_release_that_its_agent_has_frozen_gives_no_order():
    """That node would wait for this one in turn."""
    cluster = cluster_of(("n1", "n2"))
    cluster = replace(cluster, nodes={**cluster.nodes, "n2": Node("n2", True, True, {REJOIN_LABEL: "1000.00"})})
    assert not has_missed_freeze(cluster, reports_of(("n1", "n2"), n2=Flag(JOINED)), NODE, 0)


@pytest.mark.parametrize(("frozen", "missed"), [(("n2", "n3"), (PATH,)), (("n2",), ()), (NODES, ())])
def test_a_service_that_was_stopped_meanwhile_is_frozen_here_too(frozen, missed):
    """The agents would copy the freeze of a single instance, such as that of a node that has just joined."""
    reports = {name: Report(flags={PATH: Flag(JOINED)} if name in frozen else {}) for name in NODES}
    assert list_missed_freezes(cluster_of(), reports, 0) == missed


@pytest.mark.parametrize(
    ("others", "since", "is_old"), [({}, JOINED - 1, True), ({}, JOINED + 1, False), ({"frozen": True}, JOINED - 1, False)]
)
def test_only_an_instance_of_a_running_service_is_freed_after_its_creation(others, since, is_old):
    """A new service stays frozen until its deploy ends."""
    cluster = cluster_of(instances={"n2": others, "n3": others})
    reports = {name: Report(changes={PATH: since}) for name in NODES}
    assert has_run_since(cluster.object(PATH), cluster, reports, JOINED) == is_old


def test_both_agents_reports_are_read():
    """With the fractions of their times, and without Go's zero time."""
    told = {"frozen": 10.5, "resources": {"app#1": {"status": "down", "log": ["warn: late: 3 s"]}}}
    two = {
        "frozen": 10.25,
        "monitor": {"status": "idle", "status_updated": 10.0},
        "gen": {"n1": 4, "n2": 0},
        "services": {"status": {PATH: told}},
    }
    time, never = "1970-01-01T00:00:10%sZ", "0001-01-01T00:00:00Z"
    told = {"frozen_at": time % ".5", "resources": {"app#1": {"status": "down", "log": [{"level": "warn", "message": "late: 3 s"}]}}}
    monitor = {"state": "idle", "state_updated_at": time % "", "local_expect_updated_at": never}
    three = {"status": {"frozen_at": time % ".250000000", "gen": {"n1": 4}}, "monitor": monitor, "instance": {PATH: {"status": told}}}
    wanted = Report("idle", 10.0, frozenset({"n1"}), {NODE: Flag(10.25), PATH: Flag(10.5)}, (0, 0), {PATH: (("warn", "late: 3 s"),)})
    wanted = wanted._replace(down={PATH: ("app#1",)}, warnings={PATH: {"app#1": ("late: 3 s",)}}, changes={PATH: 0.0})
    of_two, of_three = {"monitor": {"nodes": {"n1": two}}}, {"cluster": {"node": {"n1": three}}}
    assert reports_in("2.1", of_two, "n1") == reports_in("3", of_three, "n2") == {"n1": wanted}
    assert reports_in("2.1", of_two, "n2")["n1"].sees is None, "agent 2.1 keeps only a part of a peer's generations"


DOWN, STOPPED = {"avail": "down"}, {"avail": "down", "frozen": True}


@pytest.mark.parametrize(
    ("cluster", "state"),
    [
        (cluster_of(), "serving"),
        (cluster_of(("n1", "n2")), "degraded"),
        (cluster_of(instances={"n2": STOPPED}), "degraded"),
        (cluster_of(instances={"n2": {"avail": "warn"}}), "degraded"),
        (cluster_of(frozen=NODES, instances=dict.fromkeys(NODES, DOWN)), "down"),
        (cluster_of(instances=dict.fromkeys(NODES, STOPPED)), "stopped"),
        (cluster_of(instances={**dict.fromkeys(NODES, STOPPED), "n2": {**STOPPED, "state": "start failed"}}), "down"),
        (cluster_of(("n1", "n2"), instances={"n1": DOWN}, topology="failover"), "serving"),
    ],
)
def test_a_service_serves_when_all_that_should_run_does(cluster, state):
    """What a person has stopped should not run."""
    assert state_of(cluster.object(PATH), cluster, {}) == state


def test_an_application_whose_container_is_down_does_not_serve_and_retry_is_its_remedy():
    """The agents call its instance `warn`, and leave it so."""
    cluster = cluster_of(instances={"n1": {"avail": "warn"}, "n2": DOWN, "n3": DOWN}, topology="failover")
    service = replace(cluster.object(PATH), config={"container#1": {"type": "docker", "image": "shop"}})
    assert state_of(service, cluster, {"n1": Report(down={PATH: ("app#1",)})}) == "degraded"
    reports = {"n1": Report(down={PATH: ("container#1",)})}
    assert state_of(service, cluster, reports) == "down"
    assert next(of_instances(service, cluster, reports))[1:] == ("n1", "warn: container#1 down", f"osvc-ha retry {PATH}")


def test_each_instance_that_is_not_up_has_its_reason_and_the_next_command():
    """The reason of a failed start comes from the other node's agent."""
    cluster = cluster_of(instances={"n2": {**DOWN, "state": "start failed"}, "n3": STOPPED}, agent="2.1")
    reports = {"n2": Report(lines={PATH: (("info", "last start failed: port 1 is taken"),)})}
    assert [one[1:] for one in of_instances(cluster.object(PATH), cluster, reports)] == [
        ("n2", "start failed: port 1 is taken", f"osvc-ha retry {PATH}  # or wait: the node tries again by itself"),
        ("n3", "frozen by a stop or a freeze", f"om {PATH} thaw --local  # on n3"),
    ]


def test_a_frozen_node_says_who_froze_it():
    """And what a hold waits for."""
    cluster = cluster_of(("n1", "n2"), frozen=("n2",), held=("n1",), quorum_enabled=False)
    own, other = of_nodes(cluster, reports_of(("n1", "n2")))
    assert own.why == "starts nothing: cluster.quorum is off, so n3 may still run services"
    assert other.why.startswith("frozen by a person") and other.command == "om node unfreeze  # on n2"
    (alone,) = of_nodes(cluster_of(("n1",), held=("n1",)), reports_of(("n1",)))
    assert "only 1 of 3 nodes are up" in alone.why and "osvc-ha recover" in alone.command
    (doubtful,) = of_nodes(cluster_of(held=("n1",)), {**reports_of(), "n1": reports_of(("n1", "n2"))["n1"]})
    assert "do not all hear each other" in doubtful.why
