"""Cleans this node up when a change has ended. Data is only set aside."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.filling import Mark
from osvc_ha.admin.operations.folders import data_of
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.containers import list_images
from osvc_ha.cluster.images import PINNED
from osvc_ha.cluster.imported import FOLDERS
from osvc_ha.cluster.projects import list_imported
from osvc_ha.cluster.stores import KINDS
from osvc_ha.cluster.types import Object, filled
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.plugins.adoption import load_adoption
from osvc_ha.plugins.containers import remove_containers
from osvc_ha.project.backup.staging import STAGING
from osvc_ha.project.ledger import files
from osvc_ha.project.plan.head import Head
from osvc_ha.project.plan.revision import Revision, Store, Verb, name_moved, read_version, stamp_part, strip_generation
from osvc_ha.project.plan.steps import name_tidy

from . import old_directory, scratch_servers, trees
from .generations import choose_generation, read_planned_config
from .removal import REMOVED, set_aside


@answerable
def tidy_node(host: Host, project: str) -> list[str]:
    """Clean up after the revisions that no longer count, and return where data was set aside."""
    orders = Orders(LONGEST, lambda line: None, host)
    head = files.read_vote(project, host).head
    assert not head.trying
    current = files.read_revision(project, head.current, host) if head.current else None
    kept = [files.read_revision(project, name, host) for name in head.names]
    scratch_servers.remove_servers(project, host)
    if not head.placings:
        host.remove_tree(Path(os.path.realpath(STAGING), project))
    aside = []
    if current:
        aside = _set_replaced_aside(project, current, head, orders)
        _remove_marks(current, host)
        _note_images(current, orders)
        _name_images(current, orders)
        if current.record and current.record.home == orders.local and not head.found.containers:
            old_directory.lock_directory(current.record, project, host)
    with files.lock_part(project, files.PREPARED, host, LONGEST):
        trees.remove_unused(project, {tree.sum for one in kept for part in one.parts.values() for tree in part.files.trees}, host)
        remove_unpinned_images(project, orders)
        prepared = files.read_prepared(project, host)
        parts = current.parts if current else {}
        # A prune may take the images of any other revision, so a rollback looks for them again.
        fetched = {path: [stamp_part(part)] for path, part in parts.items() if prepared.has_fetched(path, part)}
        installed = {path: stamp for path, stamp in prepared.installed.items() if path in parts}
        files.write_prepared(project, replace(prepared, fetched=fetched, installed=installed, tidied=name_tidy(head)), host)
    return aside


@answerable
def forget_project(host: Host, project: str, name: str) -> None:
    """Remove what this node has kept for a project whose services are gone. name: of the revision that has removed it."""
    revision = files.read_revision(project, name, host)
    scratch_servers.remove_servers(project, host)
    if revision.record and revision.verb is Verb.REMOVE:
        old_directory.unlock_directory(revision.record, host)
    host.remove_tree(files.PROJECTS / project / trees.TREES)
    host.remove(files.PROJECTS / project / files.PREPARED)
    remove_unpinned_images(project, Orders(LONGEST, lambda line: None, host))


def _remove_marks(current: Revision, host: Host) -> None:
    """A mark lets the next import replace a target."""
    for path, service in current.services.items():
        for name in service.config["env"].get(FOLDERS, "").split():
            if name_moved(path, name) in current.moved:
                Mark(path, f"folder.{name}", host).remove()
    for path in current.stores:
        Mark(path, "store", host).remove()


def _note_images(current: Revision, orders: Orders) -> None:
    """Let this node know each image by the revision's id, which a backup and `leave` ask for.

    A build with the same files has a new id, and no node fetches what it has already.
    """
    here = images.open_images(DOCKER, orders)
    for pin in {pin for part in current.parts.values() for pin in part.pins if pin.id}:
        if found := here.find_image(pin.reference):
            here.note_ids({found.id, pin.id})


def _name_images(current: Revision, orders: Orders) -> None:
    """Let each image's name mean what runs. Otherwise an update from this node would bring an older one back.

    The node with the project's directory keeps its names, because they are its user's.
    """
    if orders.local == current.source:
        return
    here = images.open_images(DOCKER, orders)
    for pin in {pin for part in current.parts.values() for pin in part.pins if "@" not in pin.name and pin.name != pin.reference}:
        if found := here.find_image(pin.reference):
            here.name_image(found.id, pin.name)


def remove_unpinned_images(own: str, orders: Orders) -> None:
    """Remove our names of the images that no revision of any project, and no service, has any more. own: the caller's project."""
    host = orders.host
    cluster = orders.read()
    used = {reference for service in cluster.objects.values() for reference in list_images(service, cluster.local)}
    for project in files.list_known(host):
        vote = files.read_vote(project, host)
        if project != own and files.is_writing(project, host):
            # It may have named an image for a revision that it has not stored yet.
            return
        for name in vote.head.names:
            used.update(pin.reference for part in files.read_revision(project, name, host).parts.values() for pin in part.pins)
    docker = Docker(host)
    tags = {reference.rpartition("/")[2] for reference in used}
    for name in docker.list_image_names():
        if PINNED in name and name.rpartition("/")[2] not in tags:
            with suppress(EngineError):
                docker.remove_image(name)


def _set_replaced_aside(project: str, current: Revision, head: Head, orders: Orders) -> list[str]:
    """Move the data that a restore has replaced, or that a failed one has brought."""
    cluster = orders.read()
    aside = f"{REMOVED}/{project}-before-{head.last}"
    paths: list[str] = []
    for path in list_imported(project, cluster):
        service = cluster.objects[path]
        if path in current.services and read_version(service) == current.services[path].version and cluster.is_placed(path):
            paths += _list_other_generations(data_of(path), service.env.get(FOLDERS, "").split(), orders.host)
    for path, store in current.stores.items():
        found = cluster.objects.get(path)
        if found and read_version(found) == store.version:
            paths += _forget_other_generations(found, store, orders)
    set_aside(orders.host, {path: f"{aside}/{'.'.join(path.split('/')[-3:])}" for path in paths})
    return [aside] if os.path.exists(aside) and paths else []


def _list_other_generations(folder: str, names: Collection[str], host: Host) -> list[str]:
    bases = set(map(strip_generation, names))
    return [f"{folder}/{name}" for name in host.names(Path(folder)) if name not in names and strip_generation(name) in bases]


def _forget_other_generations(service: Object, store: Store, orders: Orders) -> Iterator[str]:
    directory = filled(service.env["directory"], service)
    if not os.path.isdir(directory):
        # A member that was cut off may still run in the directory before it.
        return
    folder, name = os.path.split(directory)
    for other in _list_other_generations(folder, [name], orders.host):
        values = choose_generation(service, store.kind, other.removeprefix(strip_generation(other)))
        config = read_planned_config(service, store.kind, values)
        remove_containers(config, orders.host)
        load_adoption(KINDS[store.kind].system).forget(config, orders.read(), orders.host)
        yield other
