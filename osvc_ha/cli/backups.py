"""What the commands ``backup`` share: the file, how many are kept, and the command that takes it off the node."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, Dict

import click

from osvc_ha.cli import options
from osvc_ha.cluster.types import short_name
from osvc_ha.planner.errors import ApplyError

SECONDS = 86400.0
HELP = """Save a backup, if it is this node's turn. Other nodes do nothing, so all can have it on a schedule.

\b
osvc-ha {system} backup
osvc-ha {system} backup --command /usr/local/bin/upload

docs/backups.md says which node takes it, and how to restore it.
"""
Save = Callable[[Any, Path, Any], None]


def backup_command(system: str, suffix: str, source: Callable[[Any, Any], str], save: Save) -> click.Command:
    """source: (actual, desired) -> the node whose turn it is, "" for none. save: (desired, file, host)."""

    @click.command(help=HELP.format(system=system))
    @click.option(
        "--to", type=click.Path(path_type=Path, resolve_path=True), default="/var/backups/osvc_ha", show_default=True, help="The directory."
    )
    @click.option("--keep", type=click.IntRange(1), default=7, show_default=True, help="How many backups of this service stay there.")
    @click.option("--command", default="", help="A shell command that copies the backup elsewhere. The file is added as its last argument.")
    @options.of_system(system)
    def backup(asked: options.Asked, to: Path, keep: int, command: str) -> None:
        wanted = asked.system.desired(asked.config, asked.cluster, asked.verb)
        node = source(asked.system.observe(asked.config, asked.cluster, asked.host), wanted)
        if not node:
            raise ApplyError(f"{asked.config.path}: no member has current data, so no backup is taken; see `osvc-ha status {system}`")
        if node != asked.cluster.local:
            return options.show(asked.form, {"node": node, "file": None}, [f"{node} takes the backups"])
        name = short_name(asked.config.path)
        to.mkdir(0o700, parents=True, exist_ok=True)
        with asked.host.lock(to / f".{name}.lock", 1.0):
            older = _numbered(to, name, suffix)
            file = to / f"{name}-{max(older, default=0) + 1:06}-{datetime.now(timezone.utc):%Y%m%dT%H%M%S}Z.{suffix}"
            _whole(to / f".{name}.part", file, lambda part: save(wanted, part, asked.host))
            for number in sorted(older, reverse=True)[keep - 1 :]:
                older[number].unlink()
            done = asked.host.run(["sh", "-c", f'{command} "$1"', "sh", str(file)], SECONDS) if command.strip() else None
        if done and done.code:
            raise ApplyError(f"{file} is saved, but --command has failed: {done.words}")
        return options.show(asked.form, {"node": node, "file": str(file)}, [f"{file} is complete"])

    return backup


def _numbered(folder: Path, name: str, suffix: str) -> Dict[int, Path]:
    """The backups have numbers, because after a jump of the clock their times would not say which is the oldest."""
    found = (re.fullmatch(rf"{re.escape(name)}-(\d{{6,}})-\d{{8}}T\d{{6}}Z\.{suffix}", one) for one in os.listdir(folder))
    return {int(one[1]): folder / one[0] for one in found if one}


def _whole(part: Path, file: Path, write: Callable[[Path], None]) -> None:
    """The file gets its name when all of it is on disk."""
    try:
        part.unlink(missing_ok=True)
        part.touch(0o600, exist_ok=False)
        write(part)
        with open(part, "rb") as written:
            os.fsync(written.fileno())
        part.rename(file)
    except OSError as error:
        raise ApplyError(f"{file}: cannot be written: {error.strerror}; the older backups stay") from error
    finally:
        part.unlink(missing_ok=True)
