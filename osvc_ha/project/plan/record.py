"""What Compose needs to run a project again: its files, its images, and where its data is. A revision and a backup have one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from osvc_ha.planner.records import Format


@dataclass(frozen=True, order=True)
class Place:
    """Describes data that a container of Compose mounts. source: a path or a volume. target: its path in the container.

    service: the one whose node has the current data; "" for the project's home. current: the path there. "" for a store.
    node: whose own folder it is, for a container that runs on every node. Only a backup lists those.
    """

    source: str
    container: str
    target: str
    service: str
    current: str
    is_written: bool = True
    system: str = ""
    image: str = ""
    owner: str = ""
    parts: tuple[str, ...] = ()
    node: str = ""

    @property
    def title(self) -> str:
        """Its name in a message."""
        title = f"{self.target} of {self.container}"
        return f"{title} on {self.node}" if self.node else title


@dataclass(frozen=True)
class Image:
    """Describes an image that a service runs. digest: its name in a registry; "" for one that was built or loaded."""

    name: str
    id: str
    digest: str
    service: str


class Record(NamedTuple):
    """Describes the last deploy. name: the project's in Compose. folder: the import's.

    files: path -> (text, mode, owner). containers: those that the import has replaced. refusal: why the data cannot go back to Compose.
    variables: store -> those of the container that it has replaced.
    """

    name: str
    home: str
    directory: str
    folder: str
    compose_files: Sequence[str]
    profiles: Sequence[str]
    files: Mapping[str, tuple[str, int, str]]
    containers: Sequence[str]
    places: Sequence[Place]
    images: Sequence[Image]
    refusal: str = ""
    variables: Mapping[str, Mapping[str, str]] = {}


RECORD_FORMAT = Format(Record, 1)
