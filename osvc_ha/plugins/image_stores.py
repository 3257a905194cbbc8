"""The images of one node's engine, asked from this node or from another."""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Sequence
from typing import List, NamedTuple, Optional, Tuple

from osvc_ha.agents.sources import images
from osvc_ha.cluster.images import ID, OWN_NAMES, Image, parse_image, strip_algorithm
from osvc_ha.host import Completed, Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError

SECONDS = 120.0
# The containerd store deletes an image when a build takes its last name, even under a running container. So these get a second name.
RUNNING_NAME = f"{OWN_NAMES}running"
MEMBER_NAME = f"{OWN_NAMES}store"
LIST_IMAGES = '"$0" images --quiet --no-trunc | sort -u | xargs -r "$0" image inspect'
LIST_CONTAINERS = '"$0" ps --quiet | xargs -r "$0" container inspect --format "{{.Name}} {{.Config.Image}} {{.Image}}"'
ADD_TO_NOTES = 'ids=$0; mkdir -p "${1%/*}"; for note; do echo "$ids" >>"$note"; sort -uo "$note" "$note"; done; sync "$@" "${1%/*}"'


class Running(NamedTuple):
    """Describes a running container. reference: the word for its image, with which it was started."""

    name: str
    reference: str
    image_id: str


class ImageStore(NamedTuple):
    """Stands for the images of a node. is_remote: it is reached by ssh."""

    engine: str
    node: str
    is_remote: bool
    host: Host

    def spell_command(self, argv: Sequence[str]) -> Tuple[str, ...]:
        """Return the words that run a program on that node."""
        return (*ssh_to(self.node), shlex.join(argv)) if self.is_remote else tuple(argv)

    def attempt(self, *argv: str, seconds: float = SECONDS) -> Completed:
        """Run a program on that node."""
        return self.host.run(self.spell_command(argv), seconds)

    def _run(self, what: str, *argv: str) -> str:
        done = self.attempt(*argv)
        if done.code:
            raise ApplyError(f"{self.node}: cannot {what}: {done.words}")
        return done.out

    def find_image(self, reference: str) -> Optional[Image]:
        """Return the image that a name or an id means there; None if the node lacks it, or does not answer."""
        if not self.is_remote:
            return images.find_image(self.engine, reference, self.host)
        found = _parse_images(self.attempt(self.engine, "image", "inspect", reference).out)
        if not found and ID.match(reference):
            others = images.parse_note(self.attempt("cat", str(images.locate_note(reference))).out)
            if others:
                found = _parse_images(self.attempt(self.engine, "image", "inspect", *others).out)
        return next(iter(found), None)

    def list_images(self) -> List[Image]:
        """Return all images, also those without a name; none if the node does not answer."""
        return _parse_images(self.attempt("sh", "-c", LIST_IMAGES, self.engine).out)

    def list_running(self) -> List[Running]:
        """Return the running containers; none if the node does not answer."""
        rows = map(str.split, self.attempt("sh", "-c", LIST_CONTAINERS, self.engine).out.splitlines())
        return [Running(row[0].lstrip("/"), row[1], row[2]) for row in rows if len(row) == 3]

    def read_architecture(self) -> str:
        """Return the node's architecture, as an image names it."""
        said = self._run(f"ask {self.engine}", self.engine, "version", "--format={{json .}}")
        versions = json.loads(said)
        if server := versions.get("Server"):
            return str(server.get("Arch") or server["OsArch"].partition("/")[2])
        # Podman has no server.
        return str(versions["Client"]["OsArch"].partition("/")[2])

    def name_image(self, image_id: str, name: str) -> None:
        """Let a name mean an image."""
        self._run(f"give an image the name {name}", self.engine, "tag", image_id, name)

    def note_ids(self, ids: Collection[str]) -> None:
        """Note that these ids all mean one image."""
        if len(set(map(strip_algorithm, ids))) > 1:
            notes = sorted({str(images.locate_note(image_id)) for image_id in ids})
            self._run(f"write to {images.NOTES}", "sh", "-ec", ADD_TO_NOTES, "\n".join(sorted(ids)), *notes)

    def uses_containerd(self) -> bool:
        """Is this Docker's containerd store?"""
        return "io.containerd.snapshotter" in self.attempt(self.engine, "info", "--format={{.DriverStatus}}").out

    def keep_image(self, image_id: str, repository: str) -> str:
        """Give an image a second name, and return it. repository: RUNNING_NAME or MEMBER_NAME.

        It is for the containerd store only. In the classic one, `image prune --all` may leave that name in place of the first.
        """
        name = spell_second_name(image_id, repository)
        self.name_image(image_id, name)
        return name


def spell_second_name(image_id: str, repository: str) -> str:
    """Return the name that ``keep_image`` gives."""
    return f"{repository}:{strip_algorithm(image_id)[:12]}"


def open_store(engine: str, node: str, local: str, host: Host) -> ImageStore:
    """Return the images of a node. local: the name of this one."""
    return ImageStore(engine, node, node != local, host)


def hold_member_image(engine: str, reference: str, host: Host) -> str:
    """Return the word with which a store's member is started.

    In the containerd store that is a name, because `image prune --all` deletes the image of a container that was started by its id.
    """
    store = ImageStore(engine, "this node", False, host)
    if store.uses_containerd() and (found := store.find_image(reference)):
        return store.keep_image(found.id, MEMBER_NAME)
    return images.translate_reference(engine, reference, host)


def _parse_images(text: str) -> List[Image]:
    """The engine describes what it has found, also when another image is missing. xargs may call it more than once."""
    found: List[Image] = []
    rest = text.strip()
    while rest.startswith("["):
        try:
            described, end = json.JSONDecoder().raw_decode(rest)
        except ValueError:
            # The connection has ended half way.
            break
        found += map(parse_image, described)
        rest = rest[end:].strip()
    return found
