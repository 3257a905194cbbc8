"""A backup has the folders of containers that run on every node, once for each node."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.types import Object
from osvc_ha.project.apply.node_folders import list_node_folders, match_nodes
from osvc_ha.project.backup.points import name_place
from osvc_ha.project.plan.record import Place, Record
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401

NODES = ("n1", "n2", "n3")


def list_saved(services):
    result = convert_resolved(services, None, replicate=("auto",), everywhere=("shipper",))
    objects = {
        path: Object(path, NODES, {}, config=config, topology=config["DEFAULT"].get("topology", "failover"))
        for path, config in result.configs.items()
    }
    record = Record("shop", "n1", result.project.directory, "", (), (), {}, (), (), ())
    return list_node_folders("shop", record, replace(cluster_with(), objects=objects))


def test_each_node_has_its_own_part_for_each_written_folder():
    """What the container only reads, the machine's own folders, and those of other containers are not among them."""
    machine = {"type": "bind", "source": "/var/log", "target": "/logs"}
    mounts = [bind("positions", "/positions"), bind("/srv/spool", "/spool"), bind("rules", "/rules", read_only=True), machine]
    saved = list_saved({"shipper": {"volumes": mounts}, "web": {"volumes": [bind("uploads")]}})
    assert [place.title for place in saved] == [f"{target} of shipper on {node}" for target in ("/positions", "/spool") for node in NODES]
    assert len({name_place(place) for place in saved}) == len(saved)


def test_an_older_backup_keeps_the_names_of_its_parts():
    """A restore finds its snapshots by them."""
    assert name_place(Place("shop_data", "web", "/data", "shop/svc/web", "")) == "web.bd47413b"


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [(NODES, NODES), (("a", "n1", "n3"), ("n1", "a", "n3")), (("a", "b"), ("a", "b", None))],
)
def test_a_folder_returns_to_its_node_or_to_the_one_that_has_replaced_it(nodes, expected):
    """No node gets two."""
    assert match_nodes(NODES, nodes) == dict(zip(NODES, expected))
