"""Finds PostgreSQL's programs where the distributions put them: a directory for each major version."""

from __future__ import annotations

import glob
import os
import re
import shutil
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.keyword import AUTO

# Debian and Ubuntu; the PostgreSQL project's packages for Red Hat; SUSE.
PLACES = ("/usr/lib/postgresql/{}/bin", "/usr/pgsql-{}/bin", "/usr/lib/postgresql{}/bin")


def programs_for(said: str, data: Path) -> str:
    """Return the directory that the keyword names. For `auto`: that of the data's version, without data the newest, else the one on PATH.

    Where none is installed, the result is a directory that does not exist, for the caller's message.
    """
    if said != AUTO:
        return said
    version = "*"
    with suppress(OSError, ValueError):
        version = str(int((data / "PG_VERSION").read_text(encoding="utf-8")))
    # Debian's client packages make these directories, too.
    found = [os.path.dirname(file) for place in PLACES for file in glob.glob(f"{place.format(version)}/postgres")]
    if found:
        return max(found, key=_parse_version)
    on_path = shutil.which("postgres")
    return os.path.dirname(os.path.realpath(on_path)) if on_path else PLACES[0].format(version.replace("*", "VERSION"))


def skip_wrapper(psql: str) -> str:
    """Return the program that Debian's wrapper would run for this psql, which is the newest. The wrapper costs five times as much CPU."""
    if os.path.basename(os.path.realpath(shutil.which(psql) or psql)) != "pg_wrapper":
        return psql
    return max(glob.glob(f"{PLACES[0].format('*')}/psql"), key=_parse_version, default=psql)


def _parse_version(path: str) -> int:
    numbers = re.findall(r"\d+", path)
    return int(numbers[-1]) if numbers else 0


def major_of(programs: str, host: Host) -> int:
    """Return the major version in that directory; 0 when it has no server."""
    with suppress(HaError):
        found = re.search(r"\) (\d+)", host.run([f"{programs}/postgres", "--version"]).out)
        return int(found[1]) if found else 0
    return 0
