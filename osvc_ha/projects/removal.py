"""Takes services off all nodes, with their objects and files. Their data is set aside, where no later service of the same name finds it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Dict, List, NamedTuple

from osvc_ha.agents.service_login import Sec, kept_at
from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.conventions import SNAPSHOT_DISK, locate_carried, locate_folder
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.networks import find_network, has_table
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.cluster.types import Cluster, Object, filled, short_name
from osvc_ha.machine import kept_logs
from osvc_ha.machine.parallel import of_each
from osvc_ha.operations.file_copies import LONGEST
from osvc_ha.operations.filling import MARKS
from osvc_ha.operations.folders import way_of
from osvc_ha.operations.orders import WAITING_AT_ONCE, Orders
from osvc_ha.planner.errors import NotConverged, UnsafePlan

from .containers import DOCKER, find_store_system, list_containers
from .points import name_point
from .records import OF_DEPLOYS, locate_object
from .versions import name_kept_images

OURS, REMOVED = "/var/lib/osvc_ha/", "/var/lib/osvc_ha/removed"
# The arguments are pairs of a path and its new one.
SET_ASIDE = f"""while test $# != 0; do
    if test -e "$1"; then
        ! mountpoint -q "$1/{SNAPSHOT_DISK}" || umount "$1/{SNAPSHOT_DISK}" || exit
        rmdir "$1" 2>/dev/null || {{ install -d -m700 "${{2%/*}}" && mv -T "$1" "$2"; }} || exit
    fi
    shift 2
done"""


class Left(NamedTuple):
    """Describes data that stays on a node."""

    node: str
    path: str
    size: int


def refuse_removal(paths: Sequence[str], cluster: Cluster) -> None:
    """Raise UnsafePlan if another service needs one of these."""
    for path, service in cluster.objects.items():
        needed = {find_network(service), *(binding.store for binding in bindings_of(service)[0]), service.env.get("etcd", "")}
        for other in sorted(needed & {*paths}) if path not in paths else ():
            raise UnsafePlan(f"{path} uses {other}; remove {path} first, or its binding")


def list_data(service: Object) -> Iterator[str]:
    """Yield the files and folders of a service that a purge leaves on each node."""
    name = short_name(service.path)
    folders = (filled(service.env.get(key, ""), service) for key in ("folder", "directory"))
    yield from (folder for folder in folders if folder.startswith(OURS) and name in folder)
    yield from (locate_folder(service.path),) if way_of(service.config) and "folder" not in service.env else ()
    yield locate_carried(service.path)
    if (settings := service.env.get("settings", "")).startswith(f"/etc/osvc_ha/{name}."):
        yield settings


def measure_data(paths: Sequence[str], orders: Orders) -> List[Left]:
    """Return those of these paths that each node has. Of a folder by snapshots, the file with its file system counts."""

    def measure(node: str) -> List[Left]:
        rows = (line.split("\t") for line in orders.attempt(["du", "-sxB1", "--", *paths], node, LONGEST).out.splitlines())
        return [Left(node, path, int(size)) for size, path in rows]

    return [left for several in of_each(measure, orders.read().alive() if paths else ()).values() for left in several]


def remove_services(paths: Sequence[str], project: str, orders: Orders) -> str:
    """Purge services, and return the folder in which each node has their data. project: "" unless all of one goes."""
    services = {path: orders.read().object(path) for path in paths}
    # An application revokes its logins at its store, and leaves its network.
    for rank in range(3):
        own = [path for path, service in services.items() if (2 if find_store_system(service) else has_table(service)) == rank]
        orders.for_each(_purge, own, "removing", WAITING_AT_ONCE)
    for path in (
        *(name for service in services.values() for name in _list_objects(service)),
        *[locate_object(project, OF_DEPLOYS)] * bool(project),
    ):
        Sec(path, orders.host).delete()
    aside = f"{REMOVED}/{project or short_name(paths[0])}-{name_point(orders.host.now())}"
    of_each(partial(_clean_node, list(services.values()), aside, orders), orders.read().alive())
    return aside


def _purge(orders: Orders, path: str) -> None:
    orders.say(f"{path}: purging")
    orders.clear(path)

    def is_gone() -> bool:
        return path not in orders.read().objects

    # An agent refuses the order while it works on another one.
    orders.host.wait(lambda: is_gone() or not orders.attempt(["om", path, "purge"]).code, orders.seconds, 2.0)
    if not orders.host.wait(is_gone, orders.seconds, 0.5):
        raise NotConverged(f"{path}: is not purged after {orders.seconds:g} s; see `om {path} logs`, and repeat this command")


def _list_objects(service: Object) -> Iterator[str]:
    yield kept_at(service.path)
    if PROJECT in service.env:
        yield from (f"{read_namespace(service.path)}/{kind}/{service.name}-compose" for kind in ("cfg", "sec"))


def _clean_node(services: Sequence[Object], aside: str, orders: Orders, node: str) -> None:
    moves: Dict[str, str] = {path: f"{aside}/{'.'.join(path.split('/')[-2:])}" for service in services for path in list_data(service)}
    marks = [str(MARKS / short_name(service.path)) for service in services]
    lines = [shlex.join(("rm", "-rf", "--", *marks))]
    if names := [one.name for service in services for one in list_containers(service) if one.engine == DOCKER]:
        lines.append(f'cd "$(docker info --format={{{{.DockerRootDir}}}})/{kept_logs.FOLDER}" && rm -rf -- {shlex.join(names)}')
        for service in services:
            # These volumes only lead into the replicated folder.
            lines.append(
                f"docker volume ls -q | grep {shlex.quote(f'^osvc-ha[.]{short_name(service.path)}[.]')} | xargs -r docker volume rm"
            )
            lines.append(f"docker images --format={{{{.Repository}}}}:{{{{.Tag}}}} {name_kept_images(service.path)} | xargs -r docker rmi")
    orders.attempt(["sh", "-c", "\n".join(lines)], node)
    orders.run(["sh", "-c", SET_ASIDE, "sh", *(word for pair in moves.items() for word in pair)], node, LONGEST)


def delete_data(paths: Sequence[str], orders: Orders) -> None:
    """Delete these folders on each node."""
    of_each(lambda node: orders.run(["rm", "-rf", "--one-file-system", "--", *paths], node, LONGEST), orders.read().alive())
