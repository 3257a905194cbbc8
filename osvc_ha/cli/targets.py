"""The options of commands that work on all nodes of one service."""

from __future__ import annotations

import functools
import shlex
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, List, Optional

import click

from osvc_ha import PROGRAM
from osvc_ha.cli import options
from osvc_ha.cluster.types import full_path
from osvc_ha.follower.siblings import resources_in
from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.operations.target import Resource, Target
from osvc_ha.planner.errors import ConfigError
from osvc_ha.registry import find_systems

PATIENCE = click.option(
    "--seconds", type=click.IntRange(20, 3600), default=180, show_default=True, help="How long to wait for each recovery."
)


def of_any_node(part: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """As ``of_service``, for the systems whose folder has this part. On a node that is none of the service's, the Target has no system."""
    return functools.partial(of_service, part=part, anywhere=True)


def of_service(function: Callable[..., None], part: str = "drill", anywhere: bool = False) -> Callable[..., None]:
    """The function gets the Target, then its own options."""

    @click.argument("service")
    @click.option("--via", default="", help="The command that runs osvc-ha on {node}, as root. Default: ssh, for other nodes.")
    @click.option("--settings", type=click.Path(path_type=Path), help="Keywords by system, for a service without a resource of osvc_ha.")
    @options.source
    @options.output
    @functools.wraps(function)
    def command(service: str, via: str, settings: Optional[Path], snapshot: Optional[Path], node: str, **own: Any) -> None:
        function(_target(full_path(service), via, settings, snapshot, node, part, anywhere), **own)

    return command


def _target(path: str, via: str, settings: Optional[Path], snapshot: Optional[Path], node: str, part: str, anywhere: bool) -> Target:
    host, known = Host(), find_systems(part)
    try:
        remote = shlex.split(via) or [*ssh_to("{node}"), PROGRAM]
    except ValueError as error:
        raise ConfigError(f"--via {via}: {error}; quote it as in a shell") from error
    reader = options.Source(snapshot, node, host)
    cluster = reader.read()
    own = [name for name in resources_in(cluster.object(path).config).values() if name in known]
    names = own or [name for name, said in options.settings_in(settings, host).items() if name in known and said.get("path") == path]
    if anywhere and cluster.local not in cluster.object(path).scope:
        names = []
    if names:
        cluster.own_scope(path)

    def resource(name: str, service: str = "") -> Resource:
        return options.Wanted([name], settings, (), service, host, snapshot is not None).of(cluster, reader)[0]

    system, config = resource(names[0], path if own else "") if names else (None, None)
    same = [f"--{name}={value}" for name, value in (("settings", settings), ("snapshot", snapshot), ("node", node)) if value]

    def command(where: str, words: Sequence[str]) -> List[str]:
        if where == cluster.local and not via:
            options.refuse_pipe("--settings", settings)
            options.refuse_pipe("--snapshot", snapshot)
            return [sys.executable, "-m", "osvc_ha.cli", *words, *same]
        return [*(word.replace("{node}", where) for word in remote), *(map(shlex.quote, words) if remote[0] == "ssh" else words)]

    return Target(path, system, config, reader.read, snapshot is not None, command, resource, host)
