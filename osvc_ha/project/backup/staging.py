"""Makes the files of a project from their layers, in a folder of this node. They are what its containers of Compose would have."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.admin.operations.images import open_images, read_image_id
from osvc_ha.admin.operations.obstacles import ROOM
from osvc_ha.agents.orders import Orders
from osvc_ha.machine import node_files
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.plugins.saving import load_saving
from osvc_ha.project.plan.record import Image, Place, Record

from . import points
from .folder_layers import finish_folder, lay_over
from .repositories import Opened

STAGING = Path("/var/lib/osvc_ha/restoring")


class Staged(NamedTuple):
    """Holds each folder, file or store's directory. holds: a sentence for each store."""

    paths: Mapping[Place, Path]
    holds: Sequence[str]


def assemble_places(
    record: Record, parts: Mapping[str, Mapping[str, Any]], fetch: Callable[[str], Iterator[Path]], orders: Orders
) -> Staged:
    """fetch: yields the layers of a part, the lowest first. A place that the parts lack is left out."""
    paths = {}
    holds = []
    for place in (place for place in record.places if points.name_place(place) in parts):
        name = points.name_place(place)
        layers = fetch(points.name_place(place))
        orders.say(f"making {place.title}")
        if (folder := next(layers, None)) is None:
            raise ApplyError(f"the files of {place.title} are missing; choose another backup")
        for layer in layers:
            lay_over(layer, folder, orders.host)
            orders.host.remove_tree(layer)
        if place.system:
            image = _choose_store_image(place, record, orders)
            try:
                said = load_saving(place.system).release(image, folder, parts[name]["facts"], place.parts, orders.host)
            except HaError as error:
                raise ApplyError(f"the data of {place.container} does not open: {error}") from error
            holds.append(f"{place.container}: {said}")
        paths[place] = folder if place.system else finish_folder(folder, parts[name]["facts"], orders.host)
    return Staged(paths, holds)


def fetch_point(opened: Opened, point: points.Point, record: Record, parts: Mapping[str, Any], root: Path, orders: Orders) -> Staged:
    """Bring a restore point's images into the engine, and its data below an empty folder."""
    if ROOM * point.size > (free := node_files.read_free_bytes(orders.host, str(root))):
        raise UnsafePlan(
            f"{orders.local} has {free >> 20} MB free in {root}, and the backup needs {int(ROOM * point.size) >> 20} MB; make room"
        )
    for image in record.images:
        _supply_image(image, opened, root, orders)

    def fetch(name: str) -> Iterator[Path]:
        for snapshot in points.list_layers(name, point, opened.snapshots):
            yield opened.restic.fetch_folder(snapshot, root / snapshot.host)

    return assemble_places(record, parts, fetch, orders)


def _choose_store_image(place: Place, record: Record, orders: Orders) -> str:
    """Return the image that the store ran. Without it, the one that its tag meant: a backup of 54c18ec7 has no other."""
    candidates = (place.image, *(image.id for image in record.images if image.service == place.service))
    return next(filter(None, (read_image_id(DOCKER, candidate, orders) for candidate in candidates if candidate)), place.image)


def choose_images(record: Record, orders: Orders) -> dict[str, str]:
    """Map the name of each image of a fetched point to its id on this node."""
    found = {image.name: read_image_id(DOCKER, image.id or image.name, orders) for image in record.images}
    for place in (place for place in record.places if place.system):
        found.update({image.name: _choose_store_image(place, record, orders) for image in record.images if image.service == place.service})
    return {name: image_id for name, image_id in found.items() if image_id}


def _supply_image(image: Image, opened: Opened, root: Path, orders: Orders) -> None:
    """Afterwards this node knows the image by its recorded id, whichever id it has here."""
    store = open_images(DOCKER, orders)
    if image.id and store.find_image(image.id):
        return
    saved = [one for one in opened.snapshots if one.host == points.name_image(image.id)]
    orders.say(f"{'loading' if saved else 'pulling'} {image.name}")
    if not saved and not image.digest:
        store.pull_image(image.name)
        return
    if saved:
        reference = _load_image(opened.restic.fetch_folder(saved[-1], root / saved[-1].host) / "image.tar", orders)
    else:
        reference = image.digest
        store.pull_image(reference)
    found = store.find_image(reference)
    if found is None:
        raise ApplyError(f"the image {image.name} has not arrived on {orders.local}; check Docker's free space")
    architecture = store.read_architecture()
    if not found.runs_on(architecture):
        store.discard_image(reference)
        trouble = f"the backup's image {image.name} is for {found.architecture}, and {orders.local} is {architecture}"
        raise UnsafePlan(f"{trouble}; restore on a node of that architecture")
    store.note_ids({image.id, found.id})


def _load_image(file: Path, orders: Orders) -> str:
    """Return the id that the image has here."""
    try:
        return Docker(orders.host, LONGEST).load_image(file)
    except EngineError as error:
        raise ApplyError(f"Docker has not loaded an image of the backup: {error.words}; check its free space") from error
    finally:
        file.unlink(missing_ok=True)


def name_images(record: Record, orders: Orders) -> None:
    """Give each image of a record its name on this node."""
    store = open_images(DOCKER, orders)
    for image in (image for image in record.images if image.id and "@" not in image.name):
        if found := store.find_image(image.id):
            store.name_image(found.id, image.name)
