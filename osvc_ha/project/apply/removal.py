"""Takes services off all nodes, with their objects and files. Their data is set aside, where no later service of the same name finds it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from osvc_ha.admin.operations.filling import MARKS
from osvc_ha.admin.operations.folders import way_of
from osvc_ha.agents.orders import WAITING_AT_ONCE, Orders
from osvc_ha.agents.service_login import Sec, kept_at
from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.conventions import MIRROR_DISK, PURGED, SNAPSHOT_DISK, locate_carried, locate_folder
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.labels import ENABLE, discover
from osvc_ha.cluster.networks import find_network, has_table
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.cluster.types import Cluster, Object, filled, short_name
from osvc_ha.host import Host
from osvc_ha.machine import kept_logs, node_files
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import HaError, NotConverged, UnsafePlan
from osvc_ha.planner.records import Format
from osvc_ha.plugins.copies import load_copies
from osvc_ha.project.backup.points import name_point
from osvc_ha.project.containers import find_store_system, list_containers
from osvc_ha.project.records import OF_DEPLOYS, locate_object, name_key, read_document, store_values

from .versions import forget_earlier, name_kept_images

OURS = "/var/lib/osvc_ha/"
REMOVED = "/var/lib/osvc_ha/removed"
OF_REMOVALS = "osvc-ha-removal"
KEY = "services"
CLOSE_SECONDS = 20.0


class Left(NamedTuple):
    """Describes data that stays on a node."""

    node: str
    path: str
    size: int


class Traces(NamedTuple):
    """Names what a purged service leaves: its files and folders on each node, its containers' logs, and its cfg and sec objects."""

    data: Sequence[str]
    containers: Sequence[str]
    objects: Sequence[str]


TRACES_FORMAT = Format(Traces, 1)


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
    for folder in filter(None, folders):
        if folder.startswith(OURS) and name in folder:
            yield folder
        elif find_store_system(service):
            # The user has chosen this directory, so only a part of it is ours.
            yield f"{folder}/{PURGED}"
    yield from (locate_folder(service.path),) if way_of(service.config) and "folder" not in service.env else ()
    yield locate_carried(service.path)
    if (settings := service.env.get("settings", "")).startswith(f"/etc/osvc_ha/{name}."):
        yield settings


def measure_data(paths: Sequence[str], orders: Orders) -> list[Left]:
    """Return those of these paths that each node has. Of a folder with a file system of its own, that file counts."""
    mounted = [f"{path}/{disk}" for path in paths for disk in (SNAPSHOT_DISK, MIRROR_DISK)]

    def measure(node: str) -> list[Left]:
        sizes = orders.reach(node, LONGEST).ask(node_files.measure_trees, paths, mounted)
        return [Left(node, path, size) for path, size in sizes.items()]

    return [left for several in of_each(measure, orders.read().alive() if paths else ()).values() for left in several]


def describe_data(left: Sequence[Left], verb: str) -> Iterator[str]:
    """Yield a sentence for each folder."""
    return (f"{one.node} {verb} {one.path}, {spell_size(one.size)}" for one in left)


def spell_size(size: int) -> str:
    """Return bytes for people."""
    return f"{size / 2**30:.1f} GB" if size >= 2**30 else f"{size / 2**20:.1f} MB"


def _locate_note(name: str) -> tuple[str, str]:
    """Return the namespace and the name of the sec object with the traces. name: a project, or a service's path."""
    return read_namespace(name), "-".join((OF_REMOVALS, *name.split("/")[2:]))


def find_unfinished(name: str, host: Host) -> dict[str, Traces]:
    """Return the services of a removal that was interrupted. The agents may have forgotten them. name: a project, or a service's path."""
    documents = read_document(*_locate_note(name), KEY, host) or {}
    return TRACES_FORMAT.convert_named(documents, name_key(*_locate_note(name), KEY))


def list_traces(name: str, paths: Sequence[str], orders: Orders) -> dict[str, Traces]:
    """Return what these services would leave, and what those of an interrupted removal have left."""
    cluster = orders.read()
    gone = {path: traces for path, traces in find_unfinished(name, orders.host).items() if path not in cluster.objects}
    return {**gone, **{path: _describe_traces(cluster.objects[path]) for path in paths if path in cluster.objects}}


def _describe_traces(service: Object) -> Traces:
    objects = [f"{read_namespace(service.path)}/{kind}/{service.name}-compose" for kind in ("cfg", "sec") if PROJECT in service.env]
    containers = [one.name for one in list_containers(service) if one.engine == DOCKER]
    return Traces(list(list_data(service)), containers, [kept_at(service.path), *objects])


def remove_services(name: str, paths: Sequence[str], orders: Orders, is_whole: bool = True) -> str:
    """Purge services, and return the folder in which each node has their data.

    name: their project, or the path of the only one. is_whole: nothing of that project stays.
    """
    traces = list_traces(name, paths, orders)
    services = {path: one for path, one in orders.read().objects.items() if path in paths}
    store_values(*_locate_note(name), {KEY: {path: TRACES_FORMAT.describe(one) for path, one in traces.items()}}, orders)
    # An application revokes its logins at its store, and leaves its network.
    stores = [path for path, service in services.items() if find_store_system(service)]
    networks = [path for path, service in services.items() if has_table(service) and path not in stores]
    for own in ([path for path in services if path not in (*stores, *networks)], networks, stores):
        close_listeners(own, orders)
        orders.for_each(_purge, own, "removing", WAITING_AT_ONCE)
    aside = f"{REMOVED}/{short_name(name) if '/' in name else name}-{name_point(orders.host.now())}"
    of_each(partial(_clean_node, traces, aside, orders), _list_nodes(orders.read()))
    objects = [path for one in traces.values() for path in one.objects]
    if "/" in name:
        forget_earlier(name, orders)
    elif is_whole:
        objects.append(locate_object(name, OF_DEPLOYS))
    delete_objects(objects, orders)
    delete_objects([locate_object(*_locate_note(name))], orders)
    return aside


