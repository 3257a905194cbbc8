"""What the cluster remembers of a project, in sec objects: the agents encrypt them, and give them to each node."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.records import DamagedRecord, Format, parse_document

# The agents copy an object as a whole, so a deploy and a backup on two nodes would overwrite each other in one.
OF_DEPLOYS = "osvc-ha-project"
OF_BACKUPS = "osvc-ha-backup"
DEPLOYED = "deployed"
BEFORE = "deployed-before"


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


def locate_object(project: str, name: str) -> str:
    """Return the path of one of a project's sec objects."""
    return f"{project}/sec/{name}"


def encode_value(value: object) -> str:
    """Return one word, in which no agent finds a reference."""
    return base64.b64encode(zlib.compress(json.dumps(value).encode())).decode()


def name_key(project: str, name: str, key: str) -> str:
    """Return the place of a value, for an error."""
    return f"the key {key} of {locate_object(project, name)}"


def read_document(project: str, name: str, key: str, host: Host) -> object:
    """Return what ``store_values`` has stored, unchecked; None if there is nothing."""
    word = Sec(locate_object(project, name), host).read_plain(key)
    if not word:
        return None
    try:
        text = zlib.decompress(base64.b64decode(word)).decode()
    except (ValueError, zlib.error) as error:
        raise DamagedRecord(name_key(project, name, key), "it cannot be unpacked") from error
    return parse_document(text, name_key(project, name, key))


def find_stored[R](form: Format[R], project: str, name: str, key: str, host: Host) -> R | None:
    """Return the record in a key; None if there is none."""
    document = read_document(project, name, key, host)
    return None if document is None else form.convert(document, name_key(project, name, key))


def find_number(project: str, name: str, key: str, host: Host) -> float | None:
    """Return the number in a key; None if there is none."""
    number = read_document(project, name, key, host)
    if number is None or isinstance(number, (int, float)):
        return number
    raise DamagedRecord(name_key(project, name, key), "it is no number")


def store_values(project: str, name: str, values: Mapping[str, object], orders: Orders) -> None:
    """Store numbers, or records as their format describes them, and wait until each living node has them."""
    orders.quietly().store(locate_object(project, name), {key: encode_value(value) for key, value in values.items()})


def find_record(project: str, host: Host, key: str = DEPLOYED) -> Record | None:
    """Return the record of the last deploy, or of the one BEFORE it; None if the cluster has none."""
    return find_stored(RECORD_FORMAT, project, OF_DEPLOYS, key, host)


def store_records(project: str, deployed: Record, before: Record | None, orders: Orders) -> None:
    """Store the record of a deploy. before: the one that a rollback returns to."""
    values = {DEPLOYED: RECORD_FORMAT.describe(deployed)}
    if before is not None:
        values[BEFORE] = RECORD_FORMAT.describe(before)
    store_values(project, OF_DEPLOYS, values, orders)


def read_record(project: str, host: Host) -> Record:
    """Return the record of the last deploy. ConfigError without one."""
    if (record := find_record(project, host)) is None:
        raise ConfigError(f"{project}: the cluster does not know its Compose files; run `osvc-ha import compose --deploy` in its directory")
    return record
