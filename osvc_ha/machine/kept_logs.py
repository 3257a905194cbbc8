"""Keeps the log of a container that the agent will remove. A hard link does that without a copy, and also outlives a power cut."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from osvc_ha.machine.engine.values import ContainerDetails

# Beside the engine's own folder of containers, because a link cannot lead to another file system.
FOLDER = "osvc-ha-logs"
MOST_KEPT = 3


def keep_log(container: ContainerDetails | None) -> None:
    """Link the log file of a container, if there is one. Only Docker's driver json-file has one."""
    if container is None or container.log_file is None:
        return
    log = Path(container.log_file)
    if log.name != f"{container.id}-json.log":
        return
    with suppress(OSError, LookupError):
        root = log.parents[2]
        link = root / FOLDER / container.name / container.id
        if log.exists() and not (link.exists() and link.samefile(log)):
            (root / FOLDER).mkdir(0o700, exist_ok=True)
            link.parent.mkdir(exist_ok=True)
            # After a rotation the link leads to an older part.
            link.unlink(missing_ok=True)
            os.link(log, link)
            for old in list_kept_logs(root, container.name)[:-MOST_KEPT]:
                old.unlink()


def list_kept_logs(root: Path, name: str) -> list[Path]:
    """Return the logs of the containers that had this name, the newest last. Each has its container's id as its name. root: Docker's."""
    return sorted((root / FOLDER / name).glob("*"), key=lambda file: file.stat().st_mtime)
