"""An import and the doctor on nodes with public addresses. The interfaces are real, in a network of this test, and no packet is sent."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.admin.doctor.checks.cluster import check_network
from osvc_ha.admin.doctor.facts import AgentFacts, Facts
from osvc_ha.admin.doctor.network import judge_exposure
from osvc_ha.cli.importing import _advise
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.machine.routes import run_ip
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.plugins.findings import Verdict
from osvc_ha.project.apply import importing, restoring
from tests.support.nodes import namespaces
from tests.support.sites.compose_project import convert_resolved, project  # noqa: F401

pytestmark = pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())
# The ranges for documentation do not count as global.
PUBLIC = {"n1": "93.184.216.1", "n2": "93.184.216.2", "n3": "2a00:1::3"}
INIT = "osvc-ha init root@n1 root@n2 root@n3"
UPLINK = (
    f"address add {PUBLIC['n1']}/32 dev bridge0",
    "address add 2a00:1::1/64 dev bridge0 nodad",
    "route add default dev bridge0",
)


@pytest.fixture
def on_node():
    """Calls a function on n1, whose uplink leads nowhere."""
    machines = namespaces.Machines(0)
    try:
        with ThreadPoolExecutor(1, initializer=machines.join_network) as inside:
            inside.submit(run_ip, Host(), *UPLINK).result()
            yield lambda function, *arguments: inside.submit(function, *arguments).result()
    finally:
        machines.close()


def make_cluster(addresses=PUBLIC, agent="3"):
    """n2 has a label, and the others' names have been resolved."""
    nodes = {name: Node(name, True, labels={"osvc_ha_address": at} if name == "n2" else {}) for name, at in addresses.items()}
    return Cluster("id", "lab", "n1", nodes, {}, agent=agent, quorum_enabled=True, resolved=addresses)


def make_orders(cluster):
    return SimpleNamespace(read=lambda: cluster, host=Host())


def ask_doctor(cluster):
    agent = AgentFacts(cluster.agent, "n1", tuple(cluster.nodes), {})
    return check_network(Facts(agent, exposure=judge_exposure(cluster, Host())))


def is_accepted(cluster):
    importing.refuse_exposure("shop", cluster, Host())
    return ask_doctor(cluster).verdict is Verdict.OK


def test_the_import_its_preview_a_restore_and_the_doctor_name_the_nodes_and_the_remedy(on_node):
    """The cluster has no service yet."""
    cluster = make_cluster()
    result = convert_resolved({"web": {}})
    said = f"from n1 to n2 ({PUBLIC['n2']}, by bridge0) and n3 ({PUBLIC['n3']}, by bridge0) crosses a public network unencrypted"
    with pytest.raises(UnsafePlan) as refused:
        on_node(importing.refuse_import, SimpleNamespace(result=result, current=None, orders=make_orders(cluster)))
    assert said in str(refused.value) and str(refused.value).endswith(f"run: {INIT}")
    *_, warning, last = on_node(_advise, result, cluster, Host())
    assert warning == f"! {refused.value}" and "--yes refuses" in last
    with pytest.raises(UnsafePlan, match=INIT):
        on_node(restoring.choose_backup, SimpleNamespace(project="shop", name="shop"), make_orders(cluster))
    finding = on_node(ask_doctor, cluster)
    assert (finding.verdict, finding.fix) == (Verdict.WARN, INIT) and said in finding.found


def test_a_project_that_runs_already_is_still_updated(on_node):
    """A copy under another name is a new project."""
    web = Object("shop/svc/web", ("n1",), {}, config={"env": {PROJECT: "shop"}})
    cluster = replace(make_cluster(), objects={web.path: web})
    on_node(importing.refuse_exposure, "shop", cluster, Host())
    with pytest.raises(UnsafePlan, match="passwords of copy"):
        on_node(restoring.choose_backup, SimpleNamespace(project="shop", name="copy"), make_orders(cluster))


def test_on_agent_2_the_remedy_is_a_vpn_and_the_label(on_node):
    """`init` does not work there."""
    cluster = make_cluster(agent="2.1")
    with pytest.raises(UnsafePlan, match="run: om node set --kw labels.osvc_ha_address=ADDRESS .* VPN") as refused:
        on_node(importing.refuse_exposure, "shop", cluster, Host())
    assert str(refused.value).endswith(on_node(ask_doctor, cluster).fix)


def test_a_mesh_by_policy_routing_is_accepted_also_while_it_is_down(on_node):
    """A node that the mesh leaves out is still named."""
    cluster = make_cluster()
    two = make_cluster({name: PUBLIC[name] for name in ("n1", "n2")})
    tunnel = ("tuntap add osvc-ha mode tun", "link set osvc-ha up", "route add default dev osvc-ha table 7")
    rules = (f"rule add priority 10 to {PUBLIC['n2']} lookup 7", f"rule add priority 11 to {PUBLIC['n2']} unreachable")
    on_node(run_ip, Host(), *tunnel, *rules)
    assert on_node(is_accepted, two)
    assert on_node(ask_doctor, cluster).found.startswith("the traffic from n1 to n3 ")
    on_node(run_ip, Host(), "link delete osvc-ha")
    assert on_node(is_accepted, two)


@pytest.mark.parametrize("others", [{}, {"n2": "10.0.0.2", "n3": "fd00::3"}, {"n2": "100.64.0.2"}, {"n2": "localhost"}], ids=str)
def test_one_node_and_private_addresses_are_accepted(on_node, others):
    """Tailscale's range is one of them. A label may be a host name."""
    assert on_node(is_accepted, make_cluster({"n1": PUBLIC["n1"], **others}))
