"""What `osvc-ha create` would make. tests/agents/test_application.py runs it."""

from itertools import permutations

import pytest

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.creation import KINDS, assign_ports, list_creations
from osvc_ha.cluster.closed_listeners import map_admitted
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError


@pytest.fixture
def objects():
    """The services of the cluster."""
    return {}


@pytest.fixture
def create(pytestconfig, objects):
    """Makes services in one cluster, and returns the values of the new ones."""
    folder = pytestconfig.rootpath / "service_templates/3"
    templates = {kind.template: template_of(f"{folder}/{kind.template}.conf", Host()) for kind in KINDS.values()}

    def make(kind, path, open_ports=(), nodes_of_cluster=("n1", "n2"), agent="3", **values):
        cluster = Cluster("lab", "id", "n1", {name: Node(name, True) for name in nodes_of_cluster}, dict(objects), agent=agent)
        planned = assign_ports(list_creations(kind, path, values, cluster, templates), cluster, templates, set(open_ports))
        new = [creation for creation in planned if not creation.exists]
        objects.update({creation.path: creation.planned(templates[creation.kind.template], cluster.nodes) for creation in new})
        return {creation.path: creation.values for creation in new}

    return make


def test_what_is_needed_is_made_once_and_ports_never_clash(create):
    """Another namespace gets its own etcd. A port of any program counts as taken."""
    assert list(create("postgres", "prod/svc/pg").items()) == [("prod/svc/ingress", {}), ("prod/svc/etcd", {}), ("prod/svc/pg", {})]
    assert create("postgres", "prod/svc/pg") == {}
    assert create("postgres", "test/svc/pg", [5433]) == {
        "test/svc/etcd": {"port": "2381", "peer_port": "2382"},
        "test/svc/pg": {"osvc.l4.port": "15433", "port": "5434", "rest_port": "8009", "etcd_port": "2381"},
    }
    assert create("postgres", "test/svc/more")["test/svc/more"]["etcd_port"] == "2381"


def test_ten_projects_with_an_image_share_one_etcd(create):
    """It has logins. A namespace that has an etcd keeps it, and a repeated command makes nothing."""
    made = {path: values for number in range(10) for path, values in create("postgres", f"p{number}/svc/db", image="postgres:17").items()}
    assert {path: values for path, values in made.items() if path.endswith("/etcd")} == {"osvc-ha/svc/etcd": {}}
    assert {made[f"p{number}/svc/db"]["etcd_root"] for number in range(10)} == {"/var/lib/osvc_ha/etcd/osvc-ha.etcd/root.password"}
    assert create("postgres", "p3/svc/db") == {}
    create("postgres", "old/svc/pg")
    assert "etcd" not in create("postgres", "old/svc/db", image="postgres:17")["old/svc/db"]


def test_a_store_logs_in_to_its_etcd_unless_that_has_no_logins(create):
    """An etcd from before has none, and that cannot be changed."""
    create("etcd", "old/svc/etcd", logins="false")
    old = create("postgres", "old/svc/pg")["old/svc/pg"]
    assert (old["etcd_cert"], old["etcd_root"]) == ("/var/lib/osvc_ha/etcd/old.etcd/member.pem", "")
    create("etcd", "new/svc/etcd")
    assert "etcd_root" not in create("postgres", "new/svc/pg")["new/svc/pg"]
    assert create("postgres", "far/svc/pg", etcd="new/svc/etcd")["far/svc/pg"]["etcd_root"].endswith("/new.etcd/root.password")
    assert create("postgres", "own/svc/pg", etcd_hosts="10.0.0.9:2379")["own/svc/pg"]["etcd_root"] == ""


def test_traefik_gets_the_ports_that_browsers_expect_or_none(create):
    """No other port is chosen for it."""
    with pytest.raises(ConfigError, match="port=443: a node or a service uses that port"):
        create("traefik", "prod/svc/http", [443], domain="example.com")
    assert create("traefik", "prod/svc/http", [80], domain="example.com", http_port="0")["prod/svc/http"].keys() == {"domain", "http_port"}


