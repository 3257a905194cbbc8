"""etcd goes on with a minority, by `osvc-ha restore` of a survivor's own keys."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.plugins.backups.recovery import Holding, Order, Recovery, by_om, by_us, set_aside

from .client import observe, snapshots
from .config import DATA, Config


def refusal(config: Config, cluster: Cluster, host: Host) -> str:
    """Only a majority has a leader."""
    actual = observe(config, cluster, host)
    for node in set(actual.answers) - set(cluster.alive()):
        return f"etcd answers on {node}, so that node is not lost; start its agent, or switch it off"
    return f"{actual.leader} leads, so etcd has its majority" if actual.leader else ""


def holding(config: Config, cluster: Cluster, host: Host) -> Holding:
    """Return the revision of its database."""
    if not snapshots.own_database(config).exists():
        return Holding("no data")
    revision = snapshots.own_revision(config, host)
    return Holding(f"revision {revision}", (revision,))


def orders(config: Config, cluster: Cluster, survivors: Sequence[str]) -> Iterator[Order]:
    """Patroni has to be stopped meanwhile. It stays stopped until its own recovery, which shows what its data lacks."""
    for path, service in sorted(cluster.objects.items()):
        usual = f"{path.partition('/')[0]}/svc/etcd"
        if any(full_path(named or usual) == full_path(config.path) for named in values_of(service, "patroni", "etcd")):
            yield from by_om("stop_instance", path, cluster, [node for node in survivors if node in service.scope])
    yield from by_om("stop_instance", config.path, cluster, survivors)
    yield by_us(survivors[0], "restore", config.path, "--yes")
    yield from (set_aside(node, config.file(DATA)) for node in survivors[1:])
    yield from by_om("start_instance", config.path, cluster, survivors)


RECOVERY = Recovery("every change that had not reached it, and Patroni's keys; recover each Patroni service next", refusal, holding, orders)
