"""Redis goes on with a minority: the Sentinels forget the old group, and the survivor with the newest data begins a new one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.plugins.backups.recovery import Holding, Order, Recovery, by_om, in_files, set_aside

from .client import observe
from .client.folders import sentinel_directory, server_directory
from .config import Config
from .state import Health


def refusal(config: Config, cluster: Cluster, host: Host) -> str:
    """Say why a recovery is refused. A server on a node whose agent alone is down may still be the master of a majority."""
    actual = observe(config, cluster, host)
    for node in set(actual.servers) - set(cluster.alive()):
        if {actual.servers[node].health, actual.sentinels[node].health} - {Health.ABSENT, Health.SILENT}:
            return f"Redis answers on {node}, so that node is not lost; start its agent, or switch it off"
    speaking = [sentinel for sentinel in actual.sentinels.values() if sentinel.speaks]
    known = max((1 + len(sentinel.sentinels) for sentinel in speaking), default=0)
    if 2 * len(speaking) > max(known, len(actual.sentinels)):
        return f"{len(speaking)} of {max(known, len(actual.sentinels))} Sentinels answer, and they elect a master by themselves"
    return ""


def holding(config: Config, cluster: Cluster, host: Host) -> Holding:
    """The offset is known only to a server that runs, and only that of one history compares, so the files decide."""
    here = observe(config, cluster, host).here
    files = in_files(server_directory(config), lambda name: name.endswith((".aof", ".rdb")), host)
    return files._replace(words=f"{here.keys} keys at offset {here.offset}; {files.words}") if here.answers else files


def orders(config: Config, cluster: Cluster, survivors: Sequence[str]) -> Iterator[Order]:
    """Yield the other survivors copy the data anew."""
    yield from by_om("stop_instance", config.path, cluster, survivors)
    yield from (set_aside(node, sentinel_directory(config)) for node in survivors)
    yield from (set_aside(node, server_directory(config)) for node in survivors[1:])
    yield from by_om("start_instance", config.path, cluster, survivors)


RECOVERY = Recovery("every write that had not reached it", refusal, holding, orders)
