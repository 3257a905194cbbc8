"""MongoDB goes on with a minority, by `osvc-ha mongo force-reconfig`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.backups.recovery import Holding, Order, Recovery, by_om, by_us, in_files

from .client import observe
from .config import Config
from .plan import desired
from .plan.status import group

# mongod listens before it has loaded its configuration, and the command refuses it until then.
LOADING = 60.0


def refusal(config: Config, cluster: Cluster, host: Host) -> str:
    """force-reconfig asks every member again, also those of nodes that have left the cluster."""
    actual = observe(config, cluster, host)
    for node in (name for name, view in actual.views.items() if view.answers and name not in cluster.alive()):
        return f"mongod answers on {node}, so that node is not lost; start its agent, or switch it off"
    has_quorum = group(actual, desired(config, cluster, Verb.FOLLOW)).quorum
    return "a majority of the voting members answers, and it elects a primary by itself" if has_quorum else ""


def holding(config: Config, cluster: Cluster, host: Host) -> Holding:
    """Describe this node's data. force-reconfig compares the survivors' oplogs itself, so the rank decides nothing."""
    view = observe(config, cluster, host).views[cluster.local]
    if not view.optime:
        return in_files(Path(config.directory), lambda name: name.endswith(".wt"), host)
    return Holding(f"{view.state}, last operation {datetime.fromtimestamp(view.optime, UTC):%Y-%m-%d %H:%M:%S} UTC", (view.optime,))


def orders(config: Config, cluster: Cluster, survivors: Sequence[str]) -> Iterator[Order]:
    """A start without a majority runs mongod, which is all that the command needs."""
    wanted = desired(config, cluster, Verb.FOLLOW)
    yield from by_om("start_instance", config.path, cluster, survivors, may_fail=True)
    members = ",".join(wanted.member_at(node) for node in survivors)
    yield by_us(survivors[0], "mongo", "force-reconfig", "--service", config.path, "--survivors", members, "--yes", patience=LOADING)


RECOVERY = Recovery("every write that had not reached it, also with w: majority", refusal, holding, orders)
