"""What a node does about its failed instance, and that all nodes together keep trying."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.retries import PATIENT_SECONDS, History, Local, Remedy, choose_retry, is_retried
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
PATH = "prod/svc/shop"
UP = {"avail": "up"}
FAILED = {"state": "start failed"}
HALF = {"avail": "warn"}
HALF_FAILED = {**HALF, **FAILED}
GONE = Local(["container#1"])


def cluster_of(topology="failover", frozen=(), held=(), order="", restart="2", agent="3", **instances):
    """Each instance is down and idle, unless it is named."""
    told = {node: Instance(node, **{"avail": "down", "order": order, **instances.get(node, {})}) for node in NODES}
    config = {"DEFAULT": {"flex_target": "{#nodes}"}, "container#1": {"restart": restart}}
    nodes = {node: Node(node, True, node in (*frozen, *held), held=node in held) for node in NODES}
    return Cluster("1", "lab", "n1", nodes, {PATH: Object(PATH, NODES, told, topology, "ha", config)}, agent)


def choose(cluster, local=GONE, tries=0):
    return choose_retry(cluster.object(PATH), cluster, local, tries)


@pytest.mark.parametrize(
    ("cluster", "remedy"),
    [
        (cluster_of(n1=FAILED, n2=FAILED, n3=FAILED), Remedy.CLEAR),
        (cluster_of(n1={"state": "boot failed", "avail": "stdby up"}, n2=UP), Remedy.CLEAR),
        (cluster_of(n1={"state": "stop failed", **UP}), Remedy.CLEAR),
        (cluster_of(n1=HALF_FAILED), Remedy.GIVE_WAY),
        (cluster_of(n1={"state": "restart failed", **HALF}, agent="2.1"), Remedy.GIVE_WAY),
        (cluster_of(n1={"state": "stop failed", **HALF}), Remedy.GIVE_WAY),
        (cluster_of(n1={"state": "started", **HALF}), Remedy.GIVE_WAY),
        (cluster_of(n1=HALF, n2=UP), Remedy.GIVE_WAY),
        (cluster_of("flex", n1=FAILED, n2=UP, n3={"state": "starting"}), Remedy.CLEAR),
        (cluster_of("flex", n1=HALF_FAILED, n2=UP, n3=UP), Remedy.COMPLETE),
        (cluster_of("flex", n1=HALF, n2=UP, n3=UP), Remedy.COMPLETE),
        (cluster_of(order="placed@", n1={"state": "started", **HALF}), Remedy.ABORT),
        (cluster_of(order="placed@"), Remedy.ABORT),
        (cluster_of("flex", order="started", n1=FAILED, n2=UP, n3=UP), Remedy.ABORT),
    ],
)
def test_each_failure_has_a_remedy(cluster, remedy):
    """None of them starts a failover service."""
    assert choose(cluster).remedy == remedy


@pytest.mark.parametrize(
    ("cluster", "local"),
    [
        (cluster_of(n1=UP), Local()),
        (cluster_of(n1=HALF), Local()),
        (cluster_of(n1={**HALF_FAILED, "frozen": True}), GONE),
        (cluster_of(n1=HALF_FAILED, frozen=["n1"]), GONE),
        (cluster_of(n1=HALF), GONE._replace(is_stopped=True)),
        (cluster_of(n1=HALF, agent="2.1", restart="0"), GONE),
        (cluster_of(n1={**HALF, "state": "provision failed"}), GONE),
        (cluster_of(n1={**FAILED, "provisioned": None}), GONE),
        (cluster_of(n1={**HALF, "state": "starting"}), GONE),
        (cluster_of(n1=FAILED, n2={"state": "ready"}), GONE),
        (cluster_of(order="stopped", n1=HALF_FAILED), GONE),
        (cluster_of(order="purged", n1=FAILED), GONE),
        (cluster_of(order="placed@", n2={"state": "starting"}), GONE),
        (cluster_of(order="placed@", n2=UP), GONE),
    ],
)
def test_what_serves_and_what_a_person_or_an_agent_sees_to_is_left_alone(cluster, local):
    """An update and an import keep their instances frozen."""
    assert choose(cluster, local) is None


def test_a_service_that_is_not_orchestrated_stays_failed():
    """The status promises no more than that."""
    cluster = cluster_of(n1=FAILED)
    service = replace(cluster.object(PATH), orchestrate="no")
    assert choose_retry(service, cluster, GONE, 0) is None
    assert not is_retried(service, "n1", cluster) and is_retried(cluster.object(PATH), "n1", cluster)


def test_a_service_that_only_warns_is_not_stopped():
    """Its start has failed because a store was away, and its container serves."""
    assert choose(cluster_of(n1=HALF_FAILED), Local()).remedy == Remedy.CLEAR


def test_a_held_node_starts_nothing_and_gives_way_only_to_a_free_node():
    """A broken link can last for hours."""
    assert choose(cluster_of(held=["n1", "n2"], n1=HALF_FAILED)).remedy == Remedy.GIVE_WAY
    assert choose(cluster_of(held=NODES, n1=HALF_FAILED)) is None
    assert choose(cluster_of("flex", held=["n1"], n1=HALF_FAILED)) is None
    assert choose(cluster_of(held=["n1"], n1=FAILED)) is None


def test_the_agents_own_restart_comes_first():
    """An instance is half started after each crash."""
    assert choose(cluster_of(n1=HALF)).pause == PATIENT_SECONDS


def list_starts(topology, start_seconds, seconds):
    """Return (time, node) of each start of a service that never starts. As an agent does, the first idle node is ready for 5 s."""
    states = dict.fromkeys(NODES, "idle")
    since = dict.fromkeys(NODES, 0)
    histories = dict.fromkeys(NODES, History())
    starts = []
    for now in range(seconds):
        before = dict(states)
        candidates = [node for node in NODES if states[node] != "start failed"]
        for node in candidates:
            leads = topology == "flex" or (node == candidates[0] and "starting" not in before.values())
            if states[node] == "starting":
                states[node] = "start failed" if now - since[node] >= start_seconds else "starting"
            elif leads and states[node] == "ready" and now - since[node] >= 5:
                states[node] = "starting"
                starts.append((now, node))
            else:
                states[node] = "ready" if leads else "idle"
        seen = cluster_of(topology, **{node: {"state": state} for node, state in states.items()})
        for node in NODES:
            cluster = replace(seen, local=node)
            histories[node] = histories[node].note_reading(cluster.object(PATH), cluster, now)
            retry = choose(cluster, GONE, histories[node].tries)
            if retry and histories[node].is_due(retry, now):
                histories[node] = histories[node].note_try(retry, now)
                states[node] = "idle"
        since.update({node: now for node in NODES if states[node] != before[node]})
    return starts


@pytest.mark.parametrize("start_seconds", [1, 8, 60])
def test_each_node_gets_its_turn(start_seconds):
    """The first node is preferred, and must not keep the last from trying."""
    nodes = [node for _, node in list_starts("failover", start_seconds, 1200)]
    assert nodes[:3] == list(NODES) and len(nodes) > 12
    assert all(set(nodes[first : first + 5]) == set(NODES) for first in range(len(nodes) - 5))


@pytest.mark.parametrize("topology", ["failover", "flex"])
def test_the_pauses_grow_and_end_below_half_a_minute(topology):
    """Also after a long time, a node tries at most three or four times a minute."""
    starts = list_starts(topology, 1, 1200)
    own = [at for at, node in starts if node == "n1"]
    assert min(later - at for at, later in zip(own[3:], own[4:])) >= 18
    assert max(later[0] - start[0] for start, later in zip(starts, starts[1:])) <= 20 and starts[-1][0] > 1170
    assert topology != "flex" or own[1] - own[0] < own[2] - own[1] < own[3] - own[2]
