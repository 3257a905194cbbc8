"""Describes what an import makes of a project, so that any node can back it up or give it back to Compose."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping

from osvc_ha.admin.operations.images import find_pulled_digest
from osvc_ha.agents.sources.images import find_image
from osvc_ha.cluster.conventions import locate_carried
from osvc_ha.cluster.images import ID
from osvc_ha.cluster.imported import DATA, OWNER, PARTS
from osvc_ha.cluster.stores import KINDS
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.project.plan.record import Image, Place, Record
from osvc_ha.project.plan.revision import Store
from osvc_ha.project.translate.containers import TIME, Container, is_within
from osvc_ha.project.translate.groups import Group
from osvc_ha.project.translate.own_image import AdoptedStore
from osvc_ha.project.translate.project import File
from osvc_ha.project.translate.proxy import FILES

from .deploying import Deployment
from .output import SETTINGS, spell_choices


def describe_project(deployment: Deployment, stores: Mapping[str, Store]) -> Record:
    """Return the record. stores: those of the same revision."""
    folder = deployment.source.folder
    result = deployment.result
    project = result.project
    choices = result.choices
    compose_files = [os.path.normpath(folder / file) for file in choices.files]
    services: list[tuple[Container, str]] = [(container, group.path) for group in result.groups for container in group.containers]
    services += [(result.proxy.container, result.proxy.path)] if result.proxy else []
    services += ((store.container, path) for path, store in result.stores.items())
    places = sorted({place.source or place.title: place for place in reversed(list(_list_places(deployment, stores)))}.values())
    files = {**deployment.source.files, **project.files, str(folder / SETTINGS): File(spell_choices(choices), 0o644)}
    return Record(
        project.name,
        choices.home,
        project.directory,
        str(folder),
        compose_files,
        choices.profile,
        {path: (file.text, file.mode, file.owner) for path, file in files.items()},
        [container.name for container, _ in services],
        places,
        _list_images(services, stores, deployment),
        variables={path: store.container.variables for path, store in result.stores.items()},
    )


def _list_images(services: list[tuple[Container, str]], stores: Mapping[str, Store], deployment: Deployment) -> list[Image]:
    """A store's data needs the image that the store runs, whatever its tag means by now."""
    used: dict[tuple[str, str], str] = {}
    for container, path in services:
        for name in container.images if path not in stores else ():
            used[name, deployment.image_ids.get(name, name)] = path
        if path in stores:
            used[container.image, stores[path].values["image"]] = path
    return [_describe_image(name, reference, path, deployment) for (name, reference), path in used.items()]


def _describe_image(name: str, reference: str, service: str, deployment: Deployment) -> Image:
    """An image without a digest is saved in the backups."""
    found = find_image(DOCKER, reference, deployment.orders.host)
    if found is None:
        return Image(name, "", "", service)
    image_id = reference if ID.match(reference) else found.id
    known = deployment.current.record.images if deployment.current and deployment.current.record else ()
    for earlier in known:
        if (earlier.name, earlier.id) == (name, image_id):
            return Image(name, image_id, earlier.digest, service)
    is_built = any(
        fields.get("build") and fields.get("image", name) == name for fields in deployment.result.project.document["services"].values()
    )
    digest = None if is_built else find_pulled_digest(DOCKER, found, deployment.orders)
    return Image(name, image_id, digest or "", service)


def _list_places(deployment: Deployment, stores: Mapping[str, Store]) -> Iterator[Place]:
    """Of several with one source, the first counts."""
    result = deployment.result
    yield from (_describe_store(path, store, stores[path].values) for path, store in result.stores.items())
    for group in sorted(result.groups, key=lambda group: not group.way):
        yield from (place for place in _list_folders(group, deployment) if not (place.service == "" and _is_copied(place, deployment)))
    if proxy := result.proxy:
        copies = {copy.source: f"{proxy.directory}/{name}" for name, copy in proxy.copies.items() if name.startswith(FILES)}
        for mount in (mount for mount in proxy.container.mounts if mount.is_data and mount.source not in result.project.files):
            if mount.source in copies:
                yield Place(mount.source, proxy.container.name, mount.target, proxy.path, copies[mount.source], False)


def _is_copied(place: Place, deployment: Deployment) -> bool:
    """Has a container only the old original of something that a service or Traefik keeps elsewhere by now?"""
    result = deployment.result
    moved = [source for group in result.groups if group.way for source in group.folders]
    moved += (mount.source for one in (*result.stores.values(), result.proxy) if one for mount in one.container.mounts if mount.writable)
    return any(is_within(place.source, source) for source in moved)


def _list_folders(group: Group, deployment: Deployment) -> Iterator[Place]:
    project = deployment.result.project
    for container, mount in ((one, own) for one in group.containers for own in one.mounts if own.is_data):
        source = mount.source
        where = (container.name, mount.target)
        if source in group.folders and group.way and source not in container.apart:
            yield Place(source, *where, group.path, group.locate_copy(source))
        elif source in project.files and not mount.writable:
            continue
        elif source in group.carried:
            yield Place(source, *where, group.path, f"{locate_carried(group.path)}/{group.carried[source]}", mount.writable)
        elif group.everywhere or source in TIME or is_within(project.directory, source) or group.find_folder(source) not in (None, source):
            continue
        elif (mount.writable or is_within(source, project.directory)) and (original := deployment.locate_staying(source, mount.writable)):
            yield Place(source, *where, "", original, mount.writable)


def _describe_store(path: str, store: AdoptedStore, env: Mapping[str, str]) -> Place:
    container = store.container
    # A preview has asked no server.
    data = env.get(DATA, "")
    source = next((mount.source for mount in container.mounts if mount.is_data and is_within(data, mount.target)), "")
    system = KINDS[store.kind].system
    parts = tuple(env.get(PARTS, "").split())
    return Place(source, container.name, data, path, "", True, system, env["image"], env.get(OWNER, ""), parts)
