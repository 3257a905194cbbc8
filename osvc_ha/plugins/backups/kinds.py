"""What a system offers as ``BACKUP`` in its ``backup.py``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part

PART = "backup"
# For a program that copies all data. The command has a lower limit of its own, and poll(2) waits for 24 days at most.
SECONDS = 14 * 86400.0


class Storage(NamedTuple):
    """Where backups are saved, how many stay there, and the shell command that copies one elsewhere. tell: gets each note for a person."""

    folder: Path = Path("/var/backups/osvc_ha")
    keep: int = 7
    command: str = ""
    tell: Callable[[str], None] = lambda note: None


class Saved(NamedTuple):
    """One backup. name: its path, or its label in pgBackRest's repository. time: in seconds since the epoch."""

    name: str
    time: float
    size: int


class Backup(NamedTuple):
    """Holds the functions for a system's backups. Each function gets the system's Config first.

    source: the node whose turn it is; "" when none has current data. take: on that node; returns the name. saved: those that this node can
    read, the oldest first. verify: restores the named one below an empty folder, reads all of it, and says what it holds.
    """

    source: Callable[[Any, Cluster, Host], str]
    take: Callable[[Any, Cluster, Storage, Host], str]
    saved: Callable[[Any, Storage, Host], Sequence[Saved]]
    verify: Callable[[Any, str, Path, Host], str]


def backup_of(system: str) -> Backup:
    """Return the record of a system that has one."""
    found: Backup = load_part(system, PART).BACKUP
    return found
