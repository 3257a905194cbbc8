"""The verbs whose options come from the systems: restore and upgrade. Importing this file imports all those systems."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Mapping
from typing import Any

import click

from osvc_ha.cli import project_restore
from osvc_ha.cli.projects import or_of_project
from osvc_ha.cli.verbs import MEANT_FOR, refuse_wrong_node, restart_instances, show
from osvc_ha.host import Host
from osvc_ha.machine.deadline import TimedHost
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.backups.repository import provide_file
from osvc_ha.plugins.operations import PART, Action, Result, offering
from osvc_ha.plugins.target import Target
from osvc_ha.plugins.terminal import shape, targets
from osvc_ha.plugins.terminal.targets import UPLOAD, Command, of_service

DAY = 86400
RESTART_SECONDS = 180
HERE = click.option("--here", is_flag=True, help="Do only this node's part, as after an interruption.")


def with_actions(command: click.Command) -> click.Command:
    """Add the parameters and the paragraph of each system that has an Action for this verb."""
    actions: dict[str, Action] = offering(str(command.name))
    command.params += {parameter.name: parameter for action in actions.values() for parameter in action.parameters}.values()
    paragraphs = (f"{system}: {inspect.getdoc(action.here)}" for system, action in actions.items())
    command.help = "\n\n".join((inspect.cleandoc(command.help or ""), *paragraphs))
    return command


def with_plain_file(function: Command) -> Command:
    """Let FILE be a backup in a repository. The systems, and other nodes, get a plain copy that lasts as long as the command."""

    @functools.wraps(function)
    def command(**given: Any) -> None:
        if given[UPLOAD] is None or given["forwarded"] is not None:
            return function(**given)
        with provide_file(given[UPLOAD], Host()) as file:
            click.get_current_context().params[UPLOAD] = file
            return function(**{**given, UPLOAD: file})

    return command


@with_actions
@click.command()
@HERE
@MEANT_FOR
@shape.within(DAY, "The time limit for each node.", click.IntRange(1))
@project_restore.add_options
@shape.confirmed
@or_of_project(project_restore.restore, project_restore.OWN, project_restore.SHARED)
@with_plain_file
@of_service(PART)
def restore(target: Target, here: bool, meant_for: str, seconds: int, yes: bool, form: str, **given: Any) -> None:
    """Replace the data of SERVICE with a backup. FILE is on this node: a file, or a path from `osvc-ha backup SERVICE --list`.

    SERVICE may be a project: also one that is removed, or of another cluster. What it replaces is kept.

    \b
    osvc-ha restore gitea --yes
    osvc-ha restore gitea --repository sftp:backup@example.com:/srv/gitea --password-file /root/password --yes
    osvc-ha restore prod/svc/redis backup.rdb --yes
    osvc-ha restore prod/svc/pg --time '2026-01-31 14:00:00+0100' --yes
    """
    show(form, _act(target, given, here, meant_for, seconds, yes), yes)


@with_actions
@click.command()
@HERE
@MEANT_FOR
@click.option("--within", "seconds", type=click.IntRange(20), metavar="SECONDS", help="The time limit for each node.")
@shape.confirmed
@of_service(PART)
def upgrade(target: Target, here: bool, meant_for: str, seconds: int | None, yes: bool, form: str, **given: Any) -> None:
    """Bring SERVICE to the version that is installed now. Without an option of its system, that is a rolling restart.

    \b
    osvc-ha upgrade prod/svc/redis --yes
    osvc-ha upgrade prod/svc/mongo --finish --yes
    osvc-ha upgrade prod/svc/pg --from /usr/lib/postgresql/15/bin --yes

    docs/upgrade.md has the steps for each system.
    """
    if any(given.values()):
        return show(form, _act(target, given, here, meant_for, seconds or DAY, yes), yes)
    if here:
        raise ConfigError("--here: a rolling restart has no part for one node; leave the option out")
    return show(form, restart_instances(target, min(seconds or RESTART_SECONDS, 3600), yes), yes)


def _act(target: Target, given: Mapping[str, Any], here: bool, meant_for: str, seconds: int, yes: bool) -> Result:
    refuse_wrong_node(target, meant_for)
    command = click.get_current_context().command
    cluster = target.read()
    say = shape.progress()
    actions: dict[str, Action] = offering(str(command.name))
    if not target.system or target.system.name not in actions:
        raise ConfigError(f"{target.path}: is no service of {' or '.join(actions)}; `osvc-ha {command.name} --help` says what each takes")
    action = actions[target.system.name]
    own = {str(parameter.name): given[str(parameter.name)] for parameter in action.parameters}
    for parameter in command.params:
        if given.get(str(parameter.name)) and parameter.name not in own:
            shown = parameter.opts[0] if isinstance(parameter, click.Option) else parameter.human_readable_name
            raise ConfigError(f"{shown}: {target.path} is a service of {target.system.name}, which does not take it; leave it out")

    def on_node(node: str, yes: bool, **changed: Any) -> Result:
        if yes and not meant_for:
            say(f"{command.name} on {node}")
        if node == cluster.local:
            return action.here(target.config, cluster, TimedHost(seconds), yes, **{**own, **changed})
        reported = targets.collect_command(target, node, **changed, yes=yes, here=True, meant_for=node)
        return Result(reported, reported["messages"])

    return action.across(target.config, cluster, on_node, yes, **own) if action.across and not here else on_node(cluster.local, yes)
