"""Gives one node an image that another has, and checks what has arrived."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine
from osvc_ha.cluster.images import ID, Image
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.plugins.image_stores import COPY_SECONDS, ImageStore

Say = Callable[[str], None]


class Wanted(NamedTuple):
    """Describes an image that nodes are to have. reference: the name or id that has to mean it. source: the node that has it.

    is_for_store: its members share their files, so the same version for another architecture will not do.
    """

    reference: str
    image: Image
    source: ImageStore
    is_for_store: bool = False


def supply_image(wanted: Wanted, target: ImageStore, say: Say) -> Image:
    """Let the reference mean that image on a node, and return it as that node has it."""
    reference = wanted.reference
    before = target.find_image(reference)
    found = before
    if found is None or found.identity != wanted.image.identity:
        found = _find_same_image(wanted.image, target) or _fetch_image(wanted, target, say)
    if ID.match(reference):
        target.note_ids({reference, found.id})
    elif "@" in reference:
        # Only a pull gives an image its digest.
        if target.find_image(reference) is None:
            try:
                target.pull_image(reference)
            except EngineError as error:
                raise ApplyError(f"{error}; let that node reach the registry, or name a tag") from error
    elif found != before:
        target.name_image(found.id, reference)
    return found


def _find_same_image(image: Image, store: ImageStore) -> Image | None:
    return next((other for other in store.list_images() if other.identity == image.identity), None)


def _fetch_image(wanted: Wanted, target: ImageStore, say: Say) -> Image:
    """Give a node an image that it lacks. A registry is asked first, by the digest, because its tag may have moved on."""
    image = wanted.image
    architecture = target.read_architecture()
    if not image.runs_on(architecture):
        return _pull_for_architecture(wanted, architecture, target)
    for digest in image.digests:
        pulled = _pull_digest(digest, target)
        if pulled and pulled.identity == image.identity:
            return pulled
    say(f"copying the image {wanted.reference} to {target.node}")
    return _send_image(wanted, target)


def _pull_digest(digest: str, target: ImageStore) -> Image | None:
    if found := target.find_image(digest):
        return found
    with suppress(EngineError):
        target.pull_image(digest)
    return target.find_image(digest)


def _pull_for_architecture(wanted: Wanted, architecture: str, target: ImageStore) -> Image:
    """Pull the same version of an image for another architecture.

    One digest stands for all architectures of a version. `docker load` would take an image that cannot run, and say nothing.
    """
    image = f"the image {wanted.reference} of {wanted.source.node}"
    trouble = f"{image} is for {wanted.image.architecture}, and {target.node} is {architecture}"
    if wanted.is_for_store:
        raise UnsafePlan(f"{trouble}; the members of a store need nodes of one architecture, and an image for it")
    for digest in wanted.image.digests:
        pulled = _pull_digest(digest, target)
        if pulled and pulled.runs_on(architecture):
            return pulled
        if pulled:
            target.discard_image(digest)
    raise UnsafePlan(f"{trouble}; push it for both architectures to a registry that {target.node} reaches, and pull it from there")


def _send_image(wanted: Wanted, target: ImageStore) -> Image:
    """Copy an image without its name, so the target's names stay as they are until it has been checked."""
    source = wanted.source
    failure = None
    try:
        open_engine(source.engine, source.peer.host, COPY_SECONDS).send_image(wanted.image.id, source.peer, target.peer)
    except EngineError as error:
        failure = error.words
    found = _find_same_image(wanted.image, target)
    if found and failure is None:
        return found
    if found:
        target.discard_image(found.id)
    cause = f"the image {wanted.reference} has not arrived on {target.node} from {source.node}: {failure or 'that node does not list it'}"
    raise ApplyError(f"{cause}; check the free space of both nodes, and ssh between them")
