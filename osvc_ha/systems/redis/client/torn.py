"""An append-only file that ends in zeros, as after a power cut: its new length had reached the disk, and its last writes had not.

Redis refuses such a file. Without the zeros it loads the file, and drops a last command that is incomplete (aof-load-truncated).
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis.config import Config

BLOCK = 65536


def torn_file(folder: Path) -> str:
    """Such a file in the server's folder, or "". Redis 7 and later append to an incr file, which has only commands; none ends in a zero."""
    for file in folder.glob("*/*.incr.aof"):
        with suppress(OSError), open(file, "rb") as source:
            source.seek(-1, os.SEEK_END)
            if source.read(1) == b"\0":
                return str(file)
    return ""


def trim(config: Config, step: Step, host: Host) -> None:
    """Cut the zeros off. The folder is the account's, so a link is not followed."""
    try:
        with os.fdopen(os.open(step.arg("file"), os.O_RDWR | os.O_NOFOLLOW), "r+b") as file:
            file.truncate(_written(file))
            os.fsync(file.fileno())
    except OSError as error:
        raise ApplyError(f"{step.arg('file')}: its zeros cannot be cut off: {error.strerror}; check the disk") from error


def _written(file: BinaryIO) -> int:
    end = file.seek(0, os.SEEK_END)
    while end:
        begin = file.seek(max(0, end - BLOCK))
        kept = len(file.read(end - begin).rstrip(b"\0"))
        if kept:
            return begin + kept
        end = begin
    return 0
