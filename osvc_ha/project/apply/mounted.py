"""Reads the files that a project mounts. A container may have put a link among them."""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from osvc_ha.machine.untrusted import open_entry
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.translate.project import File

LARGEST = 256_000
MOST_LINKS = 40


def resolve_source(source: str, writable: Collection[str], links: int = 0) -> str:
    """Return a path without links. ConfigError for a link that leads out of the writable folder that has it."""
    if links > MOST_LINKS:
        raise ConfigError(f"{source!r}: its links form a circle; remove one")
    path = "/"
    for part in Path(source).absolute().parts:
        directory = Path(path)
        path = os.path.normpath(os.path.join(path, part))
        if os.path.islink(link := path):
            path = resolve_source(str(directory / os.readlink(link)), writable, links + 1)
            if any(directory.is_relative_to(folder) and not Path(path).is_relative_to(folder) for folder in writable):
                raise ConfigError(f"{link!r} is a link to {path!r}, and a container may have made it; name the real path in Compose")
    return path


def read_small_file(path: str) -> File | None:
    """Return a text file that the agents can carry; None for any other entry. path: without links."""
    with suppress(UnicodeDecodeError, FileNotFoundError), open_entry(Path("/"), path) as file:
        facts = os.fstat(file)
        content = os.read(file, LARGEST + 1)
        if len(content) <= LARGEST and b"\0" not in content:
            return File(content.decode(), facts.st_mode & 0o777, f"{facts.st_uid}:{facts.st_gid}")
    return None
