"""When a drill or a rolling restart does not begin."""

import pytest

from osvc_ha.admin.drill.faults import Order, refuse_harmful
from osvc_ha.admin.drill.loads import make_page_load
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.rolling import order_nodes
from osvc_ha.plugins.target import Target

PATH, NODES = "prod/svc/a", ("n1", "n2", "n3")


def target_of(topology, kind, *up, quorum=False):
    instances = {node: Instance(node, "up" if node in up else "down", state="idle") for node in NODES}
    service = Object(PATH, NODES, instances, topology, "ha", {"app#1": {"type": kind}})
    cluster = Cluster("id", "lab", "n3", {node: Node(node, True) for node in NODES}, {PATH: service}, quorum_enabled=quorum)
    return Target(PATH, None, None, lambda: cluster, False, None, None, None)


def test_etcd_is_not_restarted_while_a_member_is_down():
    """It would lose its majority. A web service may well run on two nodes of three."""
    assert order_nodes(target_of("flex", "simple", "n1", "n2")) == ["n2", "n1"]
    with pytest.raises(HaError, match="n3 is down"):
        order_nodes(target_of("flex", "haetcd", "n1", "n2"))


@pytest.mark.parametrize(("kind", "peers"), [("daemon", NODES[1:]), ("partition", NODES[1:]), ("partition", ["n2"])])
def test_no_fault_lets_a_failover_service_run_twice(kind, peers):
    """The guard prevents that, but it needs quorum, and a node of another version may have none."""
    order = Order(kind, "n1", peers, 60)
    guarded = target_of("failover", "simple", "n1", quorum=True)
    refuse_harmful(guarded, order)
    guarded.read().nodes["n2"] = Node("n2", True, labels={"osvc_ha": "0.2.1+g54c18ec"})
    for target in (guarded, target_of("failover", "simple", "n1")):
        with pytest.raises(HaError, match="a second time"):
            refuse_harmful(target, order)


def test_a_cut_link_is_refused_for_a_service_at_its_other_end_too():
    """The victim would take that node for dead."""
    target = target_of("flex", "simple", "n1", "n2")
    target.read().objects["prod/svc/b"] = target_of("failover", "simple", "n2").read().object(PATH)
    with pytest.raises(HaError, match="prod/svc/b runs on n2"):
        refuse_harmful(target, Order("partition", "n1", ("n2",), 60))


def test_a_password_in_a_url_is_refused_and_not_shown():
    """Progress, errors and the page would all have it."""
    with pytest.raises(HaError, match="netrc") as refused:
        make_page_load("https://me:hunter2@shop.example.com/")
    assert "hunter2" not in str(refused.value)
