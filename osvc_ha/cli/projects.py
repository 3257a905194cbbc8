"""What the verbs for projects share."""

from __future__ import annotations

import functools
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import click

from osvc_ha import PROGRAM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import is_project, list_imported, read_namespace
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ConfigError, HaError
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.backup.settings import find_settings
lazy from osvc_ha.project.apply.changing import Outcome, raise_failures

PATIENCE = shape.within(600, "The time limit for each step, except for copies.", click.IntRange(20, 86400))
HERE = click.option("--here", is_flag=True, help="Work on this node, and not on the one that has the project's directory.")
CONTAINERS = click.argument("containers", metavar="[CONTAINER]...", nargs=-1)
Command = Callable[..., Any]


def go_on_at(node: str, here: bool, orders: Orders) -> None:
    """Run the current command on another living node, and exit."""
    if not here and node != orders.local and node in orders.read().alive():
        click.echo(f"{node} goes on", err=True)
        click.get_current_context().exit(_pass_command(node, (*sys.argv[1:], "--here")))


def _pass_command(node: str, words: Sequence[str]) -> int:
    """Run a command on another node with our streams, and return its exit code."""
    code = subprocess.run(ssh.spell_command(node, [PROGRAM, *words]), check=False).returncode
    if code == ssh.SSH_FAILED or code < 0:
        raise Unreached(f"{node}: the connection has failed, so the command's result is unknown; see `osvc-ha status`")
    return code


def show_outcome(project: str, outcome: Outcome, form: str, document: Mapping[str, Any] = {}) -> None:
    """Print the end of a change. NotConverged if steps are left."""
    if form == "text" or not outcome.failures:
        shape.show(form, {"messages": list(outcome.lines), **document, "revision": outcome.revision, "done": True}, outcome.lines)
    raise_failures(project, outcome)


def show_preview(lines: Sequence[str], form: str, document: Mapping[str, Any] = {}) -> None:
    """Print what a change would do."""
    shape.show(form, {**document, "messages": list(lines), "done": False}, [*lines, shape.UNCONFIRMED])


def or_of_project(handler: Command, own: Sequence[str], shared: Sequence[str]) -> Callable[[Command], Command]:
    """Let a verb for stores take a project too. own: the parameters that only a project takes. shared: those that both take."""

    def decorate(function: Command) -> Command:
        @functools.wraps(function)
        def command(service: str, **given: Any) -> Any:
            project = "" if given["snapshot"] else _find_project(service, bool(given.get("repository")))
            ctx = click.get_current_context()
            taken = {*own, *shared, "form", "dry_run"} if project else given.keys() - {*own}
            for parameter in (one for one in ctx.command.params if one.name in given and one.name not in taken):
                if ctx.get_parameter_source(str(parameter.name)) is click.core.ParameterSource.COMMANDLINE:
                    raise ConfigError(
                        f"{parameter.opts[0]}: is for a {'store' if project else 'project'}, and {service} is none; leave it out"
                    )
            values = {name: value for name, value in given.items() if name in taken}
            return handler(project, **values) if project else function(service=service, **values)

        return command

    return decorate


def _find_project(name: str, has_repository: bool) -> str:
    """Return the project that a word names, also by one of its applications; "" for any other word. A removed one may have backups."""
    host = Host()
    with suppress(HaError):
        cluster = options.Source(None, "", host).read()
        if (path := full_path(name)) in cluster.objects:
            return read_namespace(path) if path in list_imported(read_namespace(path), cluster) else ""
        if "/" not in name and (is_project(name, cluster) or find_settings(name, host)):
            return name
    return name if has_repository and "/" not in name else ""
