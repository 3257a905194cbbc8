"""Paths on this machine: the distribution's files, and agent 2.1's directory and Python."""

from __future__ import annotations

import os
import sys
import sysconfig
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import osvc_ha
from osvc_ha.admin.install.state import STABLE, Places
from osvc_ha.agents.sockets import DEFAULTS
from osvc_ha.host import Host
from osvc_ha.machine.accounts import run_as
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.registry import SYSTEMS

COMMAND = Path("/usr/local/bin/osvc-ha")
NOBODY = "65534"
SAY = '[ -z "$1" ] || . "$1"; printf "%s\\n" "${OSVC_ROOT_PATH:-/usr/share/opensvc}" "${OSVC_PYTHON:-python}" "$PYTHONPATH"'


@dataclass(frozen=True)
class AgentPython:
    """Agent 2.1's directory, its Python, and additional entries of that Python's path."""

    root: Path
    program: str
    path: str = ""


def find_agent_python(host: Host) -> AgentPython:
    """Return what ``om`` of 2.1 would use, installed or not. A shell reads the agent's defaults file, because that is a shell script.

    ObserveError when that fails.
    """
    file = next((name for name in DEFAULTS if os.access(name, os.R_OK)), "")
    bare = {"PATH": os.environ.get("PATH", os.defpath)}
    done = host.run(["/bin/sh", "-c", SAY, "sh", file], env=bare)
    lines = done.out.split("\n")
    if done.code or len(lines) < 3:
        raise ObserveError(f"{file}: the shell cannot read it: {done.words}")
    root, python, path = lines[:3]
    return AgentPython(Path(root), python, path)


def find_places() -> Places:
    """Return the distribution's files for a node. ConfigError when a part is missing."""
    package = Path(osvc_ha.__file__).resolve().parent
    share = next((place for place in _list_share_folders(package) if (place / "hooks" / "placement").is_file()), None)
    if share is None:
        searched = ", ".join(map(str, _list_share_folders(package)))
        raise ConfigError(f"no hooks found in {searched}; install osvc-ha with pip, from a checkout or a wheel")
    program = next((file for file in _list_program_paths() if os.access(file, os.X_OK)), None)
    if program is None:
        raise ConfigError(
            f"program osvc-ha not found in {', '.join(str(file.parent) for file in _list_program_paths())}; install it with pip"
        )
    files = sorted(_list_files_below(share, "hooks", "service_templates/2.1", "service_templates/3"))
    # The pages that messages name as docs/…. One link is enough, because no program imports them.
    manual = ["docs", "CHANGELOG.md"] if (share / "docs" / "install.md").is_file() else []
    return Places(program, package, share, (*manual, *files), list_site_drivers(package), command=_choose_command_link())


def refuse_closed_python(python: Path, host: Host) -> None:
    """Raise ConfigError if other accounts reach this virtualenv, but not the Python that it links to.

    pyenv and uv put Python into root's home. Patroni runs as postgres, and would fail only at its next start, such as in a failover.
    """

    def is_open(path: Path) -> bool:
        return host.run([*run_as(NOBODY), "test", "-x", str(path)]).code == 0

    if is_open(python.parent) and not is_open(python):
        raise ConfigError(
            f"{python} links to a Python that only root can run, and the servers' accounts need it too; "
            f"install Python outside /root, such as in /opt, remove {python}, and repeat the commands of the installation with that Python"
        )


def list_site_drivers(package: Path) -> dict[str, str]:
    """Return the drivers for agent 2.1: ``resource/app/haredis.py`` -> its file below ``package``.

    A system without one has the common driver.
    """
    top = package / "site_opensvc" / "drivers"
    own = {str(file.relative_to(top)): str(file.relative_to(package)) for file in top.rglob("*.py")}
    having = {Path(name).stem for name in own}
    common = {f"resource/app/ha{system}.py": "site_opensvc/driver.py" for system in SYSTEMS if f"ha{system}" not in having}
    return dict(sorted({**own, **common}.items()))


def _list_share_folders(package: Path) -> tuple[Path, ...]:
    # A checkout has newer hooks than the copies of an earlier install.
    checkout = (package.parent,) if (package.parent / "setup.cfg").is_file() else ()
    # As root, Debian's Python installs data in /usr/local, although its prefix is /usr.
    return (*checkout, *(Path(root, "share", "osvc-ha") for root in dict.fromkeys((sysconfig.get_path("data"), sys.prefix))))


def _list_program_paths() -> tuple[Path, ...]:
    # Do not resolve the link: a virtualenv's python links to one without osvc_ha.
    beside = (Path(sys.executable).parent, Path(sysconfig.get_path("scripts")))
    return tuple(folder.absolute() / "osvc-ha" for folder in dict.fromkeys(beside))


def _choose_command_link() -> Path | None:
    """Return the path of a link for shells, because a virtualenv is not on PATH. None if a program of that name exists there."""
    ours = COMMAND.is_symlink() and Path(os.readlink(COMMAND)).is_relative_to(STABLE)
    return COMMAND if ours or not os.path.lexists(COMMAND) else None


def _list_files_below(share: Path, *folders: str) -> Iterator[str]:
    for folder in folders:
        for file in (share / folder).glob("*"):
            if file.is_file() and not file.name.startswith((".", "__")) and file.suffix != ".pyc":
                yield f"{folder}/{file.name}"
