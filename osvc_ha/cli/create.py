"""osvc-ha create: a service from our templates, with everything that it needs."""

from __future__ import annotations

import click

from osvc_ha.admin.operations.creating import Order, create_service
from osvc_ha.admin.operations.creation import KINDS
from osvc_ha.agents.orders import Orders
from osvc_ha.cli.url import tell_admitted, urls_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import store_listeners, store_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins import logins
from osvc_ha.plugins.terminal import shape


@click.command()
@click.argument("kind", metavar="KIND", type=click.Choice(list(KINDS)))
@click.argument("service")
@click.option("--env", "pairs", multiple=True, metavar="NAME=VALUE", help="Set a value of the template, as with `om create`.")
@shape.within(300, "The time limit for each step.", click.IntRange(20, 3600))
@shape.via
@shape.confirmed
@shape.output
def command(kind: str, service: str, pairs: tuple[str, ...], seconds: int, via: str, yes: bool, form: str) -> None:
    """Create SERVICE on all nodes, with what it needs. KIND is app, redis, mongodb, postgres, ingress, traefik, dns or etcd.

    \b
    osvc-ha create postgres prod/svc/pg --env image=postgres:17
    osvc-ha create redis prod/svc/redis --env redis.maxmemory=1gb --yes
    osvc-ha create mongodb prod/svc/mongo --env osvc.nodes_only.allow=10.0.0.0/8 --yes
    osvc-ha create app prod/svc/shop --env image=example/shop:1.4 --env osvc.bind.db=prod/svc/pg --yes

    It checks every node, picks free ports, and prints the commands of OpenSVC that it runs. Repeat it after an interruption.
    A store accepts only the nodes, bound applications, and the networks in osvc.nodes_only.allow.
    """
    if not all("=" in pair and "\n" not in pair for pair in pairs):
        raise ConfigError("--env: write NAME=VALUE, on one line")
    path = full_path(service)
    orders = Orders(seconds, shape.progress(), Host())
    lines = create_service(Order(kind, path, dict(pair.partition("=")[::2] for pair in pairs)), yes, via, orders)
    url = _working_url(path, orders.read(), seconds, orders.host) if yes else ""
    last = (url or _describe_running(path, orders.read())) if yes else shape.UNCONFIRMED
    shape.show(form, {"commands": lines, "url": url, "done": yes}, [*(() if yes else lines), last])
    if yes:
        tell_admitted(path, orders.read())


def _describe_running(path: str, cluster: Cluster) -> str:
    """Name the service's ports, because the command may have chosen them."""
    ports = [str(listener.port) for listener in discover(cluster).listeners if listener.path == path]
    return f"{path} is up; its port on every node is {' and '.join(ports)}" if ports else f"{path} is up"


def _working_url(path: str, cluster: Cluster, seconds: int, host: Host) -> str:
    """Return a store's URL, after a login through this node's listener; "" for another service."""
    stores = store_listeners(discover(cluster).listeners)
    if path not in stores:
        return ""
    store = store_of(path, cluster, stores)

    def log_in() -> None:
        password = logins.read_admin_password(store, host)
        if refusal := logins.load_dialect(store).find_refusal(store, store.admin, password, store.database, host):
            raise ApplyError(refusal)

    if store.needs_certificate:
        click.echo("the URL was not tried, because a client needs a certificate", err=True)
    else:
        logins.repeat_action(path, log_in, seconds, host)
    return dict(urls_of(path, cluster, False, host))[stores[path].name]
