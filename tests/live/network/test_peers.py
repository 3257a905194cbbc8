"""A project's networks span three nodes with real Docker, on links with an MTU of 1280. No process of osvc_ha runs."""

import sys

import pytest

pytestmark = pytest.mark.timeout(400)
LEFT = (
    "ls /sys/class/net; ip netns; nft list tables | grep osvc; iptables -S | grep osvc; "
    "iptables-legacy-save | grep OSVC; pgrep -r S dnsmasq; true"
)


def test_the_peers_are_those_of_compose_and_a_purge_leaves_nothing(lab):
    """By name and by address, before and after each container has moved."""
    before = lab.sh("n2", LEFT)
    lab.compare_with_compose(1)
    assert lab.drive("status", "made1", "n2").endswith("\n0")
    lab.purge("made1")
    assert lab.sh("n2", LEFT) == before


def test_the_trial_refuses_an_external_network_whose_containers_would_be_lost(lab):
    """A plain bridge is shared, and an internal one cannot be."""
    lab.sh("n3", "docker network create edge; docker network create --internal inner")
    lab.sh("n3", "docker run -d --name neighbour --net edge peer:lab httpd -f; docker network connect inner neighbour")
    networks = {name: {"name": name, "external": True} for name in ("edge", "inner", "absent")}
    script = f"""
from types import SimpleNamespace as Of
from osvc_ha.project.apply.networking import find_parted_networks
from osvc_ha.project.translate.project import Choices, Project
from osvc_ha.host import Host
for accept in (), ("networks.inner",):
    result = Of(project=Project({{"networks": {networks}}}, ""), choices=Choices(accept=accept))
    print(*find_parted_networks(Of(result=result, old={{}}, orders=Of(host=Host()))))
"""
    [said] = lab.sh("n3", lab.beside("", sys.executable, "-c", script)).splitlines()
    assert "inner is internal or no bridge" in said and "reach neighbour" in said and "--accept networks.inner.external" in said
    assert "edge" not in said and "absent" not in said
