"""osvc-ha backup: take, list or verify the backups of a service, from any node.

The node that has the data or the file does the work, as it does with --here.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, NamedTuple, NoReturn

import click

from osvc_ha.cli import page, project_backup
from osvc_ha.cli.projects import or_of_project
from osvc_ha.cluster.backup_verdict import BACKUP, VERIFICATION
from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.machine import scratch
from osvc_ha.machine.peers import Overdue, Unreached, answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.registry import find_systems
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.backups.files import take_cold
from osvc_ha.plugins.backups.kinds import PART, Storage, backup_of
from osvc_ha.plugins.target import STEP_SECONDS, Target, Whereabouts
from osvc_ha.plugins.terminal import backups, options, shape
from osvc_ha.plugins.terminal.service import evaluate_snapshot
from osvc_ha.plugins.terminal.targets import of_service, open_target

Document = dict[str, Any]
Task = Literal["take", "list", "verify"]
FOLDER = click.Path(path_type=Path, resolve_path=True)


class Request(NamedTuple):
    """The options that each node gets, by their names. None: not given. name: the backup to verify."""

    to: Path | None
    keep: int | None
    command: str | None
    scratch: Path | None
    seconds: int
    name: str | None = None


@click.command("backup")
@click.option("--list", "lists", is_flag=True, help="Show the backups of all nodes, the newest last.")
@click.option("--verify", is_flag=True, help="Restore the newest backup into a scratch server, read all of it, and remove that.")
@click.option("--cold", is_flag=True, help="Pack this node's data files, while its instance is stopped. That needs no other node.")
@click.option("--to", type=FOLDER, help=f"The directory of the backups. Default: the service's backup_dir, else {Storage().folder}.")
@click.option("--keep", type=click.IntRange(1), help=f"How many backups, days and weeks stay. Default: backup_keep, else {Storage().keep}.")
@click.option("--command", help="A shell command that gets the plain file as its last argument. Default: its backup_command.")
@click.option("--scratch", type=FOLDER, help=f"The directory in which --verify restores. Default: {scratch.PARENT}.")
@shape.within(backups.SECONDS, "The time limit.", click.IntRange(1, 1_000_000))
@click.option("--here", is_flag=True, help="For a schedule on every node: ask no other node, and do nothing when it is another's turn.")
@project_backup.add_options
@or_of_project(project_backup.back_up, project_backup.OWN, project_backup.SHARED)
@of_service(PART, stays=lambda own: True)
def command(target: Target, lists: bool, verify: bool, cold: bool, here: bool, form: str, **said: Any) -> None:
    """Take a backup of SERVICE on the node whose turn it is. For Redis, MongoDB, etcd and PostgreSQL.

    SERVICE may be an imported project, whose stores, folders, files and images become one restore point. For a project,
    --repository, --credentials, --schedule and --keep are remembered, and take no backup.

    \b
    osvc-ha backup prod/svc/db
    osvc-ha backup prod/svc/db --list
    osvc-ha backup prod/svc/db --verify
    osvc-ha backup gitea --schedule nightly --repository sftp:backup@example.com:/srv/gitea

    docs/backups.md and docs/second-day.md say how to restore one.
    """
    request = Request(**said)
    if lists + verify + cold > 1:
        raise ConfigError("--cold, --list and --verify: give only one of them")
    if not target.system and (here or cold or target.read().local in target.read().object(target.path).scope):
        _refuse_service(target)
    if lists:
        found = _list_here(target, request) if here else _list(target, request)
        rows = [
            f"{page.written(backup['time'])}  {backup['node']}  {backup['bytes']} bytes  {backup['backup']}" for backup in found["backups"]
        ]
        lines = rows or [f"{target.path} has no backup"]
    elif verify:
        found = _verify_here(target, request) if here else _verify(target, request)
        lines = [
            f"{found['backup']} on {found['node']} restores: {found['holds']}"
            if found["backup"]
            else "this node did not take the last backup"
        ]
    elif cold:
        asked = _asked(target)
        file = take_cold(asked.system, asked.config, asked.cluster, _storage(asked, request).folder, asked.host)
        found = {"node": asked.cluster.local, "backup": str(file)}
        lines = [f"{file} on {asked.cluster.local} is complete"]
    else:
        found = _take_here(target, request) if here else _take(target, request)
        lines = [
            f"{found['backup']} on {found['node']} is complete" if found["backup"] else backups.describe_turn(found["node"], target.path)
        ]
    shape.show(form, found, [*lines, *(f"! {note}" for note in found.get("notes", ()))])


def _take(target: Target, request: Request) -> Document:
    """Any node of the service knows whose turn it is."""
    nodes = target.living()
    troubles = []
    for node in nodes:
        try:
            found = _ask(target, node, "take", request)
            break
        except Overdue:
            # It may still be at work.
            raise
        except Unreached as error:
            troubles.append(str(error))
    else:
        raise ObserveError("; ".join(troubles) or f"no node of {target.path} is alive; start one")
    if not found["backup"]:
        click.echo(f"{found['node']} takes the backup", err=True)
        found = _ask(target, found["node"], "take", request)
    if not found["backup"]:
        raise ApplyError(f"the turn has just moved on to {found['node']}, so no backup was taken; repeat this command")
    return found


def _list(target: Target, request: Request) -> Document:
    """A backup in a place that the nodes share is listed once."""
    living = target.living()
    rows: dict[str, Document] = {}
    notes = [f"{node} is down, so its backups are unknown" for node in target.read().object(target.path).scope if node not in living]
    errors: list[HaError] = []
    for node in living:
        try:
            found = _ask(target, node, "list", request._replace(seconds=int(STEP_SECONDS)))
        except HaError as error:
            errors.append(error)
            continue
        for row in found["backups"]:
            rows.setdefault(row["backup"], row)
        notes += (f"{node}: {note}" for note in found["notes"])
    if errors and len(errors) == len(living):
        raise errors[0]
    return {"backups": sorted(rows.values(), key=lambda row: row["time"]), "notes": [*notes, *map(str, errors)]}


def _verify(target: Target, request: Request) -> Document:
    found = _list(target, request)
    if not found["backups"]:
        raise ConfigError("; ".join((f"{target.path} has no backup", *found["notes"], f"take one: `osvc-ha backup {target.path}`")))
    newest = found["backups"][-1]
    click.echo(f"{newest['node']} restores {newest['backup']} into a scratch server", err=True)
    return {**_ask(target, newest["node"], "verify", request._replace(name=newest["backup"])), "notes": found["notes"]}


def _refuse_service(target: Target) -> NoReturn:
    raise ConfigError(f"{target.path}: has no resource of {', '.join(find_systems(PART))} on this node; name another service")


def _ask(target: Target, node: str, task: Task, request: Request) -> Document:
    if node == target.route.local:
        return _do_task(target, task, request)
    return target.reach(node, request.seconds + STEP_SECONDS).ask(do_task_for_peer, target.locate(node), task, request)


@answerable
def do_task_for_peer(host: Host, where: Whereabouts, task: Task, request: Request) -> Document:
    """Take, list or verify a backup on this node."""
    return _do_task(open_target(where), task, request)


def _do_task(target: Target, task: Task, request: Request) -> Document:
    if not target.system:
        _refuse_service(target)
    functions = {"take": _take_here, "list": _list_here, "verify": _verify_here}
    return functions[task](target, request)


def _take_here(target: Target, request: Request) -> Document:
    asked = _asked(target)
    take = backup_of(asked.system.name).take
    notes: list[str] = []

    def work() -> str:
        return take(asked.config, asked.cluster, _storage(asked, request)._replace(tell=notes.append), asked.host)

    node, name = backups.take_here(asked, work, request.seconds)
    return {"node": node, "backup": name, "notes": notes}


def _list_here(target: Target, request: Request) -> Document:
    asked = _asked(target)
    notes: list[str] = []
    saved = backup_of(asked.system.name).saved(asked.config, _storage(asked, request)._replace(tell=notes.append), asked.host)
    return {
        "backups": [{"node": asked.cluster.local, "backup": other.name, "time": other.time, "bytes": other.size} for other in saved],
        "notes": notes,
    }


def _verify_here(target: Target, request: Request) -> Document:
    """Without a name: the last backup, if this node took it."""
    asked = _asked(target)
    last = history.read(asked.config, BACKUP, asked.host)
    holds = None
    name = request.name or (last.name if last.node == asked.cluster.local and last.ended > last.passed else None)

    def work() -> str | None:
        nonlocal holds
        parent = request.scratch or scratch.PARENT
        prefix = f"osvc-ha-verify.{short_name(target.path)}@"
        # No other verification of this service runs, so these are from one that was killed.
        for left in parent.glob(f"{prefix}*"):
            with suppress(ApplyError):
                asked.host.remove_tree(left)
        try:
            with scratch.folder(asked.host, parent, prefix) as folder:
                holds = backup_of(asked.system.name).verify(asked.config, str(name), folder, asked.host)
        except HaError as error:
            raise ApplyError(f"{name} was not restored: {error}") from error
        return name

    if name:
        backups.record_task(asked, VERIFICATION, work, request.seconds)
    return {"node": asked.cluster.local, "backup": name, "holds": holds, "notes": []}


def _asked(target: Target) -> options.Asked:
    assert target.system
    return options.Asked(target.system, target.config, target.read(), Verb.START, target.host, "")


def _storage(asked: options.Asked, request: Request) -> Storage:
    """By the options, else by the service's [env]."""
    path = asked.config.path
    usual = Storage()
    env = evaluate_snapshot(asked.cluster)(path, "env") if asked.cluster.object(path).env else {}
    folder = request.to or Path(env.get("backup_dir") or usual.folder)
    keep = str(request.keep or env.get("backup_keep") or usual.keep)
    if not (keep.isascii() and keep.isdecimal() and int(keep)):
        raise ConfigError(f"service {path}: backup_keep={keep} is no number above 0; set one, such as {usual.keep}")
    if not folder.is_absolute():
        raise ConfigError(f"service {path}: backup_dir={folder} does not begin with /; name the whole path")
    return Storage(folder, int(keep), env.get("backup_command", "") if request.command is None else request.command)
