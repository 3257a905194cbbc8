"""The agent's settings that an install makes, and what an import demands of them."""

import pytest

from osvc_ha.admin.install.settings import Configs, list_notes, plan_settings
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.apply.importing import refuse_without_quorum

ARBITRATOR = {"arbitrator#1": {"uri": "elsewhere:22"}}


def cluster_of(nodes, down=""):
    return Cluster("id", "lab", "n1", {name: Node(name, name not in down) for name in nodes.split()}, {}, "3")


def configs_of(agent="3", nodes="n1 n2 n3", down="", own=None, quorum=None, shared=None):
    config = {"cluster": {"nodes": nodes, **({"quorum": quorum} if quorum else {})}, "hb#1": {"type": "unicast"}, **(shared or {})}
    return Configs(agent, "n1", config, {"node": own or {}}, cluster_of(nodes, down))


def plan(configs, gone=False):
    return {f"{step.do} {step.on}": step.arg("value") for step in plan_settings(configs, gone)}


def test_the_defaults_of_the_agents_are_replaced():
    """Only this node has the guard for certain, so only its own config may disable the split action."""
    assert plan(configs_of(own={"split_action": "crash"})) == {
        "set-node node.split_action": "disabled",
        "set-cluster node.split_action": "reboot",
        "set-cluster node.ready_period": "7s",
        "set-cluster cluster.quorum": "true",
    }
    shared = {"node": {"split_action": "reboot", "ready_period": "7s"}}
    assert plan(configs_of(own={"split_action": "disabled"}, quorum="true", shared=shared)) == {}


@pytest.mark.parametrize(("agent", "shared"), [("2.1", {}), ("3", ARBITRATOR)])
def test_an_agent_that_has_to_act_itself_reboots(agent, shared):
    """Agent 2.1 cannot stand by, and the guard cannot ask arbitrators."""
    assert plan(configs_of(agent, shared=shared))["set-node node.split_action"] == "reboot"


@pytest.mark.parametrize(
    ("given", "is_set", "is_noted"),
    [
        ({"down": "n3"}, True, False),
        ({"nodes": "n1 n2", "shared": ARBITRATOR}, True, False),
        ({"nodes": "n1 n2"}, False, False),
        ({"nodes": "n1"}, False, False),
        ({"quorum": "false"}, False, False),
        ({"down": "n2 n3"}, False, True),
    ],
)
def test_quorum_is_turned_on_only_where_it_stops_nothing(given, is_set, is_noted):
    """A person's choice stays."""
    configs = configs_of(**given)
    assert ("set-cluster cluster.quorum" in plan(configs), bool(list_notes(configs))) == (is_set, is_noted)


@pytest.mark.parametrize(("ready", "steps"), [("2s", {"set-node node.ready_period": "3s"}), ("3s", {}), ("1m", {})])
def test_a_ready_period_is_only_raised(ready, steps):
    """A longer one is safe too."""
    planned = plan(configs_of(own={"ready_period": ready}, shared={"hb#1": {"interval": "1s"}}))
    assert {step: value for step, value in planned.items() if "ready" in step} == steps


def test_an_uninstall_leaves_a_reboot():
    """Nothing else would end the services of a node that is cut off."""
    assert plan(configs_of(own={"split_action": "disabled"}), gone=True) == {"set-node node.split_action": "reboot"}
    assert plan(configs_of(own={"split_action": "reboot"}), gone=True) == {}


@pytest.mark.parametrize(("nodes", "remedy"), [("n1 n2 n3", "; run: om cluster .*quorum=true .*=reboot"), ("n1 n2", "add a third node")])
def test_no_project_is_imported_without_quorum(nodes, remedy):
    """One node cannot split."""
    refuse_without_quorum("shop", cluster_of("n1"))
    with pytest.raises(UnsafePlan, match=remedy):
        refuse_without_quorum("shop", cluster_of(nodes))
