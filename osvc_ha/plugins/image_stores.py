"""The images of one node's engine, asked from this node or from another."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources import images
from osvc_ha.cluster.images import Image, strip_algorithm
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.peers import OtherRelease, Overdue, Peer, Unreached, answerable

SECONDS = 120.0
COPY_SECONDS = 3600.0


class Running(NamedTuple):
    """Describes a running container. reference: the word for its image, with which it was started."""

    name: str
    reference: str
    image_id: str


class ImageStore(NamedTuple):
    """Stands for the images of a node. The node process uses it too, so it imports no SDK."""

    engine: str
    peer: Peer

    @property
    def node(self) -> str:
        """The node's name."""
        return self.peer.node

    def find_image(self, reference: str) -> Image | None:
        """Return the image that a name or an id means there; None if the node lacks it, or cannot be reached."""
        with _skipping_lost_node():
            return self.peer.ask(_find_image, self.engine, reference)
        return None

    def list_images(self) -> list[Image]:
        """Return all images, also those without a name; none if the node cannot be reached."""
        with _skipping_lost_node():
            return self.peer.ask(_list_images, self.engine)
        return []

    def list_running(self) -> list[Running]:
        """Return the running containers; none if the node cannot be reached."""
        with _skipping_lost_node():
            return self.peer.ask(_list_running, self.engine)
        return []

    def read_architecture(self) -> str:
        """Return the node's architecture, as an image names it."""
        return self.peer.ask(_read_architecture, self.engine)

    def name_image(self, image_id: str, name: str) -> None:
        """Let a name mean an image."""
        self.peer.ask(_name_image, self.engine, image_id, name)

    def pull_image(self, reference: str) -> None:
        """Fetch an image from its registry, with that node's logins."""
        replace(self.peer, seconds=COPY_SECONDS).ask(_pull_image, self.engine, reference)

    def discard_image(self, reference: str) -> None:
        """Remove an image, unless the engine refuses."""
        with _skipping_lost_node():
            self.peer.ask(_remove_image, self.engine, reference)

    def note_ids(self, ids: Collection[str]) -> None:
        """Note that these ids all mean one image."""
        if len(set(map(strip_algorithm, ids))) > 1:
            self.peer.ask(_note_ids, sorted(ids))


@contextmanager
def _skipping_lost_node() -> Iterator[None]:
    """Ignore a node or an engine that is down. One of another release may have the image, and a caller would take a wrong one."""
    try:
        yield
    except OtherRelease, Overdue:
        raise
    except Unreached, EngineError:
        return


@answerable
def _find_image(host: Host, engine: str, reference: str) -> Image | None:
    return images.find_image(engine, reference, host)


@answerable
def _list_images(host: Host, engine: str) -> list[Image]:
    return open_engine(engine, host, SECONDS).list_images()


@answerable
def _list_running(host: Host, engine: str) -> list[Running]:
    containers = open_engine(engine, host, SECONDS).list_containers()
    return [Running(container.name, container.image, container.image_id) for container in containers if container.is_running]


@answerable
def _read_architecture(host: Host, engine: str) -> str:
    return open_engine(engine, host, SECONDS).read_architecture()


@answerable
def _name_image(host: Host, engine: str, image_id: str, name: str) -> None:
    open_engine(engine, host, SECONDS).name_image(image_id, name)


@answerable
def _pull_image(host: Host, engine: str, reference: str) -> None:
    open_engine(engine, host, COPY_SECONDS).pull_image(reference)


@answerable
def _remove_image(host: Host, engine: str, reference: str) -> None:
    open_engine(engine, host, SECONDS).remove_image(reference)


@answerable
def _note_ids(host: Host, ids: list[str]) -> None:
    images.note_ids(ids, host)


def open_store(engine: str, node: str, local: str, host: Host) -> ImageStore:
    """Return the images of a node. local: the name of this one."""
    return ImageStore(engine, Peer(node, node == local, host, SECONDS))
