"""The verbs that change a whole service: switchover, restart, rotate-password, restore and upgrade."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Mapping
from functools import partial
from typing import Any, Dict, Optional

import click

from osvc_ha.cli import shape, targets
from osvc_ha.cli.targets import PATIENCE, of_service
from osvc_ha.machine.deadline import TimedHost
from osvc_ha.machine.secret_files import read_password, trouble
from osvc_ha.operations import rolling, rotation
from osvc_ha.operations import switchover as switching
from osvc_ha.operations.holder import hold
from osvc_ha.operations.records import PART, Action, Result, offering, operations_of
from osvc_ha.operations.target import Target
from osvc_ha.planner.errors import ConfigError

DAY = 86400
RESTART_SECONDS = 180
HERE = click.option("--here", is_flag=True, help="Do only this node's part, as after an interruption.")
# The node that a forwarded part is meant for. A wrong --via must not make another node do it.
MEANT_FOR = click.option("--meant-for", default="", hidden=True)


def show(form: str, result: Result, yes: bool) -> None:
    """Print what was done, or would be."""
    last = "; ".join(filter(None, ("done", result.then))) if yes else shape.UNCONFIRMED
    shape.show(form, {**result.fields, "messages": list(result.lines), "done": yes}, [*result.lines, last])


@click.command()
@click.option("--to", default="", metavar="NODE", help="The new leader. Default: the best placed node that is in sync.")
@MEANT_FOR
@PATIENCE
@shape.confirmed
@of_service()
def switchover(target: Target, to: str, meant_for: str, seconds: int, yes: bool, form: str) -> None:
    """Move the leader of SERVICE to another node.

    \b
    osvc-ha switchover prod/svc/redis
    osvc-ha switchover prod/svc/pg --to n2 --yes

    With Redis, MongoDB and Patroni, the old leader runs on as a replica. A failover service is moved by OpenSVC.
    """
    _refuse_wrong_node(target, meant_for)
    leader = switching.leader_of(target, to)
    if leader == to:
        return shape.show(form, {"from": leader, "to": to, "messages": [], "done": False}, [f"{to} leads already"])
    if switching.hands_over(target) and leader != target.read().local and not meant_for:
        targets.forward(target, leader, meant_for=leader)
    steps = switching.plan(target, leader, to)
    heir = switching.carry_out(target, steps, leader, to, seconds, shape.progress()) if yes else to
    lines = [f"{heir} leads {target.path} in place of {leader}"] if yes else [step.why for step in steps]
    return show(form, Result({"from": leader, "to": heir}, lines), yes)


@click.command()
@click.option("--hold", "held", default="", hidden=True)
@PATIENCE
@shape.confirmed
@of_service(stays=lambda own: own["held"])
def restart(target: Target, held: str, seconds: int, yes: bool, form: str) -> None:
    """Restart the instances of SERVICE one at a time, the leader last. They then run the programs that are installed now.

    \b
    osvc-ha restart prod/svc/redis --yes

    It ends at the first instance that does not come back.
    """
    if held:
        hold(target, held, seconds, partial(rolling.stop_instance, target))
    else:
        show(form, _restart(target, seconds, yes), yes)


def _restart(target: Target, seconds: int, yes: bool) -> Result:
    nodes, say = rolling.turns(target), shape.progress()
    for node in nodes if yes else ():
        say(f"restarting the instance on {node}")
        rolling.restart(target, node, seconds)
    return Result({"nodes": nodes}, [] if yes else [f"would restart {', then '.join(nodes)}"])


@click.command("rotate-password")
@click.option("--new", "file", default="", metavar="FILE", help="A file (mode 0600) with the new password.")
@click.option("--finish", is_flag=True, help="Also end the old password, where the servers accept two at once.")
@click.option("--step", type=click.Choice(list(rotation.STEPS)), hidden=True)
@PATIENCE
@shape.confirmed
@of_service(PART, stays=lambda own: own["step"])
def rotate_password(target: Target, file: str, finish: bool, step: str, seconds: int, yes: bool, form: str) -> None:
    """Give SERVICE the password in the file of --new, while it serves. Repeat the command if it was interrupted.

    \b
    osvc-ha rotate-password prod/svc/db --new /root/new --yes
    osvc-ha rotate-password prod/svc/shop --yes

    An application gets generated passwords for all of its bindings. docs/security.md says when clients have to change.
    """
    if logins := target.system and operations_of(target.system.name).logins:
        if file:
            raise ConfigError(f"--new: the passwords of {target.path} are generated; leave the option out")
        rotate, use = logins
        return use(target, sys.stdin.read()) if step else show(form, rotate(target, finish, yes, seconds, shape.progress()), yes)
    # The former spelling names the system.
    named = click.get_current_context().command_path.split()[1:-1]
    able = {system: steps for system, steps in offering("rotation").items() if named in ([], [system])}
    if not target.system or target.system.name not in able or not target.config.password_file:
        raise ConfigError(f"{target.path}: is no service of {' or '.join(able)} with a password_file; name another")
    own = able[target.system.name]
    if step:
        return rotation.step_here(target, step, own, rotation.checked(sys.stdin.read()))
    if wrong := trouble("--new", str(file), target.host) if file else "--new is missing; name a file with the new password":
        raise ConfigError(wrong)
    password = rotation.checked(read_password(str(file), target.host))
    return show(form, rotation.rotate(target, own, password, finish, yes, seconds, shape.progress()), yes)


def with_actions(command: click.Command) -> click.Command:
    """Add the parameters and the paragraph of each system that has an Action for this verb."""
    actions: Dict[str, Action] = offering(str(command.name))
    command.params += {parameter.name: parameter for action in actions.values() for parameter in action.parameters}.values()
    paragraphs = (f"{system}: {inspect.getdoc(action.here)}" for system, action in actions.items())
    command.help = "\n\n".join((inspect.cleandoc(command.help or ""), *paragraphs))
    return command


@with_actions
@click.command()
@HERE
@MEANT_FOR
@shape.within(DAY, "The time limit for each node.", click.IntRange(1))
@shape.confirmed
@of_service(PART)
def restore(target: Target, here: bool, meant_for: str, seconds: int, yes: bool, form: str, **given: Any) -> None:
    """Replace the data of SERVICE with a backup. FILE is a file on this node.

    \b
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
def upgrade(target: Target, here: bool, meant_for: str, seconds: Optional[int], yes: bool, form: str, **given: Any) -> None:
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
    return show(form, _restart(target, min(seconds or RESTART_SECONDS, 3600), yes), yes)


def _act(target: Target, given: Mapping[str, Any], here: bool, meant_for: str, seconds: int, yes: bool) -> Result:
    _refuse_wrong_node(target, meant_for)
    command, cluster, say = click.get_current_context().command, target.read(), shape.progress()
    actions: Dict[str, Action] = offering(str(command.name))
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
        reported = targets.ask(target, node, **changed, yes=yes, here=True, meant_for=node)
        return Result(reported, reported["messages"])

    return action.across(target.config, cluster, on_node, yes, **own) if action.across and not here else on_node(cluster.local, yes)


def _refuse_wrong_node(target: Target, meant_for: str) -> None:
    if meant_for and meant_for != (local := target.read().local):
        raise ConfigError(f"--via leads to {local} instead of {meant_for}; it needs {{node}}")
