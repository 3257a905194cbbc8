"""Patroni goes on with a minority, by `osvc-ha patroni choose` in an etcd that has been recovered."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.plugins.backups.recovery import Holding, Order, Recovery, by_om, by_us

from .client import observe
from .client.disk import read_position
from .config import Config


def refusal(config: Config, cluster: Cluster, host: Host) -> str:
    """Say why a recovery is refused. While etcd knows the cluster, Patroni decides who leads."""
    actual = observe(config, cluster, host)
    if actual.stored.leader:
        return f"{actual.stored.leader} leads"
    if actual.no_etcd:
        return f"no majority of etcd answers; recover that first: `osvc-ha recover {config.etcd}`"
    if actual.stored.is_begun:
        return f"etcd knows this cluster; start the survivors, and if none leads, accept the loss by {config.patronictl('failover')}"
    return ""


def holding(config: Config, cluster: Cluster, host: Host) -> Holding:
    """Return the end of its WAL."""
    position = read_position(config, True, host)
    return Holding(str(position), (position.timeline, position.lsn) if position.system else ())


def orders(config: Config, cluster: Cluster, survivors: Sequence[str]) -> Iterator[Order]:
    """The other survivors are rewound to the first."""
    yield by_us(survivors[0], "patroni", "choose", survivors[0], "--service", config.path, "--yes")
    yield from by_om("start_instance", config.path, cluster, survivors)


RECOVERY = Recovery("every commit that had not reached it: another replica may have been the one that confirmed", refusal, holding, orders)
