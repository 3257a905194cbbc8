"""osvc-ha url: how a person connects to a service."""

from __future__ import annotations

import json
from collections.abc import Iterator
from urllib.parse import quote

import click

from osvc_ha.agents.service_login import files_of
from osvc_ha.cluster.bindings import access_of, bindings_of
from osvc_ha.cluster.closed_listeners import describe_admitted
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import reached_at, store_listeners, store_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import unfiltered_stdout
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import joined
from osvc_ha.plugins import logins
from osvc_ha.plugins.terminal import options, shape


@click.command()
@shape.service
@click.argument("name", default="", metavar="[NAME]")
@click.option("--password", "revealed", is_flag=True, help="Put the password into the URL. Requires root.")
@shape.output
def command(service: str, name: str, revealed: bool, form: str) -> None:
    """Show the URLs of SERVICE on this node: of a store, or of an application and its bindings. Every node has the same ports.

    \b
    osvc-ha url prod/svc/pg
    osvc-ha url prod/svc/shop
    psql "$(osvc-ha url prod/svc/shop db --password)"

    With NAME, a listener or a binding, only that URL is shown. A new store accepts only the nodes, until its label
    osvc.nodes_only.allow names others.
    """
    host = Host()
    cluster = options.Source(None, "", host).read()
    every = dict(urls_of(service, cluster, revealed, host))
    if not every:
        raise ConfigError(f"{service}: has no listener and no binding; add one (docs/labels.md)")
    if name and name not in every:
        raise ConfigError(f"{name}: {service} has no such listener or binding with a login; choose one of {', '.join(every)}")
    urls = {name: every[name]} if name else every
    lines = urls.values() if len(urls) == 1 else (f"{key.ljust(max(map(len, urls)))}   {url}" for key, url in urls.items())
    click.echo(json.dumps({"urls": urls}) if form == "json" else "\n".join(lines), file=unfiltered_stdout() if revealed else None)
    # With --password, the URL mostly goes straight to a client on this node.
    if not revealed:
        tell_admitted(cluster.object(service).path, cluster)


def tell_admitted(path: str, cluster: Cluster) -> None:
    """Say who reaches a service's closed listeners, on stderr, because scripts read the URL from stdout."""
    if sentence := describe_admitted(path, cluster):
        click.echo(sentence, err=True)


def urls_of(path: str, cluster: Cluster, revealed: bool, host: Host) -> Iterator[tuple[str, str]]:
    """Yield the name and the URL of each listener and binding. A store's hidden password is a command that a shell replaces."""
    service = cluster.object(path)
    listeners = discover(cluster).listeners
    stores = store_listeners(listeners)
    for listener in (listener for listener in listeners if listener.path == service.path):
        at = reached_at(listener, cluster, cluster.local)
        if listener is stores.get(service.path) or (listener.check.replicas and service.path in stores):
            store = store_of(service.path, cluster, stores)
            hidden = f"$(osvc-ha password {store.path})" if store.password_file in files_of(store.path) else f"$(cat {store.password_file})"
            password = store.password_file and (quote(logins.read_admin_password(store, host), safe="") if revealed else hidden)
            # redis-cli takes an empty user for a wrong one.
            yield listener.name, store.uri(at, store.admin or "default", password, store.database)
        elif listener.check.takes_path:
            scheme = "https" if listener.check_tls else "http"
            yield listener.name, f"{scheme}://{joined(*at)}"
        else:
            yield listener.name, f"tcp://{joined(*at)}"
    for binding in bindings_of(service)[0]:
        if binding.login and (login := logins.read_login(binding, host)):
            _, store, database, *_ = access_of(binding, cluster, stores)
            password = login.password if revealed else "PASSWORD"
            yield binding.name, store.uri(store.at, binding.user(login.generation), password, database or store.database)
