"""Which applications a node stops without its daemon, and how long the other nodes wait before they start them."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.fencing import STOP_WITHOUT_AGENT, Duty, find_duty, find_wrong_label, is_fenced, lacks_fencing
from osvc_ha.cluster.timers import find_earliest_takeover
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
CONFIG = {"container#1": {}, "app#1": {"type": "haapplication"}, "env": {STOP_WITHOUT_AGENT: "true"}}
SHOP = Object("prod/svc/shop", NODES, {node: Instance(node, "up" if node == "n1" else "down") for node in NODES}, "failover", "ha", CONFIG)
QUICK = {"hb#1": {"timeout": "5s", "interval": "1s"}, "node": {"ready_period": "3s"}}


def cluster_of(service, frozen=()):
    return Cluster("id", "lab", "n1", {node: Node(node, True, node in frozen) for node in NODES}, {service.path: service})


@pytest.mark.parametrize(
    "changes",
    [
        {"topology": "flex"},
        {"orchestrate": "no"},
        {"scope": ("n1",)},
        {"instances": {node: replace(instance, frozen=True) for node, instance in SHOP.instances.items()}},
        {"config": {**CONFIG, "env": {}}},
        {"config": {**CONFIG, "env": {STOP_WITHOUT_AGENT: "false"}}},
        {"config": {**CONFIG, "disk#0": {"type": "hadrbd"}}},
        {"config": {**CONFIG, "fs#0": {"blocking_pre_start": "/bin/osvc-ha resource drbd start"}}},
    ],
)
def test_an_application_that_no_other_node_would_start_goes_on(changes):
    """So does one of an earlier release, which has no label."""
    service = replace(SHOP, **changes)
    assert is_fenced(SHOP, cluster_of(SHOP)) and not is_fenced(service, cluster_of(service))


def test_a_daemon_that_ends_does_not_take_the_duty_with_it():
    """Agent 3 goes on answering for a moment, without its own instances. The freeze of the others still counts."""
    duty = find_duty(cluster_of(SHOP), Duty())
    ending = replace(SHOP, instances={node: one for node, one in SHOP.instances.items() if node != "n1"}, config={})
    assert duty.paths == [SHOP.path] and find_duty(cluster_of(ending), duty) == duty
    assert find_duty(cluster_of(SHOP, ("n2", "n3")), duty).paths == []


def test_one_node_that_is_not_frozen_is_enough():
    """All nodes are frozen during an upgrade of the agent."""
    assert is_fenced(SHOP, cluster_of(SHOP, ("n1", "n2"))) and not is_fenced(SHOP, cluster_of(SHOP, ("n2", "n3")))


@pytest.mark.parametrize(
    ("env", "offered", "warned"),
    [({}, True, False), ({STOP_WITHOUT_AGENT: "false"}, False, False), ({STOP_WITHOUT_AGENT: "ture"}, False, True)],
)
def test_the_doctor_offers_the_label_only_where_nobody_has_chosen(env, offered, warned):
    """A misspelt value is a warning in the status."""
    service = replace(SHOP, config={**CONFIG, "env": env})
    assert (lacks_fencing(service), bool(find_wrong_label(service))) == (offered, warned)


@pytest.mark.parametrize(
    ("config", "announced", "seconds"),
    [
        ({}, False, 15),
        (QUICK, False, 7),
        (QUICK, True, 63),
        ({**QUICK, "hb#2": {}}, False, 13),
        ({**QUICK, "node": {"ready_period": "9s", "ready_period@n2": "1s"}}, False, 5),
        ({**QUICK, "node": {"ready_period": "0s"}}, False, 4),
        ({**QUICK, "node": {"ready_period": "soon"}}, False, 9),
    ],
)
def test_the_earliest_takeover_counts_from_the_last_beat(config, announced, seconds):
    """A node is lost when its last heartbeat is; the quickest peer decides."""
    assert find_earliest_takeover(config, "n1", announced) == seconds
