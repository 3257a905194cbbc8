"""What an import makes of a site's names, ports and shared networks, and what the status and the audit say of them."""

from dataclasses import replace

import pytest

from osvc_ha.admin.audit.findings import make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.knowledge import from_configs
from osvc_ha.cli.serving import judge_names
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.neighbours import LABEL, list_neighbours
from osvc_ha.cluster.networks import Port, read_table
from osvc_ha.cluster.site_names import describe_names, list_serving_nodes
from osvc_ha.cluster.types import Node, Object
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.translate.meaning import list_changes
from osvc_ha.project.translate.renaming import OVERRIDE
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.sites.compose_project import bind, cluster_with, convert, convert_resolved, project  # noqa: F401

SOCKET = {"type": "bind", "source": "/var/run/docker.sock", "target": "/var/run/docker.sock"}
TRAEFIK = {"image": "traefik:v3.3", "command": ["--providers.docker"], "volumes": [SOCKET]}
CADDY = {"ports": [{"published": "443", "target": 443, "protocol": "tcp"}]}
SHOP = "shop.example.com"
PUBLIC = {"n1": "93.184.216.1", "n2": "93.184.216.2", "n3": "93.184.216.3,2606:2800::3"}
ALL = ("93.184.216.1", "93.184.216.2", "93.184.216.3")
SHARING = """
services:
  web: {image: shop, networks: [edge]}
networks:
  edge: {external: true}
"""


def route(rule, **more):
    return {"labels": {"traefik.http.routers.web.rule": rule, **more}}


def deploy(result, down=()):
    nodes = {node: Node(node, node not in down, labels={"osvc_ha_public_address": label}) for node, label in PUBLIC.items()}
    return replace(cluster_with(result), nodes=nodes)


def audit(cluster, **known):
    return make_report(Forecast(cluster, from_configs(cluster)._replace(**known)))


def test_the_names_come_from_traefiks_rules_and_from_the_option():
    """A name that is turned round, local or of a container that Traefik ignores is none."""
    services = {
        "traefik": TRAEFIK,
        "web": route("(Host(`Shop.example.com`) || Host(`bücher.example.com`, `web.localhost`)) && !Host(`old.example.com`)"),
        "off": route("Host(`off.example.com`)", **{"traefik.enable": "false"}),
    }
    names = convert_resolved(services, name=("*.example.org.",)).network.names
    assert names == ["*.example.org", SHOP, "xn--bcher-kva.example.com"]
    assert convert_resolved(services, name=("no",)).network.names == []


@pytest.mark.parametrize("text", ["https://shop.example.com", "shop", "shop.example.com\nflush", "192.0.2.1", "a" * 70 + ".example.com"])
def test_a_wrong_name_is_refused(text):
    """It would end up in a label and in a zone."""
    with pytest.raises(ConfigError, match="is no public host name"):
        convert_resolved({"caddy": CADDY}, name=(text,))


def test_no_name_leads_to_nodes_that_would_not_answer():
    """The proxy stays on one node, or belongs to another project."""
    with pytest.raises(ConfigError, match="give that name to the project of its proxy"):
        convert_resolved({"web": {}}, name=(SHOP,))
    assert convert_resolved({"traefik": TRAEFIK, "web": route(f"Host(`{SHOP}`)")}, keep=("traefik",)).network.names == []
    with pytest.raises(ConfigError, match="only n1 would answer, because caddy stays there"):
        convert_resolved({"caddy": {**CADDY, "devices": ["/dev/dri:/dev/dri"]}}, name=(SHOP,))


@pytest.mark.parametrize(("published", "is_shared"), [((80, 443), True), ((443,), False)])
def test_a_tls_challenge_needs_port_80_or_keeps_the_names_on_their_node(published, is_shared):
    """It becomes an HTTP challenge. Without that port, the CA would ask a node that has not ordered."""
    acme = "--certificatesresolvers.le.acme"
    entries = ["--entrypoints.web.address=:80", "--entrypoints.websecure.address=:443"]
    traefik = {
        **TRAEFIK,
        "command": ["--providers.docker", *entries, f"{acme}.tlschallenge=true", f"{acme}.storage=/acme/acme.json"],
        "volumes": [SOCKET, bind("acme", "/acme")],
        "ports": [{"published": str(port), "target": port, "protocol": "tcp"} for port in published],
    }
    result = convert_resolved({"traefik": traefik, "web": route(f"Host(`{SHOP}`)")})
    assert result.proxy and result.network.names == [SHOP] * is_shared
    assert ["publish port 80" in change.what for change in list_changes(result)] == [True] * (not is_shared)


def test_without_a_dns_service_the_import_prints_the_records():
    """With one for the domain, it says who writes them."""
    cluster = deploy(None)
    [line] = describe_names([SHOP], cluster)
    assert all(f"{SHOP} 60 A {address}" in line for address in ALL) and f"{SHOP} 60 AAAA 2606:2800::3" in line
    dns = Object("prod/svc/dns", ("n1",), {}, config={"app#dns": {"type": "hadns", "domain": "example.com"}})
    ours, other = describe_names([SHOP, "shop.badexample.com"], replace(cluster, objects={dns.path: dns}))
    assert "prod/svc/dns leads it" in ours and "no DNS service has its domain" in other


