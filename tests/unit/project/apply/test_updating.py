"""An update, its undo and a rollback work whatever the containers are called."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.cluster.networks import read_table
from osvc_ha.cluster.types import Instance, Object
from osvc_ha.host import Host
from osvc_ha.project.apply import updating
from osvc_ha.project.apply.swapping import Swap
from osvc_ha.project.containers import list_containers
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401

NETWORK = "shop/svc/network"
OTHERS = {
    "store": {"image": "redis:8", "volumes": [bind("/srv/redis")]},
    "everywhere": {"image": "prom/node-exporter:v1"},
    "plain": {},
}


def deploy(services):
    always = {name: {"restart": "always", **fields} for name, fields in services.items()}
    result = convert_resolved(always, None, everywhere=("auto",))
    cluster = cluster_with(result)
    instances = {node: Instance(node, "up") for node in cluster.nodes}
    network = Object(NETWORK, tuple(cluster.nodes), instances, "flex", "ha", result.network.config)
    return replace(cluster, objects={**cluster.objects, NETWORK: network})


@pytest.mark.parametrize("kind", OTHERS)
@pytest.mark.parametrize("other", ["db", "zoo", "web-next", "web_next", "web_"])
def test_a_twin_gets_an_address_and_a_name_of_its_own(kind, other):
    """A store has an address on each node, and sorts before or after the service."""
    cluster = deploy({"web": {}, other: OTHERS[kind]})
    network, web = cluster.object(NETWORK), cluster.object("shop/svc/web")
    labels = dict(network.env)
    orders = SimpleNamespace(
        local="n1", host=Host(), read=lambda: cluster, set_values=lambda _, values: labels.update(values), await_copied=lambda *_: None
    )
    updating._reserve_address(web, orders)
    before = read_table(network).members
    after = read_table(replace(network, config={"env": labels})).members
    [spare] = (member for name, member in after.items() if name not in before)
    assert spare.networks.keys() == before["web"].networks.keys()
    assert before.items() <= after.items()

    swap = Swap.__new__(Swap)
    swap._cluster = cluster
    assert swap._name_twin(*list_containers(web)).name not in {
        container.name for path in cluster.objects for container in list_containers(cluster.object(path))
    }
