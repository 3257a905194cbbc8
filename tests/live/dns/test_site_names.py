"""The names of an imported project, on real Knot and BIND: taken over, kept right without their writer's node, and handed back."""

import dns.query
import dns.tsig
import dns.update
import pytest

from osvc_ha.host import Host
from osvc_ha.planner.types import Verb
from osvc_ha.systems.dns import SYSTEM
from osvc_ha.systems.dns.client.rfc2136_link import read_key
from osvc_ha.systems.dns.names import hand_back_name
from osvc_ha.systems.dns.node import Deputy
from tests.support.dns.dns_cluster import DNS, PUBLIC, Stage
from tests.support.dns.dns_servers import ZONE
from tests.support.dns.dns_stage import provider, server, sort

__all__ = ["server", "sort"]
SHOP = f"shop.{ZONE}"
ALL = sorted(PUBLIC.values())


def write_by_hand(server, *records):
    key = read_key(server.key_file(), Host())
    message = dns.update.UpdateMessage(ZONE, keyring=dns.tsig.Key(key.name, key.secret, key.algorithm))
    for name, type_, value in records:
        message.add(f"{name}.", 3600, type_, value)
    assert dns.query.tcp(message, server.address, 5, server.port).rcode() == 0


def list_risks(stage):
    config = stage.resource(stage.writer).config()
    cluster = stage.cluster(stage.writer)
    return SYSTEM.reporting.risks(SYSTEM.observe(config, cluster, Host()), SYSTEM.desired(config, cluster, Verb.START))


@pytest.fixture
def stage(server, tmp_path):
    """The name leads to n2, where Compose has run the project. The DNS service runs on n1."""
    write_by_hand(server, (SHOP, "A", PUBLIC["n2"]))
    made = Stage(server, tmp_path)
    made.resource("n1").do(Verb.START)
    return made


@pytest.mark.parametrize("serving", [("n1", "n2", "n3"), ("n1", "n3")])
def test_the_record_of_the_old_node_is_replaced_in_one_change(stage, server, serving):
    """So the name answers at every moment. It has only the nodes that serve. A CNAME to it, and a name of another domain, need nothing."""
    write_by_hand(server, (f"www.{SHOP}", "CNAME", f"{SHOP}."))
    before = server.serial()
    stage.names, stage.serving = f"{SHOP} www.{SHOP} shop.example.net", serving
    assert stage.follow("n1").notes == ()
    assert (sorted(server.ask(SHOP, "A")), server.serial()) == ([PUBLIC[node] for node in serving], before + 1)
    assert stage.follow("n1").steps == () and list_risks(stage) == ()


@pytest.mark.parametrize("record", [("A", "198.51.100.9"), ("AAAA", "2001:db8::9")])
def test_a_name_that_also_leads_elsewhere_is_left_alone_and_the_service_says_so(stage, server, record):
    """Nobody knows what that other address serves."""
    write_by_hand(server, (SHOP, *record))
    before = server.serial()
    stage.names = SHOP
    stage.follow("n1")
    assert server.serial() == before
    assert list_risks(stage) == (f"nothing is written for {SHOP}, because a record of somebody else is in its way",)


def test_a_lost_writer_leaves_the_records_before_its_service_has_moved(stage, server):
    """Only the next node acts, and only for the lost one's address. While the provider is away, it keeps trying."""
    stage.names = SHOP
    stage.follow("n1")
    deputies = {node: Deputy(stage.hosts[node]) for node in ("n2", "n3")}
    assert not any(deputy.attend(stage.cluster(node)) for node, deputy in deputies.items())
    stage.dead, stage.redis, stage.serving = ("n1",), "n3", ("n2",)
    assert not deputies["n3"].attend(stage.cluster("n3")) and sorted(server.ask(SHOP, "A")) == ALL
    server.stop()
    assert deputies["n2"].attend(stage.cluster("n2"))
    server.start()
    assert not deputies["n2"].attend(stage.cluster("n2"))
    assert (sorted(server.ask(SHOP, "A")), server.ask(f"redis.{ZONE}", "A")) == (ALL[1:], [PUBLIC["n1"]])


def test_a_node_behind_nat_is_in_no_record_and_holds_up_no_change(server, tmp_path):
    """It has no public address."""
    write_by_hand(server, (SHOP, "A", PUBLIC["n2"]))
    stage = Stage(server, tmp_path, names=SHOP, behind_nat=("n3",))
    stage.resource("n1").do(Verb.START)
    assert sorted(server.ask(SHOP, "A")) == ALL[:2]
    stage.dead = ("n2",)
    stage.follow("n1")
    assert server.ask(SHOP, "A") == ALL[:1]


def test_a_node_without_a_majority_withdraws_nobody(stage, server):
    """It may be the one that is cut off."""
    stage.names = SHOP
    stage.follow("n1")
    deputy = Deputy(stage.hosts["n2"])
    deputy.attend(stage.cluster("n2"))
    stage.dead = ("n1", "n3")
    deputy.attend(stage.cluster("n2"))
    assert sorted(server.ask(SHOP, "A")) == ALL


@pytest.mark.parametrize("policy", ["upsert-only", "sync"])
def test_a_project_that_leaves_gets_its_name_back(stage, server, policy):
    """It leads to the node of Compose, and the service no longer touches it."""
    stage.names, stage.keywords = SHOP, {"policy": policy}
    stage.follow("n1")
    stage.names = ""
    stage.follow("n1")
    assert hand_back_name(SHOP, DNS, stage.cluster("n3"), Host())
    assert not hand_back_name(SHOP, DNS, stage.cluster("n3"), Host())
    assert stage.follow("n1").notes == () and server.ask(SHOP, "A") == [PUBLIC["n3"]]
    assert SHOP not in {record.name for record in provider(server, stage.cluster("n1").id).listing().ours}
