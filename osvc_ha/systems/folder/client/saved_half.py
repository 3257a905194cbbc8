"""The file with a node's record of a mirror. The other methods read it too, because a folder can change its method."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.records import DamagedRecord, Format
from osvc_ha.systems.folder.state import Pairing, Term, pairing_from

NAME = "mirror.json"
DRAFT = "mirror.new"
BYTES = 4096


class SavedHalf(NamedTuple):
    """The part of a Record that is in the file. promised: a Term. pairing: a Pairing."""

    promised: Any = Term()
    pairing: Any = Pairing()
    bond: str = ""
    is_ahead: bool = False


HALF_FORMAT = Format(SavedHalf, 1, in_status=True)


def read_saved_half(directory: Path, host: Host) -> SavedHalf:
    """Return the record, or an empty one."""
    file = directory / NAME
    try:
        saved = HALF_FORMAT.load(host.read(file) or "{}", file)
        return saved._replace(promised=Term(*saved.promised), pairing=pairing_from(saved.pairing))
    except (DamagedRecord, TypeError) as error:
        raise ObserveError(f"{file}: is damaged; remove it, and this node gets it from the others") from error


def write_saved_half(directory: Path, saved: SavedHalf) -> None:
    """Save the record. Two files take turns and are overwritten in place, because writes wait for this also on a full disk."""
    record = directory / NAME
    draft = directory / DRAFT
    former = record.with_suffix(".old")
    former.unlink(missing_ok=True)
    for _ in range(1 if record.exists() else 2):
        with open(os.open(draft, os.O_RDWR | os.O_CREAT, 0o600), "r+", encoding="utf-8") as file:
            file.write(HALF_FORMAT.dump(saved).ljust(BYTES))
            file.truncate()
            os.fsync(file.fileno())
        with suppress(FileNotFoundError):
            former.hardlink_to(record)
        draft.replace(record)
        with suppress(FileNotFoundError):
            former.replace(draft)
    sync_folder(directory)


def remove_saved_half(directory: Path, host: Host) -> None:
    """Remove the record."""
    for name in (DRAFT, NAME):
        host.remove(directory / name)
