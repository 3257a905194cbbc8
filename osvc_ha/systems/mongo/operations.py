"""What people can do to a MongoDB replica set."""

from __future__ import annotations

from pathlib import Path

import click

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.operations import FILE, Action, Operations, Result, existing

from .client import backups, observe, rotation, upgrade
from .config import Config
from .plan import desired
from .plan.stop import switchover
from .plan.topology import primary


def restore(config: Config, cluster: Cluster, host: Host, yes: bool, file: Path | None) -> Result:
    """Load the backup FILE into a replica set that runs, and has no databases yet."""
    file = existing(file)
    actual = observe(config, cluster, host)
    wanted = desired(config, cluster, Verb.START)
    head = actual.views.get(primary(actual, wanted))
    if head is None:
        raise UnsafePlan(f"{config.path} has no primary; start it first")
    if head.has_data is not False:
        there = " ".join(head.databases) or "which cannot be listed"
        raise UnsafePlan(f"{config.path} has databases ({there}), and none is overwritten; drop them, or restore into a new service")
    backups.refuse_unfit(file)
    if yes:
        backups.restore(wanted, head.node, file, host)
    lines = [
        f"the primary on {head.node} gets the databases of {file}",
        "users of the same name are overwritten; osvc_ha's keeps its password",
    ]
    return Result({}, lines)


def finish_upgrade(config: Config, cluster: Cluster, host: Host, yes: bool, finish: bool) -> Result:
    """--finish raises featureCompatibilityVersion to the version that all members run. The old version then cannot read the data."""
    wanted = desired(config, cluster, Verb.START)
    _, old, new = upgrade.versions(wanted, host)
    if yes:
        upgrade.finish(wanted, host)
    change = f"is {new}" if yes or old == new else f"goes from {old} to {new}; after that, {old} cannot read the data"
    return Result({"from": old, "to": new}, [f"featureCompatibilityVersion {change}"])


FINISH = click.Option(["--finish"], is_flag=True, help="mongo: raise featureCompatibilityVersion, after the rolling restart.")
OPERATIONS = Operations(switchover, rotation.STEPS, Action(restore, (FILE,)), Action(finish_upgrade, (FINISH,)))
