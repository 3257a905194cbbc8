"""osvc-ha patroni: backups, and what only a person may order. patronictl does the rest."""

from __future__ import annotations

from pathlib import Path

import click

from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.backups.kinds import Storage
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.plugins.terminal.backups import describe_turn, take_here
from osvc_ha.systems.patroni.backup import take
from osvc_ha.systems.patroni.client import applying, importing, repository
from osvc_ha.systems.patroni.client.disk import read_position
from osvc_ha.systems.patroni.client.store import keys_of
from osvc_ha.systems.patroni.config import DATA
from osvc_ha.systems.patroni.plan.differences import turns
from osvc_ha.systems.patroni.state.keys import FIRST, HAS

from .operations import with_etcd


@click.group()
def command() -> None:
    """Import a database, apply settings, or name the node with the newest data."""


@command.command()
@click.argument("first", metavar="NODE")
@shape.confirmed
@options.of_system("patroni")
def choose(asked: options.Asked, first: str, yes: bool) -> None:
    """Say that NODE has the newest data, while etcd does not know the cluster. It then starts first, and leads.

    \b
    osvc-ha patroni choose n2 --service prod/svc/pg --yes

    Commits that only other nodes have are lost when those start.
    """
    actual, wanted = with_etcd(asked.config, asked.cluster, asked.host)
    if first not in wanted.scope:
        raise ConfigError(f"{first}: not a node of {wanted.config.path}; choose one of {' '.join(wanted.scope)}")
    if actual.stored.is_begun:
        raise UnsafePlan(f"etcd knows this cluster, so Patroni elects; to overrule it, use {wanted.config.patronictl('failover')}")
    said = {node: str(actual.stored.positions.get(node, "not tried to start yet")) for node in wanted.scope}
    if yes:
        keys_of(wanted, actual.given).put(FIRST, first)
    lines = [*(f"{node} has {words}" for node, words in said.items()), f"{first} starts first; commits that only others have are lost"]
    shape.show(asked.form, {"first": first, "nodes": said, "done": yes}, [*lines, f"done; start {first}" if yes else shape.UNCONFIRMED])


@command.command("import")
@click.argument("directory", type=click.Path(path_type=Path, resolve_path=True))
@click.option(
    "--config-file", type=click.Path(path_type=Path, resolve_path=True), help="Its postgresql.conf. Default: the one in DIRECTORY."
)
@shape.confirmed
@options.of_system("patroni")
def import_(asked: options.Asked, directory: Path, config_file: Path | None, yes: bool) -> None:
    """Begin a new service with a copy of the database in DIRECTORY. This node leads first, and the others copy from it.

    \b
    osvc-ha patroni import /var/lib/postgresql/15/main --config-file /etc/postgresql/15/main/postgresql.conf

    The dry run tries a copy of the catalogs, and works while the old server runs. Stop that before --yes. Its files stay as they are.
    """
    actual, wanted = with_etcd(asked.config, asked.cluster, asked.host)
    config = wanted.config
    file = config_file or directory / "postgresql.conf"
    if config.image:
        raise ConfigError(f"{config.path} has image={config.image}; `osvc-ha import compose` adopts the data of a container")
    if actual.given.trouble:
        raise ConfigError(actual.given.trouble)
    if actual.disk.filled or actual.stored.is_begun or actual.answers or actual.pid:
        raise UnsafePlan(f"{config.path} runs or has a database, which is never overwritten; import into a service that was never started")
    whose = repository.other_owner(repository.Stanza(config, asked.host), actual, wanted) if config.pgbackrest_config else ""
    if whose:
        raise UnsafePlan(f"stanza={config.stanza} {whose}, and this one would write to it; set the keyword stanza to a new name")
    warnings = importing.examine(config, actual.given, directory, file, asked.host)
    lines = [
        f"{directory} is copied to {config.file(DATA)}, with the settings of {file}",
        f"in the copy, {config.role} and {config.replicator} get the password of password_file; the keyword clients replaces pg_hba.conf",
        *(f"! {line}" for line in warnings),
    ]
    weak = importing.copy(config, actual.given, directory, file, asked.host) if yes else []
    if yes:
        keys = keys_of(wanted, actual.given)
        keys.put(HAS + wanted.local, read_position(config, True, asked.host).text)
        keys.put(FIRST, wanted.local)
    lines += [f"! {role} has an MD5 password, and cannot log in until it is set again" for role in weak]
    shape.show(asked.form, {"md5_roles": weak, "done": yes}, [*lines, "done; provision the service" if yes else shape.UNCONFIRMED])


@command.command(hidden=True)
@click.option("--type", "kind", type=click.Choice(["full", "diff", "incr"]), default="full", show_default=True, help="As in pgBackRest.")
@options.of_system("patroni")
def backup(asked: options.Asked, kind: str) -> None:
    """Take a base backup with pgBackRest if this node leads. On a replica it does nothing, so every node can have it on a schedule.

    \b
    osvc-ha patroni backup --service prod/svc/pg
    """
    leader, label = take_here(asked, lambda: take(asked.config, asked.cluster, Storage(), asked.host, kind))
    line = f"backup {label} is complete" if label else describe_turn(leader, asked.config.path)
    shape.show(asked.form, {"leader": leader, "done": bool(label)}, [line])


@command.command("apply-settings")
@shape.confirmed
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
        applying.restart(config, asked.cluster, nodes, asked.host, shape.progress())
    lines = [f"on {node} {difference}" for node, due in sorted(found.due.items()) for difference in due]
    end = ["done; they are in force"] if yes else [f"would restart PostgreSQL on {', then '.join(nodes)}", shape.UNCONFIRMED]
    shape.show(asked.form, {"nodes": nodes, "done": yes}, [*lines, *end] if nodes else ["no parameter needs a restart"])
