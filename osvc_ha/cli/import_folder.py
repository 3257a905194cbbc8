"""osvc-ha import folder: give a service a replicated copy of one folder."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path

import click

from osvc_ha.admin.operations import filling, folders
from osvc_ha.admin.operations.creation import PATH
from osvc_ha.admin.operations.filling import Filling
from osvc_ha.admin.operations.obstacles import find_obstacles
from osvc_ha.admin.operations.undoing import Undoing, interruptible
from osvc_ha.agents.orders import Orders
from osvc_ha.cli.projects import PATIENCE
from osvc_ha.cluster.conventions import COPIES, MIRROR, SNAPSHOTS
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.types import Sections, full_path
from osvc_ha.host import Host
from osvc_ha.machine.database_files import find_database
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply.changing import make_whole_orders
from osvc_ha.project.apply.importing import refuse_obstacles
from osvc_ha.project.apply.sources import read_templates
from osvc_ha.project.translate.containers import Mount
from osvc_ha.project.translate.project import make_allowed_name


@click.command("folder")
@click.argument("source", type=click.Path(exists=True, file_okay=False, resolve_path=True))
@shape.service
@click.option(
    "--replicate", "way", default=folders.AUTO, show_default=True, metavar="WAY", help="auto, mirror, copies, snapshots, or drbd:SIZE."
)
@PATIENCE
@shape.confirmed
@shape.output
def one_folder(source: str, service: str, way: str, seconds: int, yes: bool, form: str) -> None:
    """Give SERVICE a replicated copy of the folder SOURCE on this node. The original stays.

    \b
    osvc-ha import folder /srv/uploads prod/svc/shop
    osvc-ha import folder /srv/uploads prod/svc/shop --replicate copies --yes

    A missing SERVICE is created. Any other one is stopped meanwhile, and its config then names the copy. Repeat this after a failure.
    """
    host = Host()
    path = full_path(service)
    name = make_allowed_name(Path(source).name)
    if not (way == folders.AUTO or folders.WAY.fullmatch(way)) or not PATH.match(path):
        raise ConfigError(
            f"{path}, --replicate {way}: write NAMESPACE/svc/NAME, and auto, mirror, copies, snapshots or a size such as drbd:10G"
        )
    if not Mount("bind", source, "", True).is_data:
        raise ConfigError(f"{source}: belongs to the system; name the folder of an application")
    orders = make_whole_orders(seconds, shape.progress())
    saved = filling.Mark(path, "config.json", host)
    cluster = orders.read()
    target = f"{folders.data_of(path)}/{name}"
    found = cluster.objects.get(path)
    way, warnings = choose_way(way, found.config if found else {}, source, folders.accepts_delay(cluster))
    before = json.loads(saved.read() or "null") or {section: dict(keys) for section, keys in (found.config if found else {}).items()}
    if found and (PROJECT in found.env or found.topology == "flex" or folders.way_of(found.config) not in ("", way)):
        raise ConfigError(f"{path}: is a flex service, is from Compose, or replicates another way; name a failover service of your own")
    if found and not saved.read() and cluster.local not in (found.placed() or found.scope):
        raise UnsafePlan(f"{path} does not run on {cluster.local}, so {source} may be old here; run this on its node")
    config = folders.Folders(cluster, read_templates(cluster.agent, host)).config(path, way, cluster.local)
    after = folders.with_copy(before, config, source, target)
    refuse_obstacles(find_obstacles([Filling(path, config, {name: source}, orders)], orders))
    lines = [f"{path} {'gets' if yes else 'would get'} a copy of {source} as {target}, by {way}", *filling.describe_leaving_links(source)]
    lines += warnings
    if yes:
        saved.write(json.dumps(before))
        with interruptible(seconds, shape.progress()) as (orders, undoing):
            _replicate(Filling(path, config, {name: source}, orders), before, after, orders, undoing)
    shape.show(form, {"messages": lines, "done": yes}, [*lines, f"{path} is up" if yes else shape.UNCONFIRMED])


def choose_way(asked: str, config: Sections, source: str, may_delay: bool = False) -> tuple[str, list[str]]:
    """Return how a service replicates a folder, with warnings. ConfigError if copies may damage it, and the user has not named them."""
    way = asked
    if asked == folders.AUTO:
        # Nothing tells which program writes to the folder.
        way = folders.way_of(config) or (SNAPSHOTS if may_delay else MIRROR)
    database = find_database(source) if way == COPIES else None
    if database is None:
        return way, []
    if asked == folders.AUTO:
        remedy = "name a new service for this folder, or accept that with --replicate copies"
        raise ConfigError(f"{database.warning}, and the service replicates by copies; {remedy}")
    return way, [f"! {database.warning}; a mirror and snapshots do not"]


def _replicate(copy: Filling, before: Sections, after: Sections, orders: Orders, undoing: Undoing) -> None:
    path = copy.path
    found = orders.read().objects.get(copy.path)
    copy.copy_ahead()
    with undoing:
        if before and found:
            undoing.note(lambda orders: orders.restore(path, before, bool(found.placed())))
        orders.stop_and_configure(path, copy.folder)
        orders.start(path)
        copy.copy_rest()
        copy.await_standbys()
        if before:
            orders.stop_and_configure(path, after)
        undoing.note(partial(filling.mark_begun, copy.marks.values()))
        filling.Mark.remove_all(path, orders.host)
        orders.start(path)