def delete_objects(paths: Sequence[str], orders: Orders) -> None:
    """Delete cfg and sec objects. Agent 3 does that later, and would take a new object of the same name along."""
    objects = [Sec(path, orders.host) for path in paths]
    for one in objects:
        one.delete()
    if not orders.host.wait(lambda: not any(one.exists() for one in objects), orders.seconds, 0.2):
        raise NotConverged(f"the agents have not deleted all of {', '.join(paths)} after {orders.seconds:g} s")


def _list_nodes(cluster: Cluster) -> Sequence[str]:
    for node in sorted(cluster.nodes.keys() - {*cluster.alive()}):
        raise UnsafePlan(f"{node} is down, and would bring the services back; start it, or take it out of the cluster: docs/runbooks.md")
    return cluster.alive()


@contextmanager
def _unless_gone(path: str, orders: Orders) -> Iterator[None]:
    """The agents go on with the purge of an interrupted removal, so a service may disappear at any time."""
    try:
        yield
    except HaError:
        if path in orders.read().objects:
            raise


def close_listeners(paths: Sequence[str], orders: Orders) -> None:
    """HAProxy keeps its last listeners if their services only disappear. Compose may need those ports next."""
    listeners = discover(orders.read()).listeners
    own = [listener for listener in listeners if listener.path in paths]
    ports = {listener.port for listener in own} - {listener.port for listener in listeners if listener.path not in paths}

    def close(path: str) -> None:
        with _unless_gone(path, orders):
            orders.set_values(path, {ENABLE: "false"})

    of_each(close, {listener.path for listener in own}, WAITING_AT_ONCE)

    def is_listening(node: str) -> bool:
        return not ports.isdisjoint(orders.reach(node).ask(list_haproxy_ports))

    if ports and not orders.host.wait(lambda: not any(of_each(is_listening, orders.read().alive()).values()), CLOSE_SECONDS, 0.3):
        orders.say(f"HAProxy still listens on some of the ports {', '.join(map(str, sorted(ports)))}; `osvc-ha status` says why")


@answerable
def list_haproxy_ports(host: Host) -> set[int]:
    """Return the ports on which HAProxy listens here."""
    rows = (row.split() for row in host.run(["ss", "-Hltnp"]).out.splitlines() if '"haproxy"' in row)
    return {int(row[3].rpartition(":")[2]) for row in rows}


def _purge(orders: Orders, path: str) -> None:
    orders.say(f"{path}: purging")
    with _unless_gone(path, orders):
        orders.clear(path)

    def is_gone() -> bool:
        _list_nodes(cluster := orders.read())
        return path not in cluster.objects

    orders.host.wait(lambda: is_gone() or orders.attempt_purge(path), orders.seconds, 2.0)
    if not orders.host.wait(is_gone, orders.seconds, 0.5):
        raise NotConverged(f"{path}: is not purged after {orders.seconds:g} s; `om {path} logs` says why")


def _clean_node(traces: Mapping[str, Traces], aside: str, orders: Orders, node: str) -> None:
    moves = {path: f"{aside}/{'.'.join(path.split('/')[-2:])}" for one in traces.values() for path in one.data}
    orders.reach(node).ask(node_files.remove_trees, [str(MARKS / short_name(path)) for path in traces])
    if containers := {path: one.containers for path, one in traces.items() if one.containers}:
        orders.reach(node).ask(_clean_docker, containers)
    orders.reach(node, LONGEST).ask(set_aside, moves)


@answerable
def set_aside(host: Host, moves: Mapping[str, str]) -> None:
    """Move each of these files and folders to its new path. An empty folder is only removed."""
    for old, new in moves.items():
        disk = f"{old}/{SNAPSHOT_DISK}"
        if os.path.ismount(disk):
            node_files.run_program(["umount", disk], host)
        load_copies().detach_mirror(old, host)
        host.remove_directory(Path(old))
        if os.path.exists(old):
            node_files.close_folder(host, Path(new).parent)
            node_files.run_program(["mv", "--no-target-directory", "--", old, new], host)


@answerable
def _clean_docker(host: Host, containers: Mapping[str, Sequence[str]]) -> None:
    """Remove what Docker keeps of services, as far as it will. containers: a service's path -> their names."""
    docker = Docker(host)
    repositories = tuple(f"{name_kept_images(path)}:" for path in containers)
    with suppress(EngineError):
        if root := docker.read_setup().root:
            for name in chain.from_iterable(containers.values()):
                shutil.rmtree(Path(root, kept_logs.FOLDER, name), ignore_errors=True)
        for name in docker.list_image_names():
            if name.startswith(repositories):
                with suppress(EngineError):
                    docker.remove_image(name)
    remove_volumes(host, list(containers))


@answerable
def remove_volumes(host: Host, paths: Sequence[str]) -> None:
    """Remove the volumes of these services, as far as Docker will. They only lead into the replicated folders."""
    docker = Docker(host)
    prefixes = tuple(f"osvc-ha.{short_name(path)}." for path in paths)
    with suppress(EngineError):
        for name in docker.list_volumes():
            if name.startswith(prefixes):
                with suppress(EngineError):
                    docker.remove_volume(name)


def delete_data(paths: Sequence[str], orders: Orders) -> None:
    """Delete these folders on each node."""
    of_each(lambda node: orders.reach(node, LONGEST).ask(node_files.remove_trees, paths), orders.read().alive())
