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


def test_the_trial_names_the_containers_of_other_projects_on_an_external_network(lab):
    """They and the project will no longer reach each other."""
    lab.sh("n3", "docker network create edge; docker run -d --name neighbour --net edge peer:lab httpd -f")
    project = "Project({'networks': {'edge': {'name': 'edge'}, 'own': {'name': 'absent'}}}, '')"
    script = f"""
from types import SimpleNamespace as Of
from osvc_ha.project.apply.networking import list_outsiders
from osvc_ha.project.translate.project import Project
from osvc_ha.host import Host
print(*list_outsiders(Of(result=Of(project={project}), old={{}}, orders=Of(host=Host()))))
"""
    said = lab.sh("n3", lab.beside("", sys.executable, "-c", script))
    assert said.startswith("! the project and neighbour will no longer reach each other on the network edge") and "absent" not in said
