"""A revision: all that the cluster has to run for a project. It never changes, and it needs no node's directory."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, NamedTuple

from osvc_ha.cluster.imported import DIGEST, GENERATION
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.planner.records import Format
from osvc_ha.project.translate.project import digest

from .record import RECORD_FORMAT, Record

SUFFIX = re.compile(r"\.r\d+\Z")


class Verb(StrEnum):
    """The command that has made a revision."""

    IMPORT = "import"
    UPDATE = "update"
    ROLLBACK = "rollback"
    RESTORE = "restore"
    REMOVE = "remove"
    LEAVE = "leave"


@dataclass(frozen=True)
class Pin:
    """Describes an image. name: in Compose. reference: the name that only this content has. digest: in a registry, or ""."""

    name: str
    reference: str
    id: str
    digest: str = ""


@dataclass(frozen=True)
class Tree:
    """Describes a folder or a file that each node has. source: in Compose. sum: of that; "" for an empty folder.

    keeps_newer: a container writes there, so a node's newer files stay.
    """

    name: str
    source: str
    sum: str
    keeps_newer: bool = False


@dataclass(frozen=True)
class Files:
    """Lists what a service needs on each of its nodes. The trees and the texts, each with its mode, have their names below root.

    folders: are made if they are missing. shared: paths that a node copies from another if it lacks them.
    """

    root: str = ""
    trees: Sequence[Tree] = ()
    texts: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    folders: Sequence[str] = ()
    shared: Sequence[str] = ()

    @property
    def stamp(self) -> str:
        """What differs if any of these does; "" without files."""
        parts = [list(map(repr, self.trees)), self.texts, self.folders, self.shared]
        return digest(json.dumps(parts, sort_keys=True), 16) if any(parts) else ""


@dataclass(frozen=True)
class Service:
    """Describes a service with containers, or the network. objects: path -> key -> value. rank: its place in the order of starts.

    originals: the text of each single file in its replicated folder, by its name there.
    """

    config: Sections
    objects: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    pins: Sequence[Pin] = ()
    files: Files = Files()
    rank: int = 0
    originals: Mapping[str, str] = field(default_factory=dict)

    @property
    def version(self) -> str:
        """What differs if its containers have to be replaced."""
        return self.config["env"][DIGEST]


@dataclass(frozen=True)
class Store:
    """Describes a replicated database. values: those of its [env] that the project sets."""

    kind: str
    values: Mapping[str, str]
    pins: Sequence[Pin] = ()
    files: Files = Files()

    @property
    def version(self) -> str:
        """What differs after a restore. A start with an earlier one would serve replaced data."""
        return self.values.get(GENERATION, "")


@dataclass(frozen=True)
class Revision:
    """Holds a revision. One that removes the project has no service.

    source: the node whose directory has these Compose files; "" if none has.
    moved: each store and each SERVICE:FOLDER whose current data is in the cluster, also if this revision does not use it.
    generation: the end of the names of its data directories, which each restore changes. deletes_data: for a removal.
    changes: the keys of Compose whose meaning differs in the cluster; None if an earlier release has not noted them.
    """

    number: int
    verb: Verb
    time: float
    record: Record | None
    services: Mapping[str, Service] = field(default_factory=dict)
    stores: Mapping[str, Store] = field(default_factory=dict)
    source: str = ""
    moved: Sequence[str] = ()
    generation: str = ""
    deletes_data: bool = False
    changes: Sequence[str] | None = None

    @property
    def parts(self) -> dict[str, Service | Store]:
        """Its services and its stores."""
        return {**self.stores, **self.services}

    @property
    def is_end(self) -> bool:
        """It takes the project out of the cluster."""
        return self.verb in (Verb.REMOVE, Verb.LEAVE)

    @property
    def title(self) -> str:
        """Its name in a message."""
        return f"revision {self.number} ({self.verb})"


class _Stored(NamedTuple):
    """A revision's file. The record has a format of its own."""

    revision: Revision
    record: Mapping[str, Any] | None


_FORMAT = Format(_Stored, 1)


def dump_revision(revision: Revision) -> str:
    """Return the text of a revision's file."""
    record = RECORD_FORMAT.describe(revision.record) if revision.record else None
    return _FORMAT.dump(_Stored(replace(revision, record=None), record))


def is_equal(one: object, other: object) -> bool:
    """Would two parts of revisions be stored alike? A loaded one has lists where a new one has tuples."""
    return json.dumps(one, default=asdict, sort_keys=True) == json.dumps(other, default=asdict, sort_keys=True)


def load_revision(text: str, place: object) -> Revision:
    """Return the revision in that text."""
    stored = _FORMAT.load(text, place)
    return replace(stored.revision, record=RECORD_FORMAT.convert(stored.record, place) if stored.record else None)


def name_revision(number: int, text: str) -> str:
    """Return the name of a revision's file. A writer that has died may have left another text with that number on one node."""
    return f"{number}-{digest(text, 16)}"


def stamp_part(part: Service | Store) -> str:
    """Return what differs if a node has to fetch anything else for a service."""
    return digest(" ".join((part.version, part.files.stamp, *(pin.reference for pin in part.pins))), 16)


def read_version(service: Object) -> str:
    """Return the version that the agents have of a service or a store. A service has none while its import is under way."""
    return service.env.get(DIGEST) or service.env.get(GENERATION, "")


def find_other_values(service: Object, values: Mapping[str, str]) -> dict[str, str]:
    """Return those of these values that a service's [env] does not have. The agents change white space."""
    return {key: value for key, value in values.items() if service.env.get(key, "").split() != value.split()}


def name_generation(number: int) -> str:
    """Return the end of the directories' names for the restore with this revision's number."""
    return f".r{number}"


def name_moved(path: str, folder: str) -> str:
    """Return the entry of ``Revision.moved`` for a folder."""
    return f"{path}:{folder}"


def strip_generation(name: str) -> str:
    """Return the name that a data directory had before any restore."""
    return SUFFIX.sub("", name)
