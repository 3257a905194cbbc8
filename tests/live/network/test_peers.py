"""A project's networks span three nodes with real Docker, on links with an MTU of 1280. No process of osvc_ha runs."""

import pytest

pytestmark = pytest.mark.timeout(400)
LEFT = "ls /sys/class/net; ip netns; nft list tables | grep osvc; iptables -S | grep osvc; pgrep -r S dnsmasq; true"


def test_the_peers_are_those_of_compose_and_a_purge_leaves_nothing(lab):
    """By name and by address, before and after each container has moved."""
    before = lab.sh("n2", LEFT)
    lab.compare_with_compose(1)
    assert lab.drive("status", "made1", "n2").endswith("\n0")
    lab.purge("made1")
    assert lab.sh("n2", LEFT) == before
