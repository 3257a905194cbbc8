"""osvc-ha prepare: the trigger before an imported container. It does what `depends_on` does in Compose."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click

from osvc_ha.admin.operations.dependencies import HEALTH_SECONDS, Dependency, await_container
from osvc_ha.admin.operations.folders import data_of
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.resource import noting
from osvc_ha.cli.driver import Printer, Printing
from osvc_ha.cluster.bindings import Access
from osvc_ha.cluster.networks import find_network, list_joined, read_table
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.joining import write_hosts_file
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.machine.parallel import of_each, run_together
from osvc_ha.machine.tunnels import claim_addresses
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.logins import find_silence, read_login, try_login
from osvc_ha.plugins.terminal import options
from osvc_ha.project.ledger.gate import admit_start

EVERY = 0.3
LOADING_SECONDS = 20.0


@click.command(hidden=True)
@click.argument("service")
@click.option("--healthy", multiple=True, help="Wait until this container is healthy.")
@click.option("--store", "stores", multiple=True, help="Wait up to ready_timeout for the store of this binding.")
@click.option("--after", multiple=True, metavar="SERVICE:CONTAINER:CONDITION", help="Wait for a container of another service.")
@click.option("--provision", is_flag=True, help="Do nothing, except on the leader of a provision.")
@options.source
def command(snapshot: Path | None, node: str, **given: Any) -> None:
    """Make the network, logins and files of SERVICE, and wait for what one container needs. Only OpenSVC calls this."""
    host = Host()
    read = options.Source(snapshot, node, host).read
    prepare_container(Needs(**given), read, read, host, Printer())


class Needs(NamedTuple):
    """Holds the arguments of the command."""

    service: str
    healthy: tuple[str, ...]
    stores: tuple[str, ...]
    after: tuple[str, ...]
    provision: bool


def prepare_container(needs: Needs, read: Callable[[], Cluster], poll: Callable[[], Cluster], host: Host, printer: Printing) -> None:
    """Do the work of the command. poll: reads the cluster during a wait."""
    if needs.provision and host.environ.get("OPENSVC_LEADER") != "1":
        return
    cluster = read()
    system = load_system("application")
    service = cluster.object(needs.service)
    admit_start(service, host)
    config = read_config(system, service)
    network = find_network(service)
    if network and not _has_members(cluster, service):
        # An import has just added them, and a busy daemon loads that config seconds later.
        host.wait(lambda: _has_members(poll(), service), LOADING_SECONDS, EVERY)
        cluster = poll()
    # The network service has the bindings of its members.
    accesses = system.desired(replace(config, path=network or config.path), cluster, Verb.START).accesses if needs.stores else {}
    report = noting(config.path, lambda step: printer.print_out(step.line), host)

    def stores_answer() -> bool:
        return all(of_each(lambda name: _is_answering(accesses[name], host), accesses.keys() & set(needs.stores)).values())

    def await_stores() -> None:
        # A failed start would only move the service, and the store is as absent on the next node.
        if needs.stores and not host.wait(stores_answer, config.ready_timeout, EVERY):
            printer.print_error(f"one of the stores {', '.join(needs.stores)} does not answer; the container starts without it")

    def await_other(text: str) -> None:
        if lack := await_container(Dependency(*text.split(":")), config.ready_timeout, poll, host):
            printer.print_error(f"{lack}; the container starts without it")

    def join_network() -> None:
        if network:
            shared = load_system("network")
            reconcile(shared, read_config(shared, cluster.object(network)), cluster, Verb.PROVISION, host, report)
            claim_addresses(network, service.path, cluster, host)

    waits = (partial(await_other, text) for text in needs.after)
    run_together(lambda: reconcile(system, config, cluster, Verb.PROVISION, host, report), join_network, await_stores, *waits)
    for joined in list_joined(service, cluster.local):
        found = open_engine(config.engine, host).find_container(joined.name)
        if not (found and found.is_running):
            write_hosts_file(joined, network, cluster, host)
    for name in needs.healthy:
        _await_health(config.engine, name, host)
    refuse_leaving_mounts(service, data_of(needs.service))


def _has_members(cluster: Cluster, service: Object) -> bool:
    try:
        table = read_table(cluster.object(find_network(service))).with_nodes(cluster)
    except ConfigError:
        return False
    return all(table.find_member(joined, cluster.local) for joined in list_joined(service, cluster.local))


def _is_answering(access: Access, host: Host) -> bool:
    """A login that has yet to be made is not waited for, because making it tries it. A refusal is an answer too."""
    if not access.binding.login:
        return not find_silence(access.store)
    if login := read_login(access.binding, host):
        try:
            try_login(access, login, host)
        except ApplyError:
            return False
    return True


def _await_health(engine: str, name: str, host: Host) -> None:
    def health() -> str:
        container = open_engine(engine, host).find_container(name)
        return (container.health or "without a health check") if container and container.is_running else "not running"

    host.wait(lambda: health() != "starting", HEALTH_SECONDS, EVERY)
    if (found := health()) != "healthy":
        raise ApplyError(f"the container {name} is {found}, and the next one needs it healthy; see `{engine} logs {name}`")