@pytest.mark.parametrize(
    ("addresses", "down", "state", "words", "lost"),
    [
        (ALL, (), None, "", None),
        (ALL[:1], (), "degraded", "leads only to n1", "n1"),
        ((*ALL, "2606:2800::3"), (), "degraded", "leads only to n3", "n3"),
        (ALL, ("n2",), "degraded", "leads to n2, which is down", None),
        (("198.51.100.7",), (), "serving", "has only one address", None),
    ],
)
def test_a_project_is_not_called_protected_while_its_name_leads_to_one_node(addresses, down, state, words, lost):
    """Visitors by IPv6 count by themselves. An address that no node is known to have is not checked."""
    cluster = deploy(convert_resolved({"caddy": CADDY, "worker": {}}, name=(SHOP,)), down)
    judged = [(found, words in reason.why) for found, reason in judge_names(cluster, cluster.objects, {SHOP: addresses})]
    assert judged == ([(state, True)] if state else [])
    findings = [finding for finding in audit(cluster, resolved={SHOP: addresses}).findings if SHOP in finding.cause]
    expected = [("stops", ("shop/svc/caddy",), (lost,))] if lost else [("unchecked", (), ())] * (state == "serving")
    assert [finding[:3] for finding in findings] == expected


def test_no_node_gets_a_name_before_the_import_counts():
    """Compose serves on one node until then, and again after a failure."""
    result = convert_resolved({"caddy": CADDY}, name=(SHOP,))
    cluster = deploy(result, down=("n2",))
    caddy = cluster.objects["shop/svc/caddy"]
    held = replace(caddy, config={**caddy.config, "env": {key: value for key, value in caddy.env.items() if key != DIGEST}})
    network = {result.network.path: cluster.objects[result.network.path]}
    for objects, nodes in ((network, ()), ({**network, held.path: held}, ()), (cluster.objects, ("n1", "n3"))):
        assert list_serving_nodes(result.network.path, replace(cluster, objects=objects)) == nodes


def test_a_published_port_is_forwarded_and_no_other_project_gets_it():
    """Its listener is only for loopback, and the audit does not take it for a port that was published there."""
    result = convert_resolved({"caddy": CADDY})
    assert result.network.members["caddy"].ports == (Port("tcp", 443, 443),)
    assert result.configs["shop/svc/caddy"]["env"]["osvc.l4.port443.bind"] == "127.0.0.1"
    assert not [finding for finding in audit(deploy(result)).findings if "loopback" in finding.cause]
    with pytest.raises(UnsafePlan, match="forwards the TCP port 443"):
        refuse_deploy(result._replace(network=result.network._replace(path="other/svc/network")), cluster_with(result))


def test_the_audit_names_the_option_that_ends_the_delay_of_a_folder():
    """No change of the Compose file does that."""
    result = convert_resolved({"web": {"volumes": [bind("data")]}}, replicate=("snapshots",))
    [finding] = (finding for finding in audit(deploy(result)).findings if "last seconds" in finding.cause)
    assert "osvc-ha import compose --replicate mirror --yes  # in the directory of shop" in str(finding)


def test_a_program_of_the_old_host_is_named_until_every_node_has_it():
    """`--movable` says that."""
    services = {"web": {"extra_hosts": ["host.docker.internal=host-gateway"]}}
    result = convert_resolved(services)
    assert "calls programs of n1" in next(result.places())
    [finding] = (finding for finding in audit(deploy(result)).findings if "host-gateway" in finding.cause)
    assert finding[:3] == ("stops", ("shop/svc/web",), ("n1",))
    assert convert_resolved(services, movable=("web",)).network.members["web"].host == ""


def test_the_guests_of_living_nodes_are_neighbours_and_the_audit_names_them(project):  # noqa: F811
    """The project's own old containers are none, and a word that cannot be read harms no other."""
    result = convert(SHARING)
    words = "edge,wiki,172.18.0.2,wiki,web edge,shop,172.18.0.3,old other,wiki,172.19.0.2,far edge,wiki,172.18.0.4,a;flush"
    cluster = deploy(result)
    for is_alive, names in ((True, [("wiki",)]), (False, [])):
        labelled = replace(cluster, nodes={**cluster.nodes, "n2": Node("n2", is_alive, labels={LABEL: words})})
        table = read_table(labelled.object(result.network.path))
        assert [one.names for one in list_neighbours(result.network.path, table, labelled)] == names
        assert any("with wiki on n2" in finding.cause for finding in audit(labelled).findings) == is_alive


def test_a_restored_copy_shares_no_network(project):  # noqa: F811
    """Its workers would write to the original's neighbours."""
    assert convert(SHARING).network.table.external == ("edge",)
    table = convert(SHARING, files=("compose.yml", f"../{OVERRIDE}")).network.table
    assert table.external == () and "edge" not in table.networks
