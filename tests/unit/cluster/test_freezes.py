"""Which freeze is the agent's own, when it may be undone, and what `osvc-ha status` says of instances that are not up."""

from dataclasses import replace

import pytest

from osvc_ha.agents.monitors import reports_in
from osvc_ha.cluster.freezes import (
    LABEL,
    NODE,
    Flag,
    Report,
    by_the_agent,
    find_peer_ahead,
    find_safe_wait,
    hindrance,
    is_ordered,
    is_outvoted,
    label_of,
)
from osvc_ha.cluster.reasons import of_instances, of_nodes, state_of
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
PATH = "prod/svc/db"
JOINED = 1000.0


def cluster_of(alive=NODES, frozen=(), label="", instances=None, topology="flex", **more):
    nodes = {name: Node(name, name in alive, name in frozen, {LABEL: label} if name == "n1" else {}) for name in NODES}
    told = {name: Instance(name, **{"avail": "up", **(instances or {}).get(name, {})}) for name in alive}
    service = Object(PATH, NODES, told, topology, "ha", {"DEFAULT": {"flex_min": "2", "flex_target": "{#nodes}"}})
    return Cluster("1", "lab", "n1", nodes, {PATH: service}, **{"agent": "3", "quorum_enabled": True, **more})


def reports_of(alive=NODES, **flags):
    return {name: Report("idle", JOINED, frozenset(alive), {NODE: flags[name]} if name in flags else {}) for name in alive}


@pytest.mark.parametrize(
    ("flag", "label", "own"),
    [
        (Flag(JOINED - 0.003), "", True),
        (Flag(JOINED + 0.2), "", True),
        (Flag(JOINED - 3600), "", False),
        (Flag(JOINED - 5), "", False),
        (Flag(JOINED + 5), "", False),
        (Flag(JOINED, ordered=JOINED - 0.1), "", False),
        (Flag(400.0), "7.00_400.00", True),
        (Flag(400.5), "400.00", False),
        (Flag(400.0, ordered=JOINED + 60), "400.00", False),
    ],
    ids=["expired", "merged", "before the boot", "during the rejoin", "later", "drain", "earlier boot", "frozen anew", "drained since"],
)
def test_only_the_freeze_of_a_rejoin_is_the_agents(flag, label, own):
    """A person's and a drain's stay."""
    assert by_the_agent(cluster_of(label=label), reports_of(n1=flag), "n1") == ({NODE} if own else set())


def test_the_label_keeps_a_freeze_over_a_reboot():
    """After the reboot the rejoin has another end."""
    before = reports_of(n1=Flag(JOINED + 0.004))
    label = label_of(before["n1"], by_the_agent(cluster_of(), before, "n1"))
    after = {"n1": before["n1"]._replace(since=JOINED + 900)}
    assert by_the_agent(cluster_of(label=label), after, "n1") == {NODE} != by_the_agent(cluster_of(), after, "n1")


def test_a_thaw_needs_quorum_and_a_majority_that_hears_nobody_else():
    """A missing node that one of the majority still hears has no reason to crash itself."""
    two = ("n1", "n2")
    assert hindrance(cluster_of(two), reports_of(two)) == hindrance(cluster_of(), reports_of()) == ""
    assert "cluster.quorum is off" in hindrance(cluster_of(quorum_enabled=False), reports_of())
    assert hindrance(cluster_of(("n1",)), reports_of(("n1",))) == "only 1 of 3 nodes are up"
    assert "n2 may hear other nodes than n1 and n2" in hindrance(cluster_of(two), {**reports_of(two), "n2": reports_of()["n2"]})
    assert "arbitrators" in hindrance(cluster_of(two), {name: one._replace(votes=(0, 2)) for name, one in reports_of(two).items()})


