"""What the cluster remembers of a project, in sec objects: the agents encrypt them, and give them to each node."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Mapping

from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.records import DamagedRecord, Format, parse_document
from osvc_ha.project.ledger.files import read_revision, read_vote
from osvc_ha.project.plan.record import RECORD_FORMAT, Record

# The first has the earlier versions of single services, and the records of a project without revisions.
OF_DEPLOYS = "osvc-ha-project"
OF_BACKUPS = "osvc-ha-backup"
DEPLOYED = "deployed"
BEFORE = "deployed-before"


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


def find_record(project: str, host: Host) -> Record | None:
    """Return the record of what runs, as this node knows it; None if there is none. Until its migration, a project has it in an object."""
    head = read_vote(project, host).head
    if not head.last:
        return find_stored(RECORD_FORMAT, project, OF_DEPLOYS, DEPLOYED, host)
    return read_revision(project, head.current, host).record if head.current else None


def find_generation(project: str, host: Host) -> str:
    """Return the end of the names of a project's data directories, as this node knows it."""
    name = read_vote(project, host).head.current
    return read_revision(project, name, host).generation if name else ""


def read_record(project: str, host: Host) -> Record:
    """Return the record of what runs. ConfigError without one."""
    if (record := find_record(project, host)) is None:
        raise ConfigError(f"{project}: the cluster does not know its Compose files; run `osvc-ha import compose --yes` in its directory")
    return record
