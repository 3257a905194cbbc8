"""The backup of etcd: a snapshot of the leader."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.plugins.backups.files import by_look, in_files

from . import SYSTEM
from .client import copies, snapshots
from .config import Config
from .state import Actual, Desired


def verify(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Verify a snapshot. The restore compares the file's checksum, and the hash reads every revision."""
    with copies.opened(config, file, host, folder) as copy:
        copy.ask("endpoint", "hashkv")
        return f"{len(copy.list_keys())} keys"


def _source(actual: Actual, desired: Desired) -> str:
    """Return the leader; without a majority, the survivor with the highest revision."""
    return actual.leader or max(actual.answers, key=lambda node: actual.answers[node].revision, default="")


BACKUP = in_files(SYSTEM, "db", by_look(SYSTEM, _source), snapshots.save, verify)
