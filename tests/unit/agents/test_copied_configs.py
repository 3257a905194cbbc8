"""An order waits until the nodes of a service have the same config, also on a node that is not one of them."""

import hashlib
from types import SimpleNamespace

import pytest

from osvc_ha.agents import orders
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import NotConverged
from tests.support.calls.answers import answer_with

SHOP = "prod/svc/shop"


@pytest.fixture
def freeze_from_n3(monkeypatch, tmp_path):
    """Freeze the instance on n1 of a service of n1 and n2. configs: node -> its file. Returns the requests that were sent."""

    def freeze(configs):
        requests = []

        def run_on_peer(argv, text):
            if "hash_file" in text:
                return answer_with(hashlib.sha256(configs[argv[-2]].encode()).hexdigest() if argv[-2] in configs else None)
            requests.append(text)
            return answer_with([0, "", ""])

        file = tmp_path / "shop.conf"
        if "n3" in configs:
            file.write_text(configs["n3"])
        nodes = {name: Node(name, True) for name in ("n1", "n2", "n3")}
        cluster = Cluster("", "", "n3", nodes, {SHOP: Object(SHOP, ("n1", "n2"), {})}, agent="3")
        monkeypatch.setattr(orders, "Source", lambda *_: SimpleNamespace(read=lambda: cluster, read_joined=lambda: cluster))
        host = FakeHost(programs={"ssh": run_on_peer})
        monkeypatch.setattr(orders, "Host", lambda: host)
        monkeypatch.setattr(orders, "config_file", lambda path: file)
        orders.Orders(5, print, host).act(SHOP, "freeze_instance", "n1")
        return requests

    return freeze


def test_a_node_outside_of_the_scope_gives_orders_without_the_config(freeze_from_n3):
    """The agents never give it that file."""
    assert "freeze" in freeze_from_n3({"n1": "new", "n2": "new"})[-1]


@pytest.mark.parametrize("configs", [{"n1": "old", "n2": "new"}, {"n1": "old", "n2": "old", "n3": "new"}, {"n2": "new"}])
def test_no_order_reaches_a_node_that_lacks_the_last_change(freeze_from_n3, configs):
    """Its agent would act on the old config."""
    with pytest.raises(NotConverged, match="differs between the nodes"):
        freeze_from_n3(configs)
