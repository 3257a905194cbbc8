"""The labels for ports and for containers that may end, and a container's own name."""

import shlex

import pytest

from osvc_ha.admin.doctor.checks.services import check_node_ports
from osvc_ha.admin.doctor.facts import AgentFacts, Facts
from osvc_ha.admin.doctor.node_ports import read_node_ports
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.planner.types import Verb
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.state import Actual, Network, rendering

SHOP = "prod/svc/shop"
LISTENER = {"osvc.l4.enable": "true", "osvc.l4.port": "8080", "osvc.l4.target_port": "18080"}
NETWORK = Network("10.213.1", "br0", attached=True)


def make_cluster(env, run_args="-p 18080:80"):
    config = {"env": {**LISTENER, **env}, "container#1": {"run_args": run_args, "optional": "true"}}
    nodes = {"n1": Node("n1", True, labels={"osvc_ha_address": "192.0.2.1"})}
    return Cluster("", "", "n1", nodes, {SHOP: Object(SHOP, ("n1",), {}, config=config)})


def make_desired(cluster, verb=Verb.PROVISION, engine="docker"):
    return SYSTEM.desired(SYSTEM.parse({"path": SHOP, "engine": engine}), cluster, verb)


def ask_doctor(cluster, agent="3"):
    return check_node_ports(Facts(AgentFacts(agent, "n1", (), {}), node_ports=read_node_ports(cluster, Host())))


@pytest.mark.parametrize(
    ("env", "said"),
    [
        ({"osvc.nodes_only": "true"}, "has true; write TCP ports"),
        ({"osvc.nodes_only": "18080 70000"}, "has 70000"),
        ({"osvc.nodes_only": "8080"}, "the clients' port"),
        ({"osvc.nodes_only": "18080", "osvc.nodes_only.allow": "10.0.0.1/8"}, "write 10.0.0.0/8"),
    ],
)
def test_a_wrong_label_never_opens_a_port(env, said):
    """A node without rules refuses the start, and one with rules keeps them."""
    desired = make_desired(make_cluster(env))
    refusal = SYSTEM.plan(Actual(network=NETWORK), desired)[-1]
    assert refusal.do == "resolve" and said in refusal.why and said in ask_doctor(make_cluster(env)).found
    assert [step.do for step in SYSTEM.plan(Actual(files={"closed.json": ""}, network=NETWORK), desired)] == ["write"]


def test_more_sources_can_be_allowed():
    """A node behind NAT needs that."""
    cluster = make_cluster({"osvc.nodes_only": "18080", "osvc.nodes_only.allow": "10.0.0.0/8, fd00::1"})
    assert make_desired(cluster).restriction.sources == ["10.0.0.0/8", "192.0.2.1", "fd00::1"]


@pytest.mark.parametrize(("agent", "option"), [("2.1", "--kw"), ("3", "--set")])
def test_the_doctor_gives_a_plain_container_the_label_and_a_trigger(agent, option):
    """Port 53 is no listener's target, so it is published on purpose."""
    trigger = f"container#1.pre_start=/usr/share/osvc-ha/bin/osvc-ha close-ports {SHOP}"
    fix = ask_doctor(make_cluster({}, "-p 18080:80 -p 53:53"), agent).fix
    assert shlex.split(fix)[-4:] == [option, "env.osvc.nodes_only=18080", option, trigger]


@pytest.mark.parametrize("env", [{"osvc.nodes_only": "none"}, {"osvc.l4.port": "18080"}])
def test_the_doctor_leaves_a_port_that_clients_need(env):
    """It is open on purpose, or is the listener's own."""
    assert not ask_doctor(make_cluster(env)).fix


def test_the_doctor_names_the_package_of_a_missing_iptables(monkeypatch, tmp_path):
    """Podman does not bring it along."""
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "apt-get install iptables" in ask_doctor(make_cluster({"osvc.nodes_only": "18080"})).found


def test_an_application_that_an_earlier_version_has_started_stays_up():
    """Its hosts file and its new label wait for the next start of its container."""
    actual = Actual(files={"started": "", "env": "", "hosts": "127.0.0.1 localhost shop\n::1 localhost\n"}, network=NETWORK)
    cluster = make_cluster({"osvc.nodes_only": "18080"})
    assert SYSTEM.plan(actual, make_desired(cluster, Verb.START)) == ()
    assert [step.do for step in SYSTEM.plan(actual, make_desired(cluster))] == ["write", "close"]


@pytest.mark.parametrize(
    ("engine", "dns", "run_args", "lines"),
    [
        ("docker", True, "", []),
        ("podman", True, "--network-alias={name}", []),
        ("podman", True, "", ["0.0.0.0 shop"]),
        ("podman", False, "--network-alias={name}", ["0.0.0.0 shop"]),
    ],
)
def test_the_own_name_is_left_to_an_engine_that_knows_it(engine, dns, run_args, lines):
    """It is never a loopback address."""
    files = rendering.files(Actual(network=NETWORK._replace(dns=dns)), make_desired(make_cluster({}, run_args), engine=engine))
    assert [line for line in files["hosts"].splitlines() if "shop" in line] == lines


@pytest.mark.parametrize(("index", "value", "said"), [("1", "often", "write a number"), ("2", "3", "needs a container#2")])
def test_a_wrong_number_of_restarts_is_a_warning(index, value, said):
    """The container is then not watched."""
    desired = make_desired(make_cluster({f"osvc.on_failure.{index}": value}))
    assert not desired.retried and said in SYSTEM.reporting.notes(Actual(), desired)[0]
