"""osvc-ha password: the generated login of a service."""

from __future__ import annotations

from contextlib import suppress

import click

from osvc_ha.agents import service_login
from osvc_ha.cli import options
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.machine.output import unfiltered_stdout
from osvc_ha.planner.errors import ConfigError, ObserveError


@click.command()
@click.argument("service")
@click.option(
    "--write", "task", flag_value="write", help="Generate the password if there is none, and write the files that the service names."
)
@click.option("--forget", "task", flag_value="forget", help="Remove these files, and with the last instance the password.")
@click.option("--open", "allowed", type=bool, default=False, help="With --write: true if the service runs without a password.")
def command(service: str, task: str, allowed: bool) -> None:
    """Show the password of SERVICE.

    \b
    osvc-ha password prod/svc/redis
    REDISCLI_AUTH=$(osvc-ha password prod/svc/redis) redis-cli -h n1 ping

    The templates redis.conf, mongodb.conf, etcd.conf and postgres-patroni.conf generate it before the first start.
    The agents store it encrypted, as prod/sec/redis-osvc-ha. The templates call --write and --forget to manage
    the files of each node: docs/templates/redis.md.
    """
    path, host = full_path(service), Host()
    if path.count("/") != 2 or path.split("/")[1] != "svc":
        raise ConfigError(f"{service}: not a service; write it as namespace/svc/name")
    if task == "write":
        for line in service_login.prepare(path, host, allowed):
            click.echo(line)
    elif task == "forget":
        # Start with the part that needs no agent.
        service_login.forget(path, host)
        if options.Source(None, "", host).read().is_last(path):
            service_login.release(path, host)
    else:
        click.echo(_shown(path, host), file=unfiltered_stdout())


def _shown(path: str, host: Host) -> str:
    try:
        return service_login.show(path, host)
    except ConfigError:
        # A mistyped name is the likelier mistake, and its error lists the services.
        with suppress(ObserveError):
            options.Source(None, "", host).read().object(path)
        raise
