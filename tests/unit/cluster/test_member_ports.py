"""Which ports of a service are closed without a label."""

from pathlib import Path

import pytest

from osvc_ha.agents import closing
from osvc_ha.agents.om import sections_in
from osvc_ha.cluster import member_ports
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Completed, Host
from osvc_ha.planner.registry import SYSTEMS, load_system

TEMPLATES = Path(__file__).parents[3] / "service_templates"
PATH = "prod/svc/db"
ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2"}


@pytest.fixture(autouse=True)
def _be_n1(monkeypatch):
    monkeypatch.setattr(closing, "local_name", lambda: "n1")


def restrict(template, agent="3", host=None, **env):
    text = (TEMPLATES / agent / f"{template}.conf").read_text()
    config = {name: dict(keys) for name, keys in sections_in(text, template).items()}
    config["env"].update(env)
    nodes = {name: Node(name, True, labels={"osvc_ha_address": address}) for name, address in ADDRESSES.items()}
    cluster = Cluster("id", "lab", "n1", nodes, {PATH: Object(PATH, tuple(nodes), {}, config=config)})
    return closing.read_restrictions(cluster, host or Host())


def test_the_table_has_each_port_of_a_server_with_the_systems_own_default():
    """A port that the table lacks would stay open."""
    for name in SYSTEMS:
        system = load_system(name)
        defaults = {keyword.name: keyword.default for keyword in system.keywords}
        table = member_ports.KEYWORDS.get(name, {})
        assert {port.keyword for port in system.requires.ports} <= table.keys()
        assert all(defaults[keyword] == str(port) for keyword, port in table.items()), name


@pytest.mark.parametrize("agent", ["2.1", "3"])
@pytest.mark.parametrize(
    ("template", "env", "ports"),
    [
        ("redis", {}, [16379, 26379]),
        ("mongodb", {}, [27017]),
        ("etcd", {}, [2379, 2380]),
        ("postgres-patroni", {}, [5432, 8008]),
        ("postgres-drbd", {"render": "true"}, [5432, 7789]),
        ("folder-drbd", {"minor": "100"}, [7100]),
        ("l4-ingress", {}, [1216]),
        ("postgres-pooler", {}, [6432]),
        ("postgres-pooler", {"port": "6433"}, [6433]),
        ("postgres-pooler", {"osvc.nodes_only.listeners": ""}, []),
        ("redis", {"osvc.nodes_only": "9000 26379"}, [9000, 16379, 26379]),
        ("redis", {"osvc.nodes_only": "none"}, []),
    ],
)
def test_a_template_closes_its_members_to_all_but_the_nodes(agent, template, env, ports):
    """A label adds ports, and only `none` opens any. A pooler from an earlier template stays open."""
    found, mistakes = restrict(template, agent, **env)
    assert (sorted(port for one in found for port in one.ports), mistakes) == (ports, {})
    assert all(one.sources == sorted(ADDRESSES.values()) and not one.only_at for one in found)


def test_a_listener_with_a_members_port_keeps_its_own_address():
    """The member is still closed at the node's address."""
    (found,), _ = restrict("redis", **{"osvc.l4.port": "16379", "osvc.l4.bind": "192.0.2.9"})
    assert (found.ports, found.only_at) == ([16379, 26379], sorted(ADDRESSES.values()))


def test_a_port_that_only_the_agent_can_evaluate_is_named():
    """The service then keeps the rules of its start."""
    assert "cannot follow port={rid}" in restrict("redis", port="{rid}")[1][PATH]


def test_the_peers_of_a_foreign_res_file_are_admitted():
    """DRBD often has a network of its own."""

    class Dumping(Host):
        def run(self, argv, *more):
            return Completed(0, "on n1 {\n address ipv4 10.9.0.1:7800;\n}\non n2 {\n address ipv6 [fd00::2]:7800;\n}", "")

    (found,), _ = restrict("volume-drbd", host=Dumping())
    assert (found.ports, set(found.sources) - set(ADDRESSES.values())) == ([7800], {"10.9.0.1", "fd00::2"})
