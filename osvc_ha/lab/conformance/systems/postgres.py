"""How ``osvc-ha conformance`` tries PostgreSQL: one server, on a copy of a data directory that is made once."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import write_held_program
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.postgres_programs import find_programs, server_account, why_no_postgres
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.postgres import SYSTEM

COPY_SECONDS = 60.0


def _make_keywords(place: Place) -> Keywords:
    return {
        "directory": str(place.home / "data"),
        "port": str(place.ports[0]),
        "listen": place.address,
        "socket_dir": str(place.home / "socket"),
        "user": server_account(),
        "programs": str(find_programs()),
        "log": str(place.home / "postgres.log"),
        "ready_timeout": "40",
        "stop_timeout": "3",
        "remove_data": "true",
    }


def _copy_data(place: Place, keywords: Keywords) -> None:
    """Copy a data directory that PROVISION made once: making one takes ten times as long as copying it."""
    for folder in (place.home.parent, place.home):
        # The server's account has to enter the directory.
        folder.chmod(0o755)
    made = place.beside / "data"
    if not made.exists():
        place.beside.mkdir(mode=0o755, exist_ok=True)
        config = SYSTEM.parse({**keywords, "path": place.path, "directory": str(made)})
        reconcile(SYSTEM, config, Cluster("", "", "n1", {"n1": Node("n1", True)}, {}), Verb.PROVISION, Host())
    copied = subprocess.run(["cp", "-a", str(made), str(place.home)], capture_output=True, text=True, timeout=COPY_SECONDS, check=False)
    if copied.returncode:
        raise ApplyError(f"{made}: cannot be copied: {copied.stderr.strip()}")


def _remove_data(place: Place) -> None:
    shutil.rmtree(place.home / "data")


@contextlib.contextmanager
def _hold_postgres(place: Place, keywords: Keywords) -> Iterator[Keywords]:
    folder = place.home / "held"
    programs = Path(keywords["programs"])
    folder.mkdir()
    for program in programs.iterdir():
        if program.name != "postgres":
            (folder / program.name).symlink_to(program)
    write_held_program(folder, str(programs / "postgres"))
    yield {"programs": str(folder), "ready_timeout": "2", "stop_timeout": "1"}


POSTGRES = Subject(
    system="postgres",
    about="a server on a copy of a data directory",
    wants="PostgreSQL in `/usr/lib/postgresql`, or `--set programs=`; as root, the account `postgres`",
    keywords=_make_keywords,
    programs=("programs",),
    wrong=("port", "http"),
    owned=("data/postmaster.pid",),
    theirs=("data/PG_VERSION", "data/postgresql.conf"),
    # PostgreSQL starts a process for each session and for each round of vacuuming.
    body=Processes(passing=("postgres: *",)),
    restless=("*.log", "data/*"),
    stays=("*.log",),
    lacking=why_no_postgres,
    prepare=_copy_data,
    bare=_remove_data,
    unready=_hold_postgres,
)
SUBJECTS = {"postgres": POSTGRES}
