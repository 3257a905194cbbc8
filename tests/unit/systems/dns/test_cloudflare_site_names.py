"""The names of an imported project at Cloudflare."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.site_names import LABEL
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.dns import SYSTEM
from osvc_ha.systems.dns.plan.sites import plan_hand_back
from tests.support.dns.cloudflare_lab import CLUSTER, MARK, Lab

NODES = {"n1": "93.184.216.1,2606:2800::1", "n2": "93.184.216.2,2606:2800::2"}
SHOP = "shop.example.com"


@pytest.fixture
def lab(tmp_path):
    lab = Lab(tmp_path)
    yield lab
    lab.close()


def follow(lab, names=SHOP):
    nodes = {node: Node(node, True, labels={"osvc_ha_public_address": label}) for node, label in NODES.items()}
    network = Object("shop/svc/network", tuple(NODES), {node: Instance(node, "up") for node in NODES}, config={"env": {LABEL: names}})
    cluster = Cluster(CLUSTER, "lab", "n1", nodes, {network.path: network})
    return reconcile(SYSTEM, replace(lab.config(), node_names=False, ingress=""), cluster, Verb.FOLLOW, lab.provider().host)


@pytest.mark.parametrize(
    ("before", "proxied", "after"),
    [
        ({"A": "93.184.216.1"}, True, ["93.184.216.1", "93.184.216.2"]),
        ({"A": "93.184.216.1", "AAAA": "2606:2800::1"}, False, ["2606:2800::1", "2606:2800::2", "93.184.216.1", "93.184.216.2"]),
    ],
)
def test_a_record_is_taken_over_in_place_and_handed_back(lab, before, proxied, after):
    """It is never deleted, and the name keeps its proxy and its versions of IP."""
    idents = {lab.have(SHOP, value, type_, proxied=proxied) for type_, value in before.items()}
    assert follow(lab).notes == ()
    records = lab.zone.records
    assert sorted(record["content"] for record in records.values()) == after and idents <= records.keys()
    assert {(record["comment"], record["proxied"]) for record in records.values()} == {(MARK, proxied)}
    assert follow(lab).steps == ()
    provider = lab.provider()
    provider.write(list(plan_hand_back(SHOP, NODES["n1"].split(","), provider.listing(), 60)))
    assert lab.there() == [(SHOP, *pair) for pair in before.items()] and records.keys() == idents
    assert provider.listing().ours == () and follow(lab, "").notes == ()


def test_a_cname_to_another_site_stays(lab):
    """The status names it."""
    lab.have(SHOP, "shops.example.net", "CNAME")
    assert "CNAME shops.example.net exists" in follow(lab).notes[0] and lab.there() == [(SHOP, "CNAME", "shops.example.net")]


def test_a_token_without_the_right_changes_nothing(lab):
    """The name still answers, and the error names the right."""
    lab.have(SHOP, "93.184.216.1")
    lab.give(lab.double.add_token({"Zone:Read", "DNS:Read"}))
    with pytest.raises(HaError, match="DNS:Edit"):
        follow(lab)
    assert lab.there() == [(SHOP, "A", "93.184.216.1")]
