"""The verbs that change a whole service: switchover and rotate-password. Each imports only the system of its service."""

from __future__ import annotations

import click

from osvc_ha.admin.operations import rotation
from osvc_ha.admin.operations import switchover as switching
from osvc_ha.machine.secret_files import read_password, trouble
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins import rolling
from osvc_ha.plugins.operations import PART, Result, offering, operations_of
from osvc_ha.plugins.target import Target
from osvc_ha.plugins.terminal import shape, targets
from osvc_ha.plugins.terminal.targets import PATIENCE, of_service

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
    refuse_wrong_node(target, meant_for)
    leader = switching.find_leader(target, to)
    if leader == to:
        return shape.show(form, {"from": leader, "to": to, "messages": [], "done": False}, [f"{to} leads already"])
    if switching.hands_over(target) and leader != target.read().local and not meant_for:
        targets.forward_command(target, leader, meant_for=leader)
    steps = switching.plan_switchover(target, leader, to)
    heir = switching.carry_out(target, steps, leader, to, seconds, shape.progress()) if yes else to
    lines = [f"{heir} leads {target.path} in place of {leader}"] if yes else [step.why for step in steps]
    return show(form, Result({"from": leader, "to": heir}, lines), yes)


def restart_instances(target: Target, seconds: int, yes: bool) -> Result:
    """Restart one instance at a time, the leader last."""
    nodes = rolling.order_nodes(target)
    say = shape.progress()
    for node in nodes if yes else ():
        say(f"restarting the instance on {node}")
        rolling.restart_instances(target, node, seconds)
    return Result({"nodes": nodes}, [] if yes else [f"would restart {', then '.join(nodes)}"])


@click.command("rotate-password")
@click.option("--new", "file", default="", metavar="FILE", help="A file (mode 0600) with the new password.")
@click.option("--finish", is_flag=True, help="Also end the old password, where the servers accept two at once.")
@PATIENCE
@shape.confirmed
@of_service(PART)
def rotate_password(target: Target, file: str, finish: bool, seconds: int, yes: bool, form: str) -> None:
    """Give SERVICE the password in the file of --new, while it serves. Repeat the command if it was interrupted.

    \b
    osvc-ha rotate-password prod/svc/db --new /root/new --yes
    osvc-ha rotate-password prod/svc/shop --yes

    An application gets generated passwords for all of its bindings. docs/security.md says when clients have to change.
    """
    if logins := target.system and operations_of(target.system.name).logins:
        if file:
            raise ConfigError(f"--new: the passwords of {target.path} are generated; leave the option out")
        return show(form, logins(target, finish, yes, seconds, shape.progress()), yes)
    own = operations_of(target.system.name).rotation if target.system else None
    if not own or not target.config.password_file:
        raise ConfigError(f"{target.path}: is no service of {' or '.join(offering('rotation'))} with a password_file; name another")
    if wrong := trouble("--new", str(file), target.host) if file else "--new is missing; name a file with the new password":
        raise ConfigError(wrong)
    password = rotation.check_password(read_password(str(file), target.host))
    return show(form, rotation.rotate(target, own, password, finish, yes, seconds, shape.progress()), yes)


def refuse_wrong_node(target: Target, meant_for: str) -> None:
    """Raise ConfigError when a forwarded part has reached another node."""
    if meant_for:
        targets.refuse_other_node(meant_for, target.route.local)
