"""Gives nodes the very image that this node has."""

from __future__ import annotations

from collections.abc import Collection

from osvc_ha.agents.engines import open_engine, open_engine_for_command
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.images import ID, Image
from osvc_ha.cluster.own_images import CONFINED
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.containers import ask_version
from osvc_ha.plugins.image_stores import ImageStore, open_store
from osvc_ha.plugins.second_names import MEMBER_NAME, RUNNING_NAME, keep_image, uses_containerd

from .image_copies import Wanted, supply_image

REGISTRY_SECONDS = 20.0


def open_images(engine: str, orders: Orders, node: str = "") -> ImageStore:
    """Return the images of this node or another."""
    return open_store(engine, node or orders.local, orders.local, orders.host)


def read_image_id(engine: str, image: str, orders: Orders, node: str = "") -> str:
    """Return the id that a name, or the id of any node, has on this node or another; "" without that image."""
    found = open_images(engine, orders, node).find_image(image)
    return found.id if found else ""


def locate_image(engine: str, reference: str, orders: Orders) -> Wanted | None:
    """Return an image of this node, or else of another living one; None if no node has it."""
    for node in dict.fromkeys((orders.local, *orders.read().alive())):
        store = open_images(engine, orders, node)
        if image := store.find_image(reference):
            return Wanted(reference, image, store)
    return None


def is_same_image(engine: str, recorded: str, reference: str, orders: Orders) -> bool:
    """Does an id that a service has recorded mean the same files and settings as an image of this node?"""
    own = open_images(engine, orders).find_image(reference)
    other = locate_image(engine, recorded, orders)
    return own is not None and other is not None and own.identity == other.image.identity


def find_pulled_digest(engine: str, image: Image, orders: Orders) -> str | None:
    """Return the name by which a registry has an image; None if that is not certain."""
    if image.is_from_registry:
        return image.digests[0]
    asked = open_engine(engine, orders.host, REGISTRY_SECONDS)
    return next(filter(asked.is_in_registry, image.digests), None)


def pull_missing_image(engine: str, image: str, orders: Orders) -> None:
    """Pull an image unless this node has it."""
    if not read_image_id(engine, image, orders):
        orders.say(f"pulling {image}")
        open_images(engine, orders).pull_image(image)


def try_program(engine: str, image: str, keyword: str, program: str, host: Host) -> None:
    """Raise ConfigError unless a program of the image prints its version. keyword: the value of the template that names it."""
    done, reason = ask_version(engine, image, program, CONFINED, host)
    if done.code:
        raise ConfigError(f"{program} does not run in the image {image}; choose another image, or add `--env {keyword}=PATH`: {reason}")


def copy_image(engine: str, reference: str, nodes: Collection[str], orders: Orders, is_for_store: bool = False) -> None:
    """Let a name or an id mean on these nodes what it means here. Afterwards each of them knows the image by the ids of all."""
    here = open_images(engine, orders)
    own = here.find_image(reference)
    if own is None:
        raise ApplyError(f"{orders.local} lacks the image {reference}; pull or build it")
    own_engine = open_engine_for_command(engine, orders.host)
    if uses_containerd(own_engine):
        keep_image(own_engine, own.id, MEMBER_NAME if is_for_store else RUNNING_NAME)
    wanted = Wanted(reference, own, here, is_for_store)
    copies: list[Image] = list(of_each(lambda node: supply_image(wanted, open_images(engine, orders, node), orders.say), nodes).values())
    ids = {image.id for image in (own, *copies) if image.identity == own.identity}
    if ID.match(reference):
        ids.add(reference)
    of_each(lambda node: open_images(engine, orders, node).note_ids(ids), {orders.local, *nodes})
