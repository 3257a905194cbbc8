"""The status of a data service while a node is dead."""

import select
import socket

import pytest

from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.processes import reserve
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Status

PATH = "prod/svc/db"


@pytest.mark.parametrize(("system", "keywords"), [("redis", ("port", "sentinel_port")), ("patroni", ("rest_port", "port"))])
@pytest.mark.parametrize("avail", ["down", "up"])
def test_a_member_that_is_down_does_not_wait_for_a_dead_node(system, keywords, avail, tmp_path):
    """One that may run asks all nodes, because only the other node's agent may be down."""
    with reserve() as net, socket.create_server((net.addresses[2], net.ports[0])) as dead:
        nodes = {name: Node(name, name != "n3", labels={"osvc_ha_address": at}) for name, at in zip(("n1", "n2", "n3"), net.addresses)}
        cluster = Cluster("id", "lab", "n1", nodes, {PATH: Object(PATH, tuple(nodes), {"n1": Instance("n1", avail)})})
        given = {"directory": str(tmp_path), "password_file": str(tmp_path / "none"), **dict(zip(keywords, map(str, net.ports)))}
        assert Resource(load_system(system), given, PATH, lambda: cluster, Host()).health().status is Status.DOWN
        assert bool(select.select([dead], [], [], 0)[0]) == (avail == "up")
