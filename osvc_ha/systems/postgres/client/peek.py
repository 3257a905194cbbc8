"""A program of its own: what a data directory holds, as JSON. Imports the standard library alone.

    python -I -S peek.py /srv/pg/data

A file operation on a dead disk or a mount that hangs may never return. So this process does them all, and whoever asks leaves it
behind when its time is up.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys

# Importing typing would slow down every check.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

SHOWN = 4
# What is no data, or is made anew: its links may lead anywhere. The two .conf are judged as settings.
NO_DATA = ("pg_stat_tmp", "pg_hba.conf", "pg_ident.conf")


def read(path: str) -> str | None:
    """Return the text of a small file, None when there is none."""
    try:
        with open(path, encoding="utf-8", errors="replace") as source:
            return source.read(65536)
    except FileNotFoundError:
        return None


def space(path: str) -> dict[str, int]:
    """Return the bytes of the file system, where it tells."""
    with contextlib.suppress(OSError):
        found = os.statvfs(path)
        return {"free": found.f_bavail * found.f_frsize, "size": found.f_blocks * found.f_frsize}
    return {}


def links(path: str, names: list[str]) -> list[tuple[str, str, bool]]:
    """Name, target and whether that exists: of the directory itself, WAL, tablespaces, and whatever else of the data is a link."""
    inside = [name for name in names if name in ("base", "global") or name.startswith("pg_") and name not in NO_DATA]
    with contextlib.suppress(OSError):
        inside += [f"pg_tblspc/{name}" for name in sorted(os.listdir(os.path.join(path, "pg_tblspc")))]
    places = [("", path)] + [(name, os.path.join(path, name)) for name in inside]
    return [(name, os.path.realpath(place), os.path.exists(place)) for name, place in places if os.path.islink(place)]


def peek(path: str) -> dict[str, Any]:
    """Describe a directory.

    ``names``: some of them, null where there is no directory. The rest only of a data directory. OSError when it cannot be read.
    """
    try:
        names = sorted(os.listdir(path))
    except FileNotFoundError:
        if os.path.lexists(path):
            raise
        return {"names": None, **space(os.path.dirname(path))}
    found = {"names": names[:SHOWN], "major": None, **space(path)}
    if "PG_VERSION" not in names:
        return found
    return {
        **found,
        "major": (read(os.path.join(path, "PG_VERSION")) or "").strip(),
        "owner": os.stat(path).st_uid,
        "standby": "standby.signal" in names,
        "recovery": "recovery.signal" in names,
        # Patroni keeps its settings there (patroni/config.py, PATRONI_DYNAMIC_CONFIGURATION cache).
        "patroni": "patroni.dynamic.json" in names,
        "pid_file": read(os.path.join(path, "postmaster.pid")),
        "configured": os.path.exists(os.path.join(path, "postgresql.conf")),
        "home": os.path.realpath(path),
        "links": links(path, names),
    }


if __name__ == "__main__":
    try:
        sys.stdout.write(json.dumps(peek(sys.argv[1])))
    except OSError as error:
        sys.exit(f"{sys.argv[1]}: {error.strerror}")
