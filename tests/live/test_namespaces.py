"""Lab nodes are independent of each other."""

from __future__ import annotations

from contextlib import closing

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import containers
from tests.support.nodes.namespaces import OUTSIDER, Contents, Machines, own_cgroups, why_not

pytestmark = pytest.mark.skipif(bool(why_not()), reason=why_not())
CONNECT = f"import socket; print(socket.socket().connect_ex(('{OUTSIDER}', 9)))"


def test_who_is_outside_is_reached_at_once_after_a_node_has_gone() -> None:
    """The bridge had the lowest address of its ports: when that one went, the others' ARP sent what was for outside nowhere, for 47 s."""
    machines = Machines(3)
    try:
        for name in machines.names:
            machines.boot(name, Contents())
        # Whichever had the lowest: n3 knows the outsider's address all the while.
        for gone in ("n1", "n2"):
            assert reached(machines, "n3")
            machines.kill(gone)
            wait_until(f"the network without {gone}", lambda gone=gone: f"port-{gone}" not in ports(machines))
            assert reached(machines, "n3")
    finally:
        machines.close()


@pytest.mark.skipif("cpu" not in own_cgroups(), reason="no cgroup v1 hierarchy for the CPU alone")
def test_nodes_with_containers_share_no_cgroup() -> None:
    """Agents name their cgroups alike on each node. No cgroup outlives the lab."""
    with closing(Machines(2)) as machines:
        for name in machines.names:
            machines.boot(name, Contents())
            containers.configure(machines, name)
            machines.shell(name, "cd /sys/fs/cgroup; mkdir cpu/shop.slice memory/shop.slice")
            assert "1" in machines.shell(name, "cat /sys/fs/cgroup/cpu/system.slice/cgroup.procs").split()
        made = [own_cgroups()[kind] / machines.cgroup(name) for kind in ("cpu", "memory") for name in machines.names]
        assert all((folder / "shop.slice").exists() for folder in made)
    assert not any(folder.exists() for folder in made)


def reached(machines: Machines, name: str) -> bool:
    """Does the outsider refuse this node's connection, within a second? Nobody listens there."""
    return machines.run(name, ["timeout", "1", "/usr/bin/python3", "-c", CONNECT]).out.strip() == "111"


def ports(machines: Machines) -> str:
    """What is plugged in."""
    return Host().run(machines.outside(["ip", "-br", "link"])).out
