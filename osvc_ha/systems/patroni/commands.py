"""osvc-ha patroni: backups, and what only a person may order. patronictl does the rest."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime, timezone
from pathlib import Path
from typing import Optional, Tuple

import click

from osvc_ha.backups.kinds import Storage
from osvc_ha.cli import options
from osvc_ha.cli.backups import left_to, take_here
from osvc_ha.operations.rotation import rotation_command
from osvc_ha.planner.errors import ConfigError, ObserveError, UnsafePlan
from osvc_ha.systems.patroni.backup import take
from osvc_ha.systems.patroni.client import applying, importing, observe, repository, restoring, rotation, upgrade
from osvc_ha.systems.patroni.client.position import read_position
from osvc_ha.systems.patroni.client.store import keys_of
from osvc_ha.systems.patroni.config import DATA, SCOPE
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.plan.differences import turns
from osvc_ha.systems.patroni.plan.steps import stranger
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import FIRST, HAS, RESTORE, SOURCE, Position
from osvc_ha.systems.patroni.state.rendering import REPLICATOR


@click.group(commands=[rotation_command("patroni", rotation.STEPS)])
def command() -> None:
    """Import, back up, restore, reconfigure, upgrade or repair a Patroni cluster."""


@command.command()
@click.argument("first", metavar="NODE")
@options.confirmed
@options.of_system("patroni")
def choose(asked: options.Asked, first: str, yes: bool) -> None:
    """Say that NODE has the newest data, while etcd does not know the cluster. It then starts first, and leads.

    \b
    osvc-ha patroni choose n2 --service prod/svc/pg --yes

    Commits that only other nodes have are lost when those start.
    """
    actual, wanted = _look(asked)
    if first not in wanted.scope:
        raise ConfigError(f"{first}: not a node of {wanted.config.path}; choose one of {' '.join(wanted.scope)}")
    if actual.stored.is_begun:
        raise UnsafePlan(f"etcd knows this cluster, so Patroni elects; to overrule it, use {wanted.config.patronictl('failover')}")
    said = {node: str(actual.stored.positions.get(node, "not tried to start yet")) for node in wanted.scope}
    if yes:
        keys_of(wanted, actual.given).put(FIRST, first)
    lines = [*(f"{node} has {words}" for node, words in said.items()), f"{first} starts first; commits that only others have are lost"]
    options.show(asked.form, {"first": first, "nodes": said, "done": yes}, [*lines, f"done; start {first}" if yes else options.UNCONFIRMED])


@command.command("import")
@click.argument("directory", type=click.Path(path_type=Path, resolve_path=True))
@click.option(
    "--config-file", type=click.Path(path_type=Path, resolve_path=True), help="Its postgresql.conf. Default: the one in DIRECTORY."
)
@options.confirmed
@options.of_system("patroni")
def import_(asked: options.Asked, directory: Path, config_file: Optional[Path], yes: bool) -> None:
    """Begin a new service with a copy of the database in DIRECTORY. This node leads first, and the others copy from it.

    \b
    osvc-ha patroni import /var/lib/postgresql/15/main --config-file /etc/postgresql/15/main/postgresql.conf

    The dry run tries a copy of the catalogs, and works while the old server runs. Stop that before --yes. Its files stay as they are.
    """
    actual, wanted = _look(asked)
    config, file = wanted.config, config_file or directory / "postgresql.conf"
    if actual.given.trouble:
        raise ConfigError(actual.given.trouble)
    if actual.disk.filled or actual.stored.is_begun or actual.answers or actual.pid:
        raise UnsafePlan(f"{config.path} runs or has a database, which is never overwritten; import into a service that was never started")
    whose = restoring.other_owner(repository.Stanza(config, asked.host), actual, wanted) if config.pgbackrest_config else ""
    if whose:
        raise UnsafePlan(f"stanza={config.stanza} {whose}, and this one would write to it; set the keyword stanza to a new name")
    warnings = importing.examine(config, actual.given, directory, file, asked.host)
    lines = [
        f"{directory} is copied to {config.file(DATA)}, with the settings of {file}",
        f"in the copy, {config.role} and {REPLICATOR} get the password of password_file, and the keyword clients replaces pg_hba.conf",
        *(f"! {line}" for line in warnings),
    ]
    weak = importing.copy(config, actual.given, directory, file, asked.host) if yes else []
    if yes:
        keys = keys_of(wanted, actual.given)
        keys.put(HAS + wanted.local, read_position(config, True, asked.host).text)
        keys.put(FIRST, wanted.local)
    lines += [f"! {role} has an MD5 password, and cannot log in until it is set again" for role in weak]
    options.show(asked.form, {"md5_roles": weak, "done": yes}, [*lines, "done; provision the service" if yes else options.UNCONFIRMED])


@command.command()
@click.option("--type", "kind", type=click.Choice(["full", "diff", "incr"]), default="full", show_default=True, help="As in pgBackRest.")
@options.of_system("patroni")
def backup(asked: options.Asked, kind: str) -> None:
    """Take a base backup with pgBackRest if this node leads. On a replica it does nothing, so every node can have it on a schedule.

    \b
    osvc-ha patroni backup --service prod/svc/pg
    """
    leader, label = take_here(asked, lambda: take(asked.config, asked.cluster, Storage(), asked.host, kind))
    line = f"backup {label} is complete" if label else left_to(leader, asked.config.path)
    options.show(asked.form, {"leader": leader, "done": bool(label)}, [line])


@command.command()
@click.option(
    "--time",
    type=click.DateTime(["%Y-%m-%d %H:%M:%S%z", "%Y-%m-%d %H:%M:%S.%f%z"]),
    metavar="TIME",
    help="Replay up to this time, such as '2026-01-31 14:00:00+0100'. Default: all archived WAL.",
)
@click.option("--timeline", type=click.IntRange(1), help="Follow this timeline. Default: the one that was current at that time.")
@click.option("--from", "stanza", default="", metavar="STANZA", help="Read the stanza of another service, which is never written to.")
@click.option("--take-over", is_flag=True, help="Write to a stanza of another service, which is gone for good.")
@click.option("--accept-gap", is_flag=True, help="End at a gap in the WAL archive, and lose the later commits.")
@options.confirmed
@options.of_system("patroni")
def restore(
    asked: options.Asked, time: Optional[datetime], timeline: Optional[int], stanza: str, take_over: bool, accept_gap: bool, yes: bool
) -> None:
    """Have this node's next start restore the database from pgBackRest's repository. The other nodes then copy it.

    \b
    osvc-ha patroni restore --service prod/svc/pg --yes

    Stop the service, and move the data directory away on every node first. The cluster's keys in etcd are deleted.
    """
    if stanza and not SCOPE.match(stanza):
        raise ConfigError(f"--from {stanza}: is no name of a stanza; `pgbackrest info` lists them")
    actual, wanted = _look(asked)
    config = wanted.config
    _refuse_running(actual, wanted)
    if actual.disk.filled:
        raise UnsafePlan(f"{config.file(DATA)} has data, which is never overwritten; move it away on every node")
    read = restoring.source_stanza(stanza, take_over, actual, wanted, asked.host)
    source, timeline, missing = restoring.choose(read, time, timeline, accept_gap)
    if yes:
        keys = keys_of(wanted, actual.given)
        keys.clear()
        keys.put(RESTORE, time.astimezone(timezone.utc).strftime("%Y-%m-%d %H:%M:%S.%f+00") if time else "")
        keys.put(SOURCE, json.dumps(source._asdict()))
        keys.put(HAS + wanted.local, Position().text)
        keys.put(FIRST, wanted.local)
    lines = [
        f"{wanted.local} restores backup {source.label} at its next start, and replays the WAL up to {time or 'its end'}",
        f"it follows timeline {timeline} of the stanza {source.stanza}, and then archives to {config.stanza}",
        f"the keys of {config.scope} in etcd are deleted; data that is left on other nodes is rewound to the restored state",
    ]
    if missing:
        lines.append(
            f"! the WAL archive has a gap at {missing}; {'the start fails for a later time' if time else 'later commits are lost'}"
        )
    told = {"backup": source.label, "timeline": timeline, "gap": missing, "done": yes}
    options.show(asked.form, told, [*lines, "done; start the service" if yes else options.UNCONFIRMED])


@command.command("apply-settings")
@options.confirmed
@options.of_system("patroni")
def apply_settings(asked: options.Asked, yes: bool) -> None:
    """Bring the parameters that need a restart into force, raised or lowered. Run it on any node of the service.

    \b
    osvc-ha patroni apply-settings --service prod/svc/pg --yes

    It restarts PostgreSQL on one member after the other. The leader stays the leader, and its sessions end.
    """
    config = asked.config
    if not config.launch:
        raise UnsafePlan(f"with launch=false the container has Patroni's login; there, run {config.patronictl('restart')}")
    found = applying.survey(config, asked.cluster, asked.host)
    if found.trouble:
        raise UnsafePlan(f"{found.trouble}, so nothing is restarted; see the status of {config.path}")
    nodes = turns(found.due, found.actual.stored.leader)
    if yes and nodes:
        applying.restart(config, asked.cluster, nodes, asked.host, lambda line: click.echo(line, err=True))
    lines = [f"on {node} {one}" for node, due in sorted(found.due.items()) for one in due]
    end = ["done; they are in force"] if yes else [f"would restart PostgreSQL on {', then '.join(nodes)}", options.UNCONFIRMED]
    options.show(asked.form, {"nodes": nodes, "done": yes}, [*lines, *end] if nodes else ["no parameter needs a restart"])


@command.command("upgrade")
@click.option("--from", "programs", required=True, type=click.Path(True, False, resolve_path=True), help="The old version's programs.")
@options.confirmed
@options.of_system("patroni")
def upgrade_(asked: options.Asked, programs: str, yes: bool) -> None:
    """Bring this node's data to the major version of the keyword `programs`. The old data is kept.

    \b
    osvc-ha patroni upgrade --from /usr/lib/postgresql/15/bin --yes

    Stop the service. Run it on the last leader, where it calls pg_upgrade, and then on the others, which will copy from there.
    """
    actual, wanted = _look(asked)
    config, host, old = wanted.config, asked.host, replace(wanted.config, programs=programs)
    before, newer = upgrade.versions(config, old, host)
    aside = config.file(f"{DATA}.{before}")
    if aside.exists():
        raise UnsafePlan(f"{aside} exists, and is never overwritten; move it away")
    if actual.pid or actual.postmaster:
        _refuse_running(actual, wanted)
    leads = upgrade.led_last(actual, wanted, old, host)
    if leads:
        _refuse_running(actual, wanted)
        upgrade.upgrade(actual, wanted, old, aside, yes, host)
    elif yes:
        host.move(config.file(DATA), aside)
    what = f"pg_upgrade makes a copy for version {newer}" if leads else f"{wanted.local} copies from the leader at its next start"
    lines = [what, f"the data of version {before} moves to {aside}", "done" if yes else options.UNCONFIRMED]
    options.show(asked.form, {"from": before, "to": newer, "done": yes}, lines)


def _refuse_running(actual: Actual, wanted: Desired) -> None:
    running = sorted({*actual.answers, *wanted.staying, *(actual.stored.members.keys() - set(actual.closed))})
    if running or actual.pid or actual.postmaster:
        raise UnsafePlan(f"Patroni runs on {' '.join(running) or wanted.local}; stop {wanted.config.path} on all nodes first")


def _look(asked: options.Asked) -> Tuple[Actual, Desired]:
    actual, wanted = observe(asked.config, asked.cluster, asked.host), desired(asked.config, asked.cluster, asked.verb)
    if actual.no_etcd:
        raise ObserveError(f"no majority of etcd answers ({actual.no_etcd}); start etcd first")
    if stranger(actual, wanted):
        raise UnsafePlan(stranger(actual, wanted))
    return actual, wanted
