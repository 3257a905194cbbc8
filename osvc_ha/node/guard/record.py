"""What the guard knows of the cluster. What ends the daemon may end the node process too, and the next one cannot ask the daemon."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from osvc_ha.agents.jobs.process import DIRECTORY
from osvc_ha.cluster.fencing import Duty
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.records import Format

FILE = DIRECTORY / "guard.json"


class Record(NamedTuple):
    """Holds the last reading of the cluster. is_excused: a person has unfrozen this node while it had no majority."""

    local: str
    agent: str
    nodes: tuple[str, ...]
    needs_majority: bool
    duties: dict[str, Duty]
    is_excused: bool = False


FORMAT = Format(Record, 1)


def load_record(host: Host) -> Record | None:
    """Return the record of an earlier process; None after a boot."""
    try:
        return FORMAT.load(host.read(FILE, lossy=True) or "", FILE)
    except HaError:
        return None


def store_record(record: Record, host: Host) -> None:
    """Write the record. The guard goes on without the file."""
    with suppress(HaError):
        host.replace(FILE, FORMAT.dump(record))
