"""A version of a service: its config, the values of its cfg and sec objects, and its images. An update keeps the one that it replaces."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.image_copies import Wanted, supply_image
from osvc_ha.admin.operations.undoing import Undoing
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.images import strip_algorithm
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.cluster.types import Object, Sections, filled
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER, PODMAN
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.records import Format
from osvc_ha.project.containers import find_container_on, list_containers, list_nodes
from osvc_ha.project.records import OF_DEPLOYS, find_stored, store_values

MIGRATIONS = "a database's migration is not undone by a return to the older version"


class Version(NamedTuple):
    """Holds a version. images: name -> id. containers: node -> the ids of those that ran it. replaced: when, by the clock.

    frozen: the nodes whose instance a person had frozen.
    """

    path: str
    config: Sections
    objects: Mapping[str, Mapping[str, str]]
    images: Mapping[str, str]
    containers: Mapping[str, Sequence[str]]
    replaced: float
    frozen: Sequence[str] = ()


VERSION_FORMAT = Format(Version, 1)


def read_version(service: Object, keys: Mapping[str, Collection[str]], now: float, orders: Orders) -> Version:
    """Return what runs. keys: object -> the keys that are about to change. A tag may mean another image by now, so containers tell."""
    objects = {path: {key: value for key in names if (value := Sec(path, orders.host).read_plain(key))} for path, names in keys.items()}
    ids: dict[str, str] = {}
    containers: dict[str, list[str]] = {}
    for node in list_nodes(service, orders.read()):
        for container in list_containers(service):
            if found := find_container_on(node, container.engine, container.name, orders):
                ids[filled(service.config[container.rid]["image"], service)] = found.image_id
                running = containers.setdefault(node, [])
                if found.is_running:
                    running.append(found.id)
    frozen = [node for node, instance in service.instances.items() if instance.frozen]
    return Version(service.path, {name: dict(keys) for name, keys in service.config.items()}, objects, ids, containers, now, frozen)


def _name_key(path: str) -> str:
    return f"before.{path.rpartition('/')[2]}"


def find_engine(config: Sections) -> str:
    """Return what runs a service's containers."""
    return PODMAN if any(keys.get("type") == PODMAN for keys in config.values()) else DOCKER


def name_kept_images(path: str) -> str:
    """Return the name under which a service's earlier images are kept. Each has a tag of its own."""
    return f"osvc-ha-before/{re.sub('[^a-z0-9]+', '-', path.lower())}"


def keep_versions(versions: Sequence[Version], orders: Orders, undoing: Undoing) -> None:
    """Remember versions before they are replaced, so that a rollback also works when this node is lost meanwhile."""
    if versions:
        undoing.note(partial(_store_versions, {version.path: find_earlier(version.path, orders.host) for version in versions}))
        _store_versions({version.path: version for version in versions}, orders)


def _store_versions(versions: Mapping[str, Version | None], orders: Orders) -> None:
    """Their images get a name, because `docker image prune` removes those without one."""
    values = {_name_key(path): version and VERSION_FORMAT.describe(version) for path, version in versions.items()}
    store_values(read_namespace(next(iter(versions))), OF_DEPLOYS, values, orders)
    kept = [version for version in versions.values() if version]
    for engine in {find_engine(version.config) for version in kept}:
        names = {
            f"{name_kept_images(version.path)}:{number}": image_id
            for version in kept
            if find_engine(version.config) == engine
            for number, image_id in enumerate(version.images.values(), 1)
        }
        _keep_images(engine, names, orders)


def _keep_images(engine: str, names: Mapping[str, str], orders: Orders) -> None:
    """Name these images on each node that has them, under whichever id. names: name -> the id on a node that has run it."""
    stores = {node: images.open_images(engine, orders, node) for node in orders.read().alive()}
    listed = of_each(lambda node: stores[node].list_images(), stores)
    identities = {strip_algorithm(image.id): image.identity for found in listed.values() for image in found}

    def keep(node: str) -> None:
        own_ids = {image.identity: image.id for image in listed[node]}
        for name, image_id in names.items():
            if own_id := own_ids.get(identities.get(strip_algorithm(image_id), "")):
                stores[node].note_ids({image_id, own_id})
                # A build may have deleted it meanwhile.
                with suppress(EngineError):
                    stores[node].name_image(own_id, name)

    of_each(keep, stores)


def find_earlier(path: str, host: Host) -> Version | None:
    """Return the version before a service's last update; None if it has had none."""
    return find_stored(VERSION_FORMAT, read_namespace(path), OF_DEPLOYS, _name_key(path), host)


def forget_earlier(path: str, orders: Orders) -> None:
    """Keep a later service of the same name from returning to this one's version."""
    if find_earlier(path, orders.host):
        _store_versions({path: None}, orders)


def restore_inputs(version: Version, orders: Orders) -> None:
    """Give the objects a version's values, and each image's name its meaning. The config is left to the caller."""
    for path, values in version.objects.items():
        if values:
            orders.store(path, values)
    engine = find_engine(version.config)
    cluster = orders.read()
    nodes = [node for node in cluster.object(version.path).scope if node in cluster.alive()]
    for name, image_id in version.images.items():
        earlier = images.locate_image(engine, image_id, orders)
        if earlier is None:
            raise ApplyError(f"no node has the earlier image of {name}; pull or build it, and update to it")
        of_each(partial(_name_image, earlier._replace(reference=name), orders), nodes)


def _name_image(wanted: Wanted, orders: Orders, node: str) -> None:
    try:
        supply_image(wanted, images.open_images(wanted.source.engine, orders, node), orders.say)
    except ApplyError, Unreached:
        # A node that was lost meanwhile must not keep the others from returning.
        if node in orders.read().alive():
            raise
