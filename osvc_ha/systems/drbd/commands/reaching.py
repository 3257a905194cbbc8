"""--via for DRBD's commands, which also run drbdadm on other nodes."""

from __future__ import annotations

import functools
import shlex
from collections.abc import Callable
from typing import Any

import click

from osvc_ha import PROGRAM
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import shape
from osvc_ha.systems.drbd.client.programs import REMOTE


def reaching(function: Callable[..., Any]) -> Callable[..., Any]:
    """Split --via into the function's ``remote`` shell and ``program``. Existing .res files give these two as options."""

    @shape.via
    @click.option("--remote", default=REMOTE, hidden=True)
    @click.option("--program", default=PROGRAM, hidden=True)
    @functools.wraps(function)
    def command(via: str, remote: str, program: str, **named: Any) -> Any:
        if via:
            remote, _, program = via.strip().replace("{node}", "{address}").rpartition(" ")
            if "{address}" not in remote:
                raise ConfigError(f"--via {via}: DRBD needs a remote shell; write it as {shlex.quote(f'ssh {{node}} {PROGRAM}')}")
        return function(remote=remote, program=program, **named)

    return command
