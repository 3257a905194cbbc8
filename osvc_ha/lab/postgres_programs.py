"""Finds PostgreSQL, Patroni and etcd on this machine."""

from __future__ import annotations

import os
import pwd
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import run_as

from .programs import find_program, why_missing

# Debian installs each version below this directory.
VERSIONS = Path("/usr/lib/postgresql")


def find_programs() -> Path:
    """Return the directory of the newest version's programs."""
    found = sorted(VERSIONS.glob("*/bin/postgres"), key=lambda file: float(file.parts[-3]) if file.parts[-3].isdecimal() else 0.0)
    return found[-1].parent if found else VERSIONS / "15" / "bin"


def server_account() -> str:
    """Return the account that runs the server: PostgreSQL refuses to run as root."""
    return "postgres" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name


def why_no_postgres(given: Mapping[str, str]) -> str:
    """Return why it cannot run here with these keywords; "" if it can."""
    programs = Path(given.get("programs", str(find_programs())))
    user = given.get("user", server_account())
    if not (programs / "postgres").exists():
        return f"there is no {programs}/postgres; install PostgreSQL (Debian: apt-get install postgresql), or --set programs=<directory>"
    try:
        pwd.getpwnam(user)
    except KeyError:
        return f"there is no account {user}; create it, or --set user=<account>"
    return ""


def why_no_patroni(given: Mapping[str, str]) -> str:
    """Return the same for Patroni with its etcd."""
    program = given.get("patroni", "patroni")
    user = given.get("user", server_account())
    why = why_no_postgres(given) or next(filter(None, map(why_missing, (program, "etcd", "etcdctl"))), "")
    for path in () if why else (find_program(program), sys.executable, tempfile.gettempdir()):
        if Host().run([*run_as(user), "test", "-x", path]).code:
            return f"the account {user} may not use {path}; choose a folder that everybody may enter"
    return why
