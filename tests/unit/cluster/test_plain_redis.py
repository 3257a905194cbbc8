"""A plain TCP port in front of a Redis group is said: its writes go to replicas, too."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.types import Cluster

PLAIN = {"osvc.l4.enable": "true", "osvc.l4.port": "80", "osvc.l4.target_port": "7000"}
DRIVER = {"app#1": {"type": "haredis", "port": "{env.port}", "password_file": "/secret"}}
COMMAND = {
    "app#1": {"type": "forking", "start": "/x/osvc-ha resource redis start", "environment": "OSVC_HA_TLS=false OSVC_HA_PORT={env.port}"}
}
USUAL = {"app#1": {"type": "haredis"}}


@pytest.mark.parametrize(
    ("config", "env", "warns"),
    [
        (DRIVER, {"port": "7000"}, True),
        (COMMAND, {"port": "7000"}, True),
        (DRIVER, {"port": "7001"}, False),
        (COMMAND, {"port": "7001"}, False),
        (DRIVER, {"port": "7000", "osvc.l4.check": "redis"}, False),
        (USUAL, {"osvc.l4.target_port": "6379"}, True),
        (USUAL, {"osvc.l4.target_port": "26379"}, False),
        ({}, {}, False),
        ({}, {"osvc.l4.read.port": "81", "osvc.l4.read.target_port": "7000", "osvc.l4.read.check": "redis-replica"}, True),
        ({"app#1": {"type": "hamongo"}}, {"port": "7000"}, False),
    ],
)
def test_tcp_in_front_of_a_redis_group_is_said(
    make_cluster: Callable[..., Cluster], config: dict[str, Any], env: dict[str, str], warns: bool
) -> None:
    """The listener stays: whoever wants it so has it. A snapshot tells the same."""
    cluster = make_cluster({"prod/svc/a": {"config": config, "env": {**PLAIN, **env}}})
    for one in (cluster, cluster_from_snapshot(snapshot_of(cluster))):
        found = discover(one)
        assert found.listeners[0].port == 80
        assert [problem.closes for problem in found.problems] == ([False] if warns else [])
        assert all("port 80 leads to a Redis group by the check tcp" in problem.message for problem in found.problems)
