"""What the cluster remembers of a project, in sec objects: the agents encrypt them, and give them to each node."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Optional, Tuple

from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError

# The agents copy an object as a whole, so a deploy and a backup on two nodes would overwrite each other in one.
OF_DEPLOYS = "osvc-ha-project"
OF_BACKUPS = "osvc-ha-backup"
DEPLOYED = "deployed"
BEFORE = "deployed-before"


class Place(NamedTuple):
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
    parts: Sequence[str] = ()
    node: str = ""

    @property
    def title(self) -> str:
        """Its name in a message."""
        title = f"{self.target} of {self.container}"
        return f"{title} on {self.node}" if self.node else title


class Image(NamedTuple):
    """Describes an image that a service runs. digest: its name in a registry; "" for one that was built or loaded."""

    name: str
    id: str
    digest: str
    service: str


class Record(NamedTuple):
    """Describes the last deploy. name: the project's in Compose. folder: the import's. options: of `docker compose`, for its files.

    files: path -> (text, mode, owner). containers: those that the import has replaced. refusal: why the data cannot go back to Compose.
    """

    name: str
    home: str
    directory: str
    folder: str
    compose_files: Sequence[str]
    profiles: Sequence[str]
    files: Mapping[str, Tuple[str, int, str]]
    containers: Sequence[str]
    places: Sequence[Place]
    images: Sequence[Image]
    refusal: str = ""


def load_fields(kind: Any, fields: Mapping[str, Any]) -> Any:
    """Return a NamedTuple from its JSON. A later version may have added keys."""
    return kind(**{name: tuple(value) if isinstance(value, list) else value for name, value in fields.items() if name in kind._fields})


def load_record(document: Mapping[str, Any]) -> Record:
    """Return a record from the form that ``write_record`` gives it."""
    record: Record = load_fields(Record, document)
    places, images = ([load_fields(kind, fields) for fields in document[key]] for kind, key in ((Place, "places"), (Image, "images")))
    return record._replace(places=places, images=images)


def write_record(record: Record) -> dict[str, Any]:
    """Return a record for JSON."""
    return {**record._asdict(), "places": [one._asdict() for one in record.places], "images": [one._asdict() for one in record.images]}


def locate_object(project: str, name: str) -> str:
    """Return the path of one of a project's sec objects."""
    return f"{project}/sec/{name}"


def encode_value(value: object) -> str:
    """Return one word, in which no agent finds a reference."""
    return base64.b64encode(zlib.compress(json.dumps(value).encode())).decode()


def read_value(project: str, name: str, key: str, host: Host) -> Any:
    """Return what ``store_values`` has stored; None if there is nothing."""
    path = locate_object(project, name)
    try:
        return json.loads(zlib.decompress(base64.b64decode(text))) if (text := Sec(path, host).read_plain(key)) else None
    except (ValueError, zlib.error) as error:
        raise ObserveError(f"{path}: its key {key} is damaged; remove that key with `om`") from error


def store_values(project: str, name: str, values: Mapping[str, object], orders: Orders) -> None:
    """Store values, and wait until each living node has them."""
    orders.quietly().store(locate_object(project, name), {key: encode_value(value) for key, value in values.items()})


def find_record(project: str, host: Host) -> Optional[Record]:
    """Return the record of the last deploy; None if an earlier release has made that deploy."""
    document = read_value(project, OF_DEPLOYS, DEPLOYED, host)
    return load_record(document) if document else None


def read_record(project: str, host: Host) -> Record:
    """Return the record of the last deploy. ConfigError without one."""
    if (record := find_record(project, host)) is None:
        raise ConfigError(f"{project}: the cluster does not know its Compose files; run `osvc-ha import compose --deploy` in its directory")
    return record
