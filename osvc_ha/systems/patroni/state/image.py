"""The image that has a member's PostgreSQL, and which one may run on the cluster's data. Pure.

A tag can mean another image on each node, and another one tomorrow. So the first member that starts with a value of the keyword `image`
notes that image's id in etcd, and every member runs that id until the keyword changes.
"""

from __future__ import annotations

import json
import re
from typing import NamedTuple

from osvc_ha.systems.patroni.config import Config

# Podman leaves the algorithm out.
ID = re.compile(r"(?:sha256:)?[0-9a-f]{64}\Z")
# An older PostgreSQL cannot limit the WAL that it keeps for a replica.
OLDEST = 13


class Image(NamedTuple):
    """Describes an image. name: as the keyword has it. libc: it decides how text is sorted. programs: their directory in the image."""

    name: str = ""
    id: str = ""
    major: int = 0
    libc: str = ""
    programs: str = ""

    def __str__(self) -> str:
        short = self.id.removeprefix("sha256:")[:12]
        return short if ID.match(self.name) else f"{self.name} ({short})"

    @property
    def text(self) -> str:
        """As a key or a file holds it."""
        return json.dumps(self._asdict())


class Choice(NamedTuple):
    """Holds the image that a start would run. trouble: why that is not the keyword's image."""

    image: Image = Image()
    trouble: str = ""


def parse_image(text: str) -> Image:
    """Read ``Image.text``, after any comment. The container can write the key, so anything else is no image."""
    try:
        found = Image(**json.loads(text.strip().rpartition("\n")[2]))
    except ValueError, TypeError, RecursionError:
        return Image()
    return found if list(map(type, found)) == list(map(type, Image())) and ID.match(found.id) else Image()


def find_mismatch(new: Image, last: Image, major: int, config: Config) -> str:
    """Return why an image cannot serve the data; "" if it can. last: has served it. major: of this node's data, 0 without data."""
    upgrade = f"stop the service, and run `osvc-ha upgrade {config.path} --new-image`"
    if (had := major or last.major) and had != new.major:
        remedy = upgrade if new.major > had and last.id else f"name an image of PostgreSQL {had}"
        return f"image={new.name} has PostgreSQL {new.major}, and the data is of {had}; {remedy}"
    if last.id and last.libc != new.libc:
        return f"image={new.name} has {new.libc} in place of {last.libc}, which may sort the indexes differently; {upgrade}"
    return ""
