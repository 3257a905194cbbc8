"""What a system offers as ``OPERATIONS`` in its ``operations.py``. The verbs of the command line find it there."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import click

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import find_systems, load_part
from osvc_ha.planner.types import Plan

PART = "operations"


class Result(NamedTuple):
    """What a change does, or would do. fields: for JSON. lines: for people. then: what a person has to do after it."""

    fields: Mapping[str, Any]
    lines: Sequence[str]
    then: str = ""


class OnNode(Protocol):
    """Runs the ``here`` of an Action on any node of the service."""

    def __call__(self, node: str, yes: bool, **changed: Any) -> Result:
        """changed: the arguments that differ from those of the command line. Raises that node's error."""


class Action(NamedTuple):
    """A restore or an upgrade.

    here: does one node's part. It gets the Config, the Cluster, the Host and ``yes``, then the values of ``parameters`` by name.
    Without ``yes`` it only checks. Its docstring is the system's paragraph in --help.
    across: for an action with a part on several nodes. It gets an OnNode in place of the Host.
    """

    here: Callable[..., Result]
    parameters: Sequence[click.Parameter] = ()
    across: Callable[..., Result] | None = None


class Operations(NamedTuple):
    """A system leaves out what it does not offer.

    switchover: (Actual, Desired for STOP, the new leader or "") -> the steps on the leader's node. Pure.
    rotation: the system's own steps of rotation.STEPS, each (Desired, the new password, Host).
    upgrade: what an upgrade needs beyond a rolling restart.
    logins: in place of ``rotation``, for a system that makes its own passwords: the whole rotation.
    """

    switchover: Callable[[Any, Any, str], Plan] | None = None
    rotation: Mapping[str, Callable[[Any, str, Host], None]] | None = None
    restore: Action | None = None
    upgrade: Action | None = None
    logins: Callable[..., Result] | None = None


def operations_of(system: str) -> Operations:
    """Return the record of a system; an empty one for a system without the file."""
    found: Operations = load_part(system, PART).OPERATIONS if system in find_systems(PART) else Operations()
    return found


def offering(operation: str) -> dict[str, Any]:
    """Return this field of every system that has it."""
    return {system: found for system in find_systems(PART) if (found := getattr(operations_of(system), operation))}


def refuse_pipe(name: str, file: Path | None) -> Path | None:
    """Return a file that has to be read more than once. ConfigError for a pipe."""
    if file is not None and file.is_fifo():
        raise ConfigError(f"{name} {file}: is a pipe, and this command reads it more than once; save it to a file, and name that file")
    return file


# The parameter of a restore from a file.
FILE = click.Argument(["file"], type=click.Path(path_type=Path), required=False, callback=lambda _, __, file: refuse_pipe("FILE", file))


def existing(file: Path | None) -> Path:
    """Return the backup file. ConfigError when there is none."""
    if file is None or not file.is_file():
        raise ConfigError(
            f"FILE {f'{file}: does not exist on this node' if file else 'is missing'}; `osvc-ha backup SERVICE --list` shows the backups"
        )
    return file
