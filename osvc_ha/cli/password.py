"""osvc-ha password: the generated login of a service."""

from __future__ import annotations

import json
from contextlib import suppress

import click

from osvc_ha.agents import service_login
from osvc_ha.cluster.imported import DATA
from osvc_ha.cluster.types import Object, full_path
from osvc_ha.host import Host
from osvc_ha.machine.output import unfiltered_stdout
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError
from osvc_ha.plugins.backups.password import provide_password
from osvc_ha.plugins.terminal import options, shape
lazy from osvc_ha.project.ledger.gate import admit_start


@click.command()
@shape.service
@click.option("--backups", is_flag=True, help="Show the password of its backups. All stores of a cluster have the same one.")
@click.option("--write", "task", flag_value="write", hidden=True)
@click.option("--forget", "task", flag_value="forget", hidden=True)
@click.option("--open", "allowed", type=bool, default=False, hidden=True)
@shape.forwarded
@shape.via
@shape.output
def command(service: str, backups: bool, task: str, allowed: bool, forwarded: int | None, via: str, form: str) -> None:
    """Show the password of SERVICE. For the name of a project, that is the password of its backups.

    \b
    osvc-ha password prod/svc/redis
    REDISCLI_AUTH=$(osvc-ha password prod/svc/redis) redis-cli -h n1 ping
    osvc-ha password prod/svc/redis --backups

    The templates redis.conf, mongodb.conf, etcd.conf and postgres-patroni.conf generate it before the first start.
    The agents store it encrypted, as prod/sec/redis-osvc-ha. The templates call --write and --forget to manage
    the files of each node: docs/templates.md.
    """
    path = full_path(service)
    host = Host()
    if path.count("/") != 2 or path.split("/")[1] != "svc":
        raise ConfigError(f"{service}: not a service; write it as namespace/svc/name")
    if task == "write":
        _admit_store(path, host)
        for line in service_login.prepare(path, host, allowed):
            click.echo(line)
    elif task == "forget":
        # Start with the part that needs no agent.
        service_login.forget(path, host)
        if options.Source(None, "", host).read().is_last(path):
            service_login.release(path, host)
    else:
        password = _find_backup_password(service, host) or (provide_password(host) if backups else _shown(path, via, host))
        click.echo(json.dumps({"password": password}) if form == "json" else password, file=unfiltered_stdout())


def _admit_store(path: str, host: Host) -> None:
    """Each start of a store begins with --write. Only one of a project imports the project's code."""
    with suppress(ObserveError):
        config = service_login.Sec(path, host).config_of(path)
        if DATA in config.get("env", {}):
            admit_start(Object(path, (), {}, config=config), host)


def _find_backup_password(name: str, host: Host) -> str:
    """Return the password of a project's backups; "" for a service."""
    if "/" in name:
        return ""
    from osvc_ha.project.backup.settings import find_settings

    with suppress(HaError):
        if not service_login.Sec(service_login.kept_at(name), host).exists() and (settings := find_settings(name, host)):
            return settings.password
    return ""


def _shown(path: str, via: str, host: Host) -> str:
    try:
        return service_login.show(path, host)
    except ConfigError:
        # Not at the top: each start of a service runs --write.
        from osvc_ha.plugins.terminal.targets import find_target, forward_if_outside

        target = None
        # A mistyped name is the likelier mistake, and its error lists the services.
        with suppress(ObserveError):
            target = find_target(path, via, None, None, "", "operations")
        if target:
            forward_if_outside(target)
        raise
