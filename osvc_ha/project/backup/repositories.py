"""Takes a restore point of a project, and keeps its repositories in order."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from osvc_ha.admin.operations.images import read_image_id
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.plugins.backups.kinds import SECONDS
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.records import OF_BACKUPS, encode_value, find_number, locate_object

from . import points
from .gathering import find_holder, gather_parts
from .manifest import MANIFEST_FILE, Manifest, dump_manifest, load_manifest
from .node_saving import IntoRepository
from .restic import ON_NODE, OPEN_SECONDS, Locked, Missing, Repository, Restic, Snapshot, locate_on_node
from .settings import Settings

LAST_NUMBER = "last-number"
SHORT_PAUSE = 1.0


class Opened(NamedTuple):
    """Holds a repository that has answered, with its snapshots."""

    repository: Repository
    restic: Restic
    snapshots: Sequence[Snapshot]

    @property
    def points(self) -> list[points.Point]:
        """Its restore points, the newest last."""
        return points.list_points(self.snapshots)


class Taken(NamedTuple):
    """Describes a new restore point. failures: what has gone wrong after it was whole in one repository."""

    size: int
    paused: float
    repositories: Sequence[str]
    notes: Sequence[str]
    failures: Sequence[str]


def open_repositories(repositories: Sequence[Repository], orders: Orders) -> tuple[list[Opened], list[HaError]]:
    """Return those that answer, and the errors of the others. One that does not exist yet has no snapshots."""
    alive = orders.read().alive()

    def open_repository(number: int) -> Opened | HaError:
        repository = repositories[number]
        restic = Restic(repository, orders.local, orders.host)
        if repository.url.startswith(ON_NODE) and repository.url.removeprefix(ON_NODE) not in alive:
            return ObserveError(f"{restic.name}: that node is down")
        try:
            return Opened(repository, restic, restic.list_snapshots())
        except Missing:
            return Opened(repository, restic, ())
        except HaError as error:
            return error

    answers = of_each(open_repository, range(len(repositories))).values()
    opened = [one for one in answers if isinstance(one, Opened)]
    errors = [one for one in answers if isinstance(one, HaError)]
    if not opened:
        raise type(errors[0])("; ".join(map(str, errors)))
    return opened, errors


def begin_repository(opened: Opened) -> None:
    """Make a repository that does not exist yet."""
    if opened.snapshots:
        return
    try:
        opened.restic.list_snapshots()
    except Missing:
        opened.restic.run("init", seconds=OPEN_SECONDS)


def _despite_dead_locks[T](work: Callable[[], T], repositories: Sequence[Opened], orders: Orders) -> T:
    """Do some work, and again without dead locks if it meets a lock.

    Each call of restic spends half a second on its key, so the locks are read only when one is in the way.
    """
    try:
        return work()
    except Locked:
        for opened in repositories:
            _remove_dead_locks(opened.restic, orders)
    return work()


def _remove_dead_locks(restic: Restic, orders: Orders) -> None:
    """Remove the locks if all their processes have ended.

    restic itself waits half an hour for the lock of another machine. The lock of a machine outside of the cluster stays.
    """
    cluster = orders.read()
    locks = restic.list_locks()
    nodes = {node.partition(".")[0].lower(): node for node in cluster.nodes}

    def is_dead(machine: str, pid: int) -> bool:
        node = nodes.get(machine.partition(".")[0].lower())
        if node is None:
            return False
        if node not in cluster.alive():
            return True
        try:
            program = orders.reach(node).ask(node_files.read_file, Path(f"/proc/{pid}/comm"))
        except HaError:
            return False
        return program is None or not program.startswith("restic")

    if locks:
        options = ["--remove-all"] if all(is_dead(*lock) for lock in locks) else []
        restic.run("unlock", *options, seconds=OPEN_SECONDS)


def take_point(project: str, name: str, record: Record, settings: Settings, orders: Orders) -> Taken:
    """Save a project as one restore point."""
    (first, *others), errors = open_repositories(settings.list_repositories(project), orders)
    begin_repository(first)
    holders, lacking = _find_holders(record, orders)
    saved = {one.host for one in first.snapshots}
    own = [image for image in record.images if not image.digest]
    images = dict(_find_images([image.id for image in own if points.name_image(image.id) not in saved], record, orders))
    lost = [image.name for image in own if image.id and image.id not in images and points.name_image(image.id) not in saved]
    orders.say(f"{project}: saving {len(holders)} folders and stores, and {len(images)} images, in {first.restic.name}")
    sink = IntoRepository(first.repository, name)
    gathered = _despite_dead_locks(partial(gather_parts, project, holders, images, sink, orders), (first,), orders)
    _refuse_moves(holders, record, orders)
    manifest = Manifest(record, gathered.parts, settings)
    size = sum(part["bytes"] for part in gathered.parts.values())
    number = reserve_number(project, (first, *others), orders.host)
    tags = [(points.POINT, name), (points.NUMBER, number), (points.BYTES, size)]
    if lacking:
        tags.append((points.LACKS, len(lacking)))
    tags += ((points.IMAGE, points.name_image(image.id)) for image in own)
    options = f"--host={points.MANIFEST}", "--stdin", f"--stdin-filename={MANIFEST_FILE}", *(f"--tag={key}={value}" for key, value in tags)
    first.restic.run("backup", "--quiet", *options, text=dump_manifest(manifest))
    notes = [*gathered.notes, *(f"{error}, so it lacks this backup" for error in errors)]
    if gathered.paused > SHORT_PAUSE:
        notes.append(f"the writers of its folders were paused for {gathered.paused:.1f} s; a folder by snapshots needs a shorter pause")
    names, failures = _spread_point(first, others, settings.keep, orders)
    failures += (f"no node has the image {image}, so the backup lacks it; build it, and run `osvc-ha update {project}`" for image in lost)
    return Taken(size, gathered.paused, names, notes, [*(f"{why}, so the backup lacks it" for why in lacking), *failures])


def reserve_number(project: str, opened: Sequence[Opened], host: Host) -> int:
    """Return the number of a new point. The cluster remembers it, because a repository with later points may be away."""
    # Without a remembered number, the time is above the numbers of any repository.
    last = int(find_number(project, OF_BACKUPS, LAST_NUMBER, host) or host.now())
    number = 1 + max([last, *(point.number for one in opened for point in one.points)])
    Sec(locate_object(project, OF_BACKUPS), host).put(LAST_NUMBER, encode_value(number))
    return number


def _find_holders(record: Record, orders: Orders) -> tuple[dict[Place, str], list[str]]:
    """Return the node that has each place, and why others have none. What stays on a lost node must not keep the rest from being saved."""
    holders = {}
    lacking = []
    for place in record.places:
        try:
            holders[place] = find_holder(place, record, orders)
        except ApplyError as error:
            if place.service and not place.node:
                raise
            lacking.append(str(error))
    return holders, lacking


def _refuse_moves(holders: dict[Place, str], record: Record, orders: Orders) -> None:
    """Raise ApplyError if a service has moved. A node that has lost a service has older files than its stores."""
    for place, node in holders.items():
        if not place.is_written or place.system:
            continue
        now = find_holder(place, record, orders)
        if now != node:
            raise ApplyError(f"{place.service} has moved from {node} to {now} during the backup; repeat this command")


def _find_images(ids: Sequence[str], record: Record, orders: Orders) -> Iterator[tuple[str, str]]:
    # This node comes first, because one of another release does not answer.
    nodes = sorted(orders.read().alive(), key=lambda node: (node != orders.local, node != record.home))
    for identity in dict.fromkeys(ids):
        if (node := next((node for node in nodes if read_image_id(DOCKER, identity, orders, node)), None)) is not None:
            yield identity, node


def _spread_point(first: Opened, others: Sequence[Opened], keep: int, orders: Orders) -> tuple[list[str], list[str]]:
    """Give the other repositories the newest point, and remove the old ones. Return those that have it, and what has failed."""
    first = first._replace(snapshots=first.restic.list_snapshots())
    newest = list(points.list_own(first.points[-1:], first.snapshots))
    having = [first]
    failures = []
    for other in others:
        try:
            _despite_dead_locks(partial(_copy_snapshots, first.repository, other.repository, newest, orders), (first, other), orders)
            having.append(other)
        except HaError as error:
            failures.append(str(error))

    def remove_outdated(number: int) -> str | None:
        opened = having[number]
        snapshots = opened.snapshots if opened is first else [*opened.snapshots, *newest]
        try:
            if ids := [one.id for one in points.list_outdated(snapshots, keep)]:
                _despite_dead_locks(partial(opened.restic.run, "forget", "--quiet", "--prune", *ids), (opened,), orders)
        except HaError as error:
            return str(error)
        return None

    failures += filter(None, of_each(remove_outdated, range(len(having))).values())
    return sorted(opened.restic.name for opened in having), failures


def _copy_snapshots(source: Repository, target: Repository, snapshots: Sequence[Snapshot], orders: Orders) -> None:
    """Copy snapshots to another repository. restic has one set of options for ssh, so the node with the source makes the copy."""
    node = source.url.removeprefix(ON_NODE)
    orders.reach(node, SECONDS).ask(copy_own_snapshots, target, [one.id for one in snapshots], node)


@answerable
def copy_own_snapshots(host: Host, target: Repository, ids: Sequence[str], local: str) -> None:
    """Copy snapshots from this node's repository."""
    Restic(target, local, host).copy_from(locate_on_node(target.project), ids)


@answerable
def try_repository(host: Host, repository: Repository, local: str) -> None:
    """Raise HaError unless this node reads a repository."""
    Restic(repository, local, host).list_snapshots()


def choose_point(opened: Sequence[Opened], name: str, project: str) -> tuple[Opened, points.Point]:
    """Return a point by its name, or the newest. ConfigError without it."""
    found = [(one, point) for one in opened for point in one.points if name in ("", point.name)]
    if not found:
        where = " and ".join(one.restic.name for one in opened)
        remedy = f"`osvc-ha backup {project} --list` shows the backups" if name else f"take one: `osvc-ha backup {project}`"
        wanted = f"backup {name}" if name else "backup"
        raise ConfigError(f"{where}: no {wanted} of {project} is there; {remedy}")
    return max(found, key=lambda pair: pair[1].number)


def find_newest_whole(opened: Sequence[Opened]) -> points.Point | None:
    """Return the newest point that lacks nothing."""
    return max((point for one in opened for point in one.points if point.is_whole), default=None)


def read_manifest(opened: Opened, point: points.Point) -> Manifest:
    """Return what a point has."""
    return load_manifest(opened.restic.run("dump", "--no-lock", "--quiet", point.manifest, MANIFEST_FILE), point.name)
