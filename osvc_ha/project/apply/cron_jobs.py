"""Finds this node's cron jobs that call the containers of a project. After the import those containers no longer run."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from .mounted import read_small_file

TABLES = ("etc/crontab", "etc/cron.*/*", "var/spool/cron/crontabs/*")
DOCKER = re.compile(r"\bdocker\b")
COMPOSE = re.compile(r"\bdocker[ -]+compose\b")
# A word of a shell's line, without its quotes and operators.
WORD = re.compile(r"""[^\s'"`;&|<>()=:]+""")


class Callee(NamedTuple):
    """Describes how a job may name a project. name: the one in Compose. containers: their names in Docker."""

    name: str
    directory: str
    containers: Collection[str]


def find_cron_calls(callee: Callee, root: Path = Path("/")) -> list[str]:
    """Return the place of each call as FILE:LINE, also in the scripts that jobs name. The line itself may have a password."""
    found: list[str] = []
    for table in sorted(file for pattern in TABLES for file in root.glob(pattern)):
        lines = _read_commands(table)
        found += _find_calls(table, lines, callee, _is_script(table))
        for _, line in lines:
            for script in _list_scripts(line, callee):
                found += _find_calls(script, _read_commands(script), callee, True, _names_project(line, callee))
    return list(dict.fromkeys(found))


def _is_script(table: Path) -> bool:
    return table.parent.name in ("cron.hourly", "cron.daily", "cron.weekly", "cron.monthly", "cron.yearly")


def _read_commands(file: Path) -> list[tuple[int, str]]:
    """Return the numbered lines that are no comments. A program, or a file that cannot be read, has none."""
    with suppress(OSError):
        if read := read_small_file(os.path.realpath(file)):
            return [(number, line) for number, line in enumerate(read.text.split("\n"), 1) if not line.lstrip().startswith("#")]
    return []


def _list_scripts(line: str, callee: Callee) -> Iterator[Path]:
    """Yield the executable files and shell scripts that a line names, also after a `cd` into the project."""
    is_in_project = _names_project(line, callee)
    for word in WORD.findall(line):
        path = os.path.normpath(os.path.join(callee.directory, word)) if is_in_project else word
        if os.path.isabs(path) and os.path.isfile(path) and (path.endswith(".sh") or os.access(path, os.X_OK)):
            yield Path(path)


def _names_project(line: str, callee: Callee) -> bool:
    if any(Path(word).is_relative_to(callee.directory) for word in WORD.findall(line)):
        return True
    return bool(re.search(rf"(?:-p|--project-name)[ =]{re.escape(callee.name)}(?![\w-])", line))


def _find_calls(file: Path, lines: list[tuple[int, str]], callee: Callee, is_script: bool, is_in_project: bool = False) -> Iterator[str]:
    """A script may name the project or a container in one line, and call Docker in another. Each line of a table stands alone."""
    text = "\n".join(line for _, line in lines)
    for number, line in lines:
        context = text if is_script else line
        if COMPOSE.search(line):
            is_call = is_in_project or _names_project(context, callee)
        else:
            is_call = bool(DOCKER.search(line)) and any(word in callee.containers for word in WORD.findall(context))
        if is_call:
            yield f"{file}:{number}"
