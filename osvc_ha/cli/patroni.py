"""osvc-ha patroni: backups, and what only a person may order. patronictl does the rest."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime, timezone
from pathlib import Path
from typing import Optional, Tuple

import click

from osvc_ha.cli import options
from osvc_ha.cli.rotation import rotation_command
from osvc_ha.machine.accounts import plain_environment, run_as
from osvc_ha.machine.daemon import after
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError, UnsafePlan
from osvc_ha.systems.patroni.client import importing, observe, rotation, upgrade
from osvc_ha.systems.patroni.client.position import read_position
from osvc_ha.systems.patroni.client.store import keys_of
from osvc_ha.systems.patroni.config import DATA
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.plan.steps import stranger
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import FIRST, HAS, RESTORE, Position
from osvc_ha.systems.patroni.state.rendering import REPLICATOR, pgbackrest

BACKUP_SECONDS = 86400.0
# pgBackRest's exit code while another of its commands runs, and how long that is waited for.
LOCKED, LOCK_SECONDS = 50, 30.0


@click.group(commands=[rotation_command("patroni", rotation.STEPS)])
def command() -> None:
    """Import, back up, restore, upgrade or repair a Patroni cluster."""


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

    The dry run works while the old server runs. Stop that before --yes. Its files stay as they are.
    """
    actual, wanted = _look(asked)
    config, file = wanted.config, config_file or directory / "postgresql.conf"
    if actual.given.trouble:
        raise ConfigError(actual.given.trouble)
    if actual.disk.filled or actual.stored.is_begun or actual.answers or actual.pid:
        raise UnsafePlan(f"{config.path} runs or has a database, which is never overwritten; import into a service that was never started")
    importing.examine(config, actual.given, directory, file, asked.host)
    lines = [
        f"{directory} is copied to {config.file(DATA)}, with the settings of {file}",
        f"in the copy, {config.role} and {REPLICATOR} get the password of password_file, and the keyword clients replaces pg_hba.conf",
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
    actual, wanted = _look(asked)
    leader = actual.stored.leader
    if not leader:
        raise ApplyError(f"{wanted.config.path}: no member leads, so no backup is taken; start the service")
    if leader == wanted.local:
        _pgbackrest(asked, "stanza-create")
        _pgbackrest(asked, "backup", f"--type={kind}", "--start-fast")
    line = f"backup {_latest(asked, None)} is complete" if leader == wanted.local else f"{leader} leads, and takes the backups"
    options.show(asked.form, {"leader": leader, "done": leader == wanted.local}, [line])


@command.command()
@click.option(
    "--time",
    type=click.DateTime(["%Y-%m-%d %H:%M:%S%z", "%Y-%m-%d %H:%M:%S.%f%z"]),
    metavar="TIME",
    help="Replay up to this time, such as '2026-01-31 14:00:00+0100'. Default: all archived WAL.",
)
@options.confirmed
@options.of_system("patroni")
def restore(asked: options.Asked, time: Optional[datetime], yes: bool) -> None:
    """Have this node's next start restore the database from pgBackRest's repository. The other nodes then copy it.

    \b
    osvc-ha patroni restore --service prod/svc/pg --yes

    Stop the service, and move the data directory away on every node first. The cluster's keys in etcd are deleted.
    """
    actual, wanted = _look(asked)
    config = wanted.config
    _refuse_running(actual, wanted)
    if actual.disk.filled:
        raise UnsafePlan(f"{config.file(DATA)} has data, which is never overwritten; move it away on every node")
    label = _latest(asked, time)
    if yes:
        keys = keys_of(wanted, actual.given)
        keys.clear()
        keys.put(RESTORE, time.astimezone(timezone.utc).strftime("%Y-%m-%d %H:%M:%S.%f+00") if time else "")
        keys.put(HAS + wanted.local, Position().text)
        keys.put(FIRST, wanted.local)
    lines = [
        f"{wanted.local} restores backup {label} at its next start, and replays the WAL up to {time or 'its end'}",
        f"the keys of {config.scope} in etcd are deleted; data that is left on other nodes is rewound to the restored state",
    ]
    options.show(asked.form, {"backup": label, "done": yes}, [*lines, "done; start the service" if yes else options.UNCONFIRMED])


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


def _pgbackrest(asked: options.Asked, word: str, *more: str) -> str:
    config = asked.config
    if not config.pgbackrest_config:
        raise ConfigError(f"service {config.path}: pgbackrest_config is empty; name pgBackRest's configuration")
    argv, given_up = [*run_as(config.user), *pgbackrest(config, word), *more], after(LOCK_SECONDS, asked.host)
    # PostgreSQL's first archiving creates the stanza too, and has its lock for a moment.
    while (done := asked.host.run(argv, BACKUP_SECONDS, env=plain_environment(config.user))).code == LOCKED and not given_up():
        asked.host.sleep(0.5)
    if done.code:
        raise ApplyError(f"pgbackrest {word}: {done.words}")
    return done.out


def _latest(asked: options.Asked, before: Optional[datetime]) -> str:
    """The label of the last backup that ended before that time."""
    backups = [one for stanza in json.loads(_pgbackrest(asked, "info", "--output=json")) for one in stanza.get("backup", ())]
    labels = [str(one["label"]) for one in backups if before is None or one["timestamp"]["stop"] < int(before.timestamp())]
    if not labels:
        when = f" from before {before}" if before else ""
        raise ConfigError(f"the repository has no backup of {asked.config.scope}{when}; `pgbackrest info` lists what it has")
    return labels[-1]
