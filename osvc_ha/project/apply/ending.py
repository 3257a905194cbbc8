"""The revisions that take a project out of the cluster: a removal, and the way back to Compose."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from osvc_ha.admin.operations.obstacles import ROOM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import list_imported, list_members
from osvc_ha.cluster.site_names import find_writer, read_names
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.planner.registry import load_part
from osvc_ha.project.backup import staging
from osvc_ha.project.backup.gathering import find_holder, gather_parts
from osvc_ha.project.backup.node_saving import IntoFolder
from osvc_ha.project.ledger.writer import Writer
from osvc_ha.project.plan.head import Placing
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.plan.revision import Revision, Verb
from osvc_ha.project.plan.steps import locate_network
from osvc_ha.project.plan.swaps import is_proxy
from osvc_ha.project.translate.earlier_imports import STEPS

from . import removal, sources
from .changing import Outcome, describe_outcome, run_revision
from .converging import Converger, describe_found
from .host_names import add_host_names_file
from .pausing import stop_own_containers
from .renewing import require_record
from .returning import Returning


def remove_project(writer: Writer, deletes_data: bool, orders: Orders) -> Outcome:
    """Take a project off all nodes."""
    current = writer.current
    removal.refuse_removal(list_members(writer.project, orders.read()), orders.read())
    record = current.record if current else None
    return run_revision(Revision(writer.head.last + 1, Verb.REMOVE, orders.host.now(), record, deletes_data=deletes_data), writer, orders)


def remove_service(path: str, paths: Sequence[str], deletes_data: bool, orders: Orders) -> list[removal.Left]:
    """Take one service off all nodes, and return where its data is. paths: it, unless an interrupted removal has purged it."""
    try:
        aside = removal.remove_services(path, paths, orders)
    except HaError as error:
        raise ApplyError(f"{error}. {path} is only partly removed; repeat this command") from error
    left = removal.measure_data([aside], orders)
    if deletes_data:
        removal.delete_data([aside], orders)
    return left


def list_holders(project: str, current: Revision | None, orders: Orders) -> dict[Place, str]:
    """Return the node with each part of the data that this node lacks. HaError if the project cannot go back to Compose."""
    record = require_record(project, current)
    if record.refusal:
        raise UnsafePlan(f"{record.refusal}; {STEPS}, up to the new import")
    removal.refuse_removal(list_members(project, orders.read()), orders.read())
    assert current
    holders = {place: find_holder(place, record, orders) for place in list_moving_places(current, orders.local)}
    _refuse_without_room(holders, _locate_root(project), orders)
    return holders


def leave_cluster(writer: Writer, orders: Orders) -> Outcome:
    """Give a project back to Compose on this node."""
    project = writer.project
    current = writer.current
    holders = list_holders(project, current, orders)
    assert current
    assert current.record
    record = add_host_names_file(project, current.record, orders.read())
    work = Returning(record, orders)
    work.write_files(replace=False)
    # Files that differ are replaced at the end, so that a leave which fails has changed none.
    if not sources.list_other_files(record):
        work.run_compose("config", "--quiet")
    holds: list[str] = []

    def move(hasty: Orders) -> Sequence[Placing]:
        root = _locate_root(project)
        hasty.host.remove_tree(root)
        root.mkdir(0o700, parents=True)
        staging.name_images(record, hasty)
        cluster = hasty.read()
        stop_own_containers([path for path in list_imported(project, cluster) if not is_proxy(cluster.objects[path].config)], hasty)
        hasty.say(f"copying the data to {orders.local}")
        gathered = gather_parts(project, holders, {}, IntoFolder(orders.local, str(root)), hasty)
        layers = sorted(root.iterdir(), key=lambda layer: int(layer.suffix[1:]))
        staged = staging.assemble_places(record, gathered.parts, lambda name: (one for one in layers if one.stem == name), hasty)
        node_files.flush_file_system(hasty.host, str(root))
        holds.extend(staged.holds)
        data = [Placing(orders.local, str(path), place) for place, path in staged.paths.items()]
        return [*data, Placing(orders.local, str(root), Place("", "", "", "", ""))]

    network = orders.read().objects.get(locate_network(project))
    goal = Revision(writer.head.last + 1, Verb.LEAVE, orders.host.now(), record)
    converger = Converger(writer, orders)
    converger.change(goal, describe_found(project, goal, orders), lambda: None, move)
    outcome = describe_outcome(writer, converger, orders)
    last = [] if outcome.failures else [f"Compose has started the project in {record.directory} on {orders.local}"]
    if network and not outcome.failures:
        last += _hand_back_names(read_names(network), orders)
    return outcome._replace(lines=[*holds, *outcome.lines, *removal.describe_data(outcome.left, "keeps"), *last])


def _hand_back_names(names: Sequence[str], orders: Orders) -> Iterator[str]:
    """The other nodes no longer serve. Compose runs the project whatever the DNS provider answers."""
    cluster = orders.read()
    for name in names:
        writer = find_writer(name, cluster)
        try:
            is_done = writer and load_part("dns", "names").hand_back_name(name, writer, cluster, orders.host)
        except HaError as error:
            yield f"! {name} still leads to all nodes; lead it to {orders.local} alone at your DNS provider: {error}"
        else:
            yield f"{name} leads to {orders.local} again" if is_done else f"! lead {name} to {orders.local} alone at your DNS provider"


def _locate_root(project: str) -> Path:
    return Path(os.path.realpath(staging.STAGING), project)


def list_moving_places(current: Revision, node: str) -> list[Place]:
    """Return the places whose data a node has to fetch, before Compose can run this revision there."""
    record = current.record
    assert record
    if node != record.home:
        return list(record.places)
    has_originals = current.source == node and current.verb is not Verb.ROLLBACK
    return [place for place in record.places if _is_old_at_home(place, record, has_originals)]


def _is_old_at_home(place: Place, record: Record, has_originals: bool) -> bool:
    """The home has what stays there, and may have the originals of what only a deploy changes. Traefik writes to its copies."""
    if not place.service:
        return place.source.startswith(f"{record.name}_{place.container}_")
    if place.is_written or "/traefik/" in place.current:
        return True
    return not has_originals and place.source.startswith(f"{record.directory}/")


def _refuse_without_room(holders: Mapping[Place, str], root: Path, orders: Orders) -> None:
    def measure(place: Place) -> int:
        # With a slash, a link to a folder is followed.
        folders = list(removal.list_data(orders.read().object(place.service))) if place.system else [place.current, f"{place.current}/"]
        return sum(orders.reach(holders[place], LONGEST).ask(node_files.measure_trees, folders).values())

    needed = int(ROOM * sum(of_each(measure, holders, 4).values()))
    if needed > (free := node_files.read_free_bytes(orders.host, str(root))):
        raise UnsafePlan(f"{orders.local} has {free >> 20} MB free for {root}, and the data needs {needed >> 20} MB; make room")