def test_a_second_ingress_needs_its_own_addresses_or_nodes(create):
    """On a shared address it would get no port."""
    create("ingress", "prod/svc/outer", bind="10.0.0.2,10.0.0.3", nodes="n1")
    for values in (*({"bind": one} for one in ("10.0.0.3", "ipv4@10.0.0.3", "0.0.0.0", "::")), {"nodes": "n1 n2"}):
        with pytest.raises(ConfigError, match="on n1, which overlaps"):
            create("ingress", "prod/svc/inner", **values)
    assert create("ingress", "prod/svc/inner", bind="10.0.0.1", nodes="n1")["prod/svc/inner"]["relay_port"] == "1217"
    assert list(create("ingress", "prod/svc/far", nodes="n2")) == ["prod/svc/far"]


def test_an_ingress_may_have_its_own_address_on_one_node(create, objects):
    """On the other node it still has every address."""
    create("ingress", "prod/svc/outer")
    objects["prod/svc/outer"].config["env"]["bind@n1"] = "10.0.0.2"
    with pytest.raises(ConfigError, match=r"has bind=\* on n2"):
        create("ingress", "prod/svc/inner", bind="10.0.0.1")
    assert list(create("ingress", "prod/svc/inner", bind="10.0.0.1", nodes="n1")) == ["prod/svc/inner"]


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_applications_spread_over_the_nodes_and_so_do_those_of_a_lost_node(create, objects, agent):
    """Six applications on three nodes have all six orders. An order that the user gives stays."""
    paths = [f"prod/svc/web{number}" for number in range(6)]
    for path in paths:
        create("app", path, nodes_of_cluster=("n1", "n2", "n3"), agent=agent, image="web:1")
    assert sorted(objects[path].scope for path in paths) == sorted(permutations(("n1", "n2", "n3")))
    assert create("app", "prod/svc/own", image="web:1", nodes="n2")["prod/svc/own"]["nodes"] == "n2"


def test_each_application_gets_a_free_port_and_a_free_node_port(create):
    """The template alone would derive 130000 from port 30000."""

    def list_ports(path, *open_ports, **values):
        made = create("app", path, open_ports, image="web:1", **values)[path]
        return made.get("port", "8080"), made["node_port"]

    assert list_ports("prod/svc/a") == ("8080", "18080")
    assert list_ports("prod/svc/b", 18081) == ("8081", "18082")
    assert list_ports("prod/svc/c", port="30000") == ("30000", "18081")


@pytest.mark.parametrize(
    ("kind", "path", "values", "said"),
    [
        ("redis", "prod/svc/My_cache", {}, "is no name for a service"),
        ("mongodb", "prod/svc/redis", {}, "that name is taken"),
        ("postgres", "prod/svc/etcd", {}, "that name is taken"),
        ("redis", "prod/svc/cache", {"prot": "1"}, "has no such value"),
        ("redis", "prod/svc/cache", {"port": "6379"}, "is no free port"),
        ("redis", "prod/svc/redis", {"grace": "5"}, "exists with another value"),
        ("app", "prod/svc/shop", {}, "--env image: is missing"),
        ("app", "prod/svc/shop", {"image": "web:1", "engine": "none"}, "write docker or podman"),
        ("app", "prod/svc/shop", {"image": "web:1", "osvc.bind.db": "prod/svc/pg"}, "prod/svc/pg does not exist"),
        ("app", "prod/svc/shop", {"image": "web:1", "osvc.bind.db": "redis", "osvc.bind.db.databse": "1"}, "databse"),
        ("ingress", "prod/svc/inner", {}, "has every listener already"),
        ("ingress", "prod/svc/inner", {"bind": "10.0.0.1"}, r"prod/svc/ingress has bind=\* on n1"),
    ],
)
def test_a_mistake_is_refused_before_anything_is_made(create, kind, path, values, said):
    """Both agents would accept most of these."""
    create("redis", "prod/svc/redis")
    with pytest.raises(ConfigError, match=said):
        create(kind, path, **values)


def test_a_new_store_is_closed_at_the_port_that_it_gets(create, objects):
    """The second Redis has the next free port, and admits a network. A wrong network is refused before anything is made."""
    create("redis", "prod/svc/redis")
    create("redis", "prod/svc/cache", **{"osvc.nodes_only.allow": "10.8.0.0/16"})
    cluster = Cluster("lab", "id", "n1", {name: Node(name, True) for name in ("n1", "n2")}, objects)
    assert map_admitted(cluster) == {6379: [], 6380: ["10.8.0.0/16"]}
    with pytest.raises(ConfigError, match="osvc.nodes_only.allow: 10.8.0.1/16 .*write 10.8.0.0/16"):
        create("redis", "prod/svc/third", **{"osvc.nodes_only.allow": "10.8.0.1/16"})
