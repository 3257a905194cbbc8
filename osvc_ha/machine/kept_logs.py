"""Keeps the log of a container that the agent will remove. A hard link does that without a copy, and also outlives a power cut."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Any, List

# Beside the engine's own folder of containers, because a link cannot lead to another file system.
FOLDER = "osvc-ha-logs"
MOST_KEPT = 3


def keep_log(container: Any) -> None:
    """Link the log file of a container that Docker has described. Only the driver json-file has one."""
    with suppress(OSError, LookupError):
        if (log := Path(container["LogPath"])).name != f"{container['Id']}-json.log":
            return
        root = log.parents[2]
        name = container["Name"].lstrip("/")
        link = root / FOLDER / name / container["Id"]
        if log.exists() and not (link.exists() and link.samefile(log)):
            (root / FOLDER).mkdir(0o700, exist_ok=True)
            link.parent.mkdir(exist_ok=True)
            # After a rotation the link leads to an older part.
            link.unlink(missing_ok=True)
            os.link(log, link)
            for old in list_kept_logs(root, name)[:-MOST_KEPT]:
                old.unlink()


def list_kept_logs(root: Path, name: str) -> List[Path]:
    """Return the logs of the containers that had this name, the newest last. Each has its container's id as its name. root: Docker's."""
    return sorted((root / FOLDER / name).glob("*"), key=lambda file: file.stat().st_mtime)
