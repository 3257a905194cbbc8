"""osvc-ha leave: give a project back to Compose, with its current data."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import click

from osvc_ha.admin.operations.obstacles import ROOM
from osvc_ha.admin.operations.undoing import Undoing, interruptible
from osvc_ha.agents.orders import Orders
from osvc_ha.cli import importing
from osvc_ha.cli.projects import HERE, PATIENCE, go_on_at
from osvc_ha.cli.remove import describe_data
from osvc_ha.cluster.projects import is_project, list_imported, list_members, read_namespace, select_services
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import removal
from osvc_ha.project.apply.host_names import add_host_names_file, install_host_names_file
from osvc_ha.project.apply.returning import Returning
from osvc_ha.project.backup import staging
from osvc_ha.project.backup.gathering import find_holder, gather_parts
from osvc_ha.project.backup.node_saving import IntoFolder
from osvc_ha.project.containers import RUNNING, list_rows, start_containers, stop_containers
from osvc_ha.project.records import Place, Record, read_record
from osvc_ha.project.translate.earlier_imports import STEPS


@click.command()
@click.argument("project")
@HERE
@PATIENCE
@shape.confirmed
@shape.output
def command(project: str, here: bool, seconds: int, yes: bool, form: str) -> None:
    """Put the current data of PROJECT where its Compose files expect it, remove its services, and run `docker compose up`.

    \b
    osvc-ha leave gitea --yes

    The project is stopped while its data is copied. The old originals are renamed, and each node keeps its copy.
    After an error during the copy, the project runs in the cluster again.
    """
    orders = importing.make_orders(seconds, Host())
    cluster = orders.read()
    if paths := () if is_project(project, cluster) else select_services(project, cluster):
        raise ConfigError(f"{project}: is one service, and Compose takes a whole project; name {read_namespace(paths[0])}")
    record = read_record(project, orders.host)
    members = list_members(project, cluster)
    if record.refusal:
        raise UnsafePlan(f"{record.refusal}; {STEPS}, up to the new import")
    removal.refuse_removal(members, cluster)
    go_on_at(record.home, here, orders)
    holders = {place: find_holder(place, record, orders) for place in record.places if _has_to_move(place, record, orders)}
    root = Path(os.path.realpath(staging.STAGING), project)
    _refuse_without_room(holders, root, orders)
    lines = [f"{place.source or place.title} {'has' if yes else 'would get'} the data from {node}" for place, node in holders.items()]
    if not yes:
        lines.append(
            f"{', '.join(members)} would be removed, and the project would run under Compose in {record.directory} on {orders.local}"
        )
        return shape.show(form, {"messages": lines, "done": False}, [*lines, shape.UNCONFIRMED])
    record = add_host_names_file(project, record, cluster)
    work = Returning(record, orders)
    work.write_files(replace=False)
    work.run_compose("config", "--quiet")
    staged = _stop_and_copy(project, record, holders, root, orders)
    try:
        aside = removal.remove_services(project, members, orders)
        if remark := install_host_names_file(record, orders.host):
            lines.append(remark)
        work.place_data(staged.paths, for_import=False)
    except (HaError, OSError) as error:
        left = "; ".join(f"{place.title} in {path}" for place, path in staged.paths.items() if os.path.lexists(path))
        raise ApplyError(f"{error}. This node has the current data that has not moved yet: {left or 'none'}") from error
    orders.host.remove_tree(root)
    orders.say("starting the project under Compose")
    work.run_compose("up", "--detach")
    lines += (*staged.holds, *(f"{orders.local} keeps {path}" for path in work.kept))
    lines += (
        *describe_data(removal.measure_data([aside], orders), "keeps"),
        f"Compose has started the project in {record.directory} on {orders.local}",
    )
    return shape.show(form, {"messages": lines, "done": True}, lines)


def _has_to_move(place: Place, record: Record, orders: Orders) -> bool:
    """The home has what stays there, and the originals of what only a deploy changes. Traefik writes to its copies."""
    if orders.local != record.home:
        return True
    if not place.service:
        return place.source.startswith(f"{record.name}_{place.container}_")
    return place.is_written or "/traefik/" in place.current


def _refuse_without_room(holders: Mapping[Place, str], root: Path, orders: Orders) -> None:
    def measure(place: Place) -> int:
        # With a slash, a link to a folder is followed.
        folders = list(removal.list_data(orders.read().object(place.service))) if place.system else [place.current, f"{place.current}/"]
        return sum(orders.reach(holders[place], LONGEST).ask(node_files.measure_trees, folders).values())

    needed = int(ROOM * sum(of_each(measure, holders, 4).values()))
    if needed > (free := node_files.read_free_bytes(orders.host, str(root))):
        raise UnsafePlan(f"{orders.local} has {free >> 20} MB free for {root}, and the data needs {needed >> 20} MB; make room")


def _stop_and_copy(project: str, record: Record, holders: Mapping[Place, str], root: Path, orders: Orders) -> staging.Staged:
    orders.host.remove_tree(root)
    root.mkdir(0o700, parents=True)
    with interruptible(orders.seconds, orders.say) as (hasty, undoing), undoing:
        undoing.note(lambda orders: orders.host.remove_tree(root))
        _stop_containers(list_imported(project, orders.read()), hasty, undoing)
        hasty.say(f"copying the data to {orders.local}")
        gathered = gather_parts(project, holders, {}, IntoFolder(orders.local, str(root)), hasty)
        layers = sorted(root.iterdir(), key=lambda layer: int(layer.suffix[1:]))
        return staging.assemble_places(record, gathered.parts, lambda name: (one for one in layers if one.stem == name), hasty)


def _stop_containers(paths: Sequence[str], orders: Orders, undoing: Undoing) -> None:
    """The folders stay active, and the stores go on. The agents restart nothing of a frozen service."""
    rows = [row for row in list_rows(paths, orders) if row.health in RUNNING]
    frozen: list[str] = sorted({row.service for row in rows})
    undoing.note(lambda orders: orders.for_each(Orders.thaw, frozen, "thawing"))
    orders.for_each(Orders.freeze, frozen, "freezing")

    def order_containers(order: Callable[[Host, list[str], float], None], orders: Orders) -> None:
        def order_node(node: str) -> None:
            orders.patiently().reach(node).ask(order, [row.container for row in rows if row.node == node], orders.seconds)

        orders.host.sleep(0)
        of_each(order_node, {row.node for row in rows})

    orders.say("stopping the containers")
    undoing.note(partial(order_containers, start_containers))
    order_containers(stop_containers, orders)
