"""What people can do to an etcd cluster."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.operations import FILE, Action, Operations, Result
from osvc_ha.systems.etcd.client import copies, observe, snapshots
from osvc_ha.systems.etcd.client.copies import opened
from osvc_ha.systems.etcd.config import DATA, SNAPSHOTS
from osvc_ha.systems.etcd.plan import desired

from .config import Config


def restore(config: Config, cluster: Cluster, host: Host, yes: bool, file: Path | None) -> Result:
    """Begin a new cluster on this node, with the keys of the snapshot FILE, or else with this node's own keys. Stop the service and every
    Patroni that uses it first. The old data is kept beside the new.
    """
    actual = observe(config, cluster, host)
    wanted = desired(config, cluster, Verb.START)
    source = file.absolute() if file else snapshots.own_database(config)
    running = sorted({*actual.answers, *wanted.running, *([wanted.local] if actual.pid else [])})
    if running:
        raise UnsafePlan(f"etcd runs on {' '.join(running)}, and there would be two clusters; stop {config.path} on all nodes first")
    revision, size = snapshots.describe(config, source, host)
    lines = [f"{wanted.local} becomes the only member of a new cluster, at revision {revision} of {source} ({size} bytes)"]
    lines += [f"{config.file(DATA)} moves to {config.file(SNAPSHOTS)}"] if actual.has_data else []
    with opened(config, source, host) as copy:
        clusters = copies.clusters(copy)
        copies.refuse_running(clusters, copy, cluster)
        lines += [f"Patroni's keys below {cluster} are left out: its nodes compare their data at their next start" for cluster in clusters]
        if yes:
            snapshots.restore(wanted, copy.without(clusters) if clusters else source, host)
    then = f"move {config.file(DATA)} away on the other nodes, then start the service"
    return Result({"snapshot": str(source), "revision": revision}, lines, then)


OPERATIONS = Operations(restore=Action(restore, (FILE,)))
