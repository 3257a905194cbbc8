"""Gives a node the images that only a person's own machine has. They arrive without their names, so nothing changes by that."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.admin.operations.image_copies import Wanted, supply_image
from osvc_ha.agents.engines import open_engine
from osvc_ha.cluster.images import Image
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.image_stores import ImageStore

REGISTRY_SECONDS = 20.0
HERE = "this machine"
Say = Callable[[str], None]


class Used(NamedTuple):
    """Describes the image of a service. Compose names a built one after the directory, so the node may have another name for it."""

    name: str
    name_on_node: str
    is_built: bool


class Stock(NamedTuple):
    """Describes a node's engine. images: by the names that were asked for, and that it has."""

    architecture: str
    images: dict[str, Image]


@answerable
def read_stock(host: Host, names: list[str]) -> Stock:
    """Return what these names mean on this node."""
    engine = open_engine(DOCKER, host)
    return Stock(engine.read_architecture(), {name: image for name in names if (image := engine.find_image(name))})


def find_lacking(used: Sequence[Used], node: Peer, say: Say) -> dict[str, Image]:
    """Return the images that have to travel, by their names on the node. UnsafePlan for one that cannot run there."""
    engine = open_engine(DOCKER, node.host, REGISTRY_SECONDS)
    # Only a pull gives an image its digest.
    own = {one: engine.find_image(one.name) for one in used if "@" not in one.name}
    candidates = {one: image for one, image in own.items() if one.is_built or (image and not image.is_from_registry)}
    if not candidates:
        return {}
    stock = node.ask(read_stock, [one.name_on_node for one in candidates])
    return dict(_list_lacking(candidates, stock, engine.is_in_registry, node.node, say))


def _list_lacking(
    candidates: Mapping[Used, Image | None], stock: Stock, is_in_registry: Callable[[str], bool], node: str, say: Say
) -> Iterator[tuple[str, Image]]:
    for used, image in candidates.items():
        theirs = stock.images.get(used.name_on_node)
        if image is None:
            if theirs is None:
                raise ConfigError(f"the image {used.name} is neither on {HERE} nor on {node}; run `docker compose build`")
            say(f"! the image {used.name} is not built on {HERE}, so that of {node} stays")
        elif (theirs and theirs.identity == image.identity) or (not used.is_built and any(map(is_in_registry, image.digests))):
            continue
        elif image.runs_on(stock.architecture):
            yield used.name_on_node, image
        else:
            remedy = f"build or pull it with DOCKER_DEFAULT_PLATFORM=linux/{stock.architecture}"
            raise UnsafePlan(f"the image {used.name} is for {image.architecture}, and {node} is {stock.architecture}; {remedy}")


def send_images(lacking: Mapping[str, Image], node: Peer, say: Say) -> dict[str, str]:
    """Copy the images that the node has under no name, and return name -> the id there."""
    source = ImageStore(DOCKER, Peer(HERE, True, node.host))

    def send_image(name: str, image: Image) -> Image:
        # An id as the reference leaves the node's names alone.
        wanted = Wanted(image.id, image, source)
        return supply_image(wanted, ImageStore(DOCKER, node), lambda _: say(f"sending the image {name} to {node.node}"))

    return {name: send_image(name, image).id for name, image in lacking.items()}


def name_images(ids: Mapping[str, str], host: Host) -> dict[str, str]:
    """Let these names mean these images on this node. Returns the id that each has meant; "" for a new name."""
    engine = open_engine(DOCKER, host)
    earlier: dict[str, str] = {}
    try:
        for name, image_id in ids.items():
            found = engine.find_image(name)
            engine.name_image(image_id, name)
            earlier[name] = found.id if found else ""
    except EngineError:
        restore_names(earlier, host)
        raise
    return earlier


def restore_names(earlier: Mapping[str, str], host: Host) -> None:
    """Take ``name_images`` back. A new name stays, because nothing has run by it."""
    engine = open_engine(DOCKER, host)
    for name, image_id in earlier.items():
        if image_id:
            # The command's own error is the one to show.
            with suppress(EngineError):
                engine.name_image(image_id, name)