@pytest.mark.parametrize(
    ("agent", "topology", "grace", "seconds"),
    [
        ("3", "failover", 60, 75),
        ("3", "failover", 10, 25),
        ("2.1", "failover", 10, 75),
        ("2.1", "failover", 90, 105),
        ("3", "flex", 60, 15),
    ],
)
def test_a_thaw_waits_until_a_missing_node_has_ended_what_would_run_twice(agent, topology, grace, seconds):
    """A database runs on all nodes anyway."""
    assert find_safe_wait(cluster_of(("n1", "n2"), topology=topology, agent=agent), 15, grace) == seconds


@pytest.mark.parametrize(
    ("local", "flags", "state", "more", "ahead"),
    [
        ("n3", {"n2": Flag(JOINED)}, "idle", {}, "n2"),
        ("n3", {}, "ready", {}, "n2"),
        ("n3", {}, "starting", {}, ""),
        ("n2", {"n3": Flag(JOINED)}, "idle", {}, ""),
        ("n3", {"n2": Flag(5.0)}, "idle", {}, ""),
        ("n3", {"n2": Flag(JOINED)}, "ready", {"topology": "flex"}, ""),
        ("n3", {"n2": Flag(JOINED)}, "idle", {"alive": NODES}, ""),
        ("n3", {"n2": Flag(JOINED)}, "idle", {"agent": "3"}, ""),
    ],
    ids=["frozen", "about to start", "starts", "the first", "frozen by a person", "on all nodes", "no node is missing", "agent 3"],
)
def test_a_majority_of_agent_2_thaws_one_node_after_the_other(local, flags, state, more, ahead):
    """Otherwise both nodes start a failover service."""
    given = {"alive": ("n2", "n3"), "topology": "failover", "agent": "2.1", **more}
    cluster = replace(cluster_of(instances={"n2": {"avail": "down", "state": state}}, **given), local=local)
    assert find_peer_ahead(cluster, reports_of(given["alive"], **flags)) == ahead


def test_a_node_gives_up_its_services_only_where_the_others_could_thaw():
    """One of two nodes goes on while the other reboots."""
    alone, reports = cluster_of(("n1",)), reports_of(("n1",))
    assert is_outvoted(alone, reports)
    assert not is_outvoted(cluster_of(("n1", "n2")), reports)
    assert not is_outvoted(replace(alone, quorum_enabled=False), reports)
    assert not is_outvoted(replace(alone, nodes={name: alone.nodes[name] for name in ("n1", "n2")}), reports)
    assert not is_outvoted(alone, {"n1": Report(votes=(2, 2))})


def test_a_freeze_of_the_whole_cluster_reaches_a_node_that_was_off():
    """One frozen node among the others is no order to all."""
    person, agent = Flag(5.0), Flag(JOINED)
    assert is_ordered(cluster_of(), reports_of(n2=person, n3=person), NODE)
    assert not is_ordered(cluster_of(), reports_of(n2=agent, n3=person), NODE)
    assert not is_ordered(cluster_of(), reports_of(n3=person), NODE)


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
    wanted = wanted._replace(down={PATH: ("app#1",)}, warnings={PATH: {"app#1": ("late: 3 s",)}})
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
    """And what the agent's own freeze waits for."""
    cluster = replace(cluster_of(frozen=("n1", "n2")), quorum_enabled=False)
    own, other = of_nodes(cluster, reports_of(n1=Flag(JOINED), n2=Flag(5.0)))
    assert own.why.startswith("frozen by its agent at the start; cluster.quorum is off")
    assert other.why.startswith("frozen by a person") and other.command == "om node unfreeze  # on n2"


def test_a_node_that_thaws_second_names_the_first():
    """Any node can tell that."""
    cluster = cluster_of(("n1", "n2"), frozen=("n1", "n2"), topology="failover", agent="2.1")
    first, second = of_nodes(cluster, reports_of(("n1", "n2"), n1=Flag(JOINED), n2=Flag(JOINED)))
    assert first.why.endswith("the hook undoes that")
    assert second.why.endswith("the hook undoes that after n1 has started its services")
