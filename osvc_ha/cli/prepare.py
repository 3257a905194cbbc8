"""osvc-ha prepare: the trigger before an imported container. It does what `depends_on` does in Compose."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Optional, Tuple

import click

from osvc_ha.agents.resource import noting
from osvc_ha.cli.driver import Printer, Printing
from osvc_ha.cluster.bindings import Access
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.logins import find_silence, read_login, try_login
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.machine.parallel import of_each, run_together
from osvc_ha.operations.folders import data_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.registry import load_system
from osvc_ha.sources.containers import inspect
from osvc_ha.terminal import options

EVERY = 0.3
# The container's own retries usually end the wait sooner.
HEALTH_SECONDS = 600.0


@click.command(hidden=True)
@click.argument("service")
@click.option("--healthy", multiple=True, help="Wait until this container is healthy.")
@click.option("--store", "stores", multiple=True, help="Wait up to ready_timeout for the store of this binding.")
@click.option("--provision", is_flag=True, help="Do nothing, except on the leader of a provision.")
@options.source
def command(service: str, healthy: Tuple[str, ...], stores: Tuple[str, ...], provision: bool, snapshot: Optional[Path], node: str) -> None:
    """Make the network, logins and files of SERVICE, and wait for what one container needs. Only OpenSVC calls this."""
    host = Host()
    prepare_container(service, healthy, stores, provision, lambda: options.Source(snapshot, node, host).read(), host, Printer())


def prepare_container(
    service: str,
    healthy: Tuple[str, ...],
    stores: Tuple[str, ...],
    provision: bool,
    read: Callable[[], Cluster],
    host: Host,
    printer: Printing,
) -> None:
    """Do the work of the command."""
    if provision and host.environ.get("OPENSVC_LEADER") != "1":
        return
    cluster, system = read(), load_system("application")
    config = read_config(system, cluster.object(service))
    accesses = system.desired(config, cluster, Verb.START).accesses if stores else {}

    def stores_answer() -> bool:
        return all(of_each(lambda name: _is_answering(accesses[name], host), accesses.keys() & set(stores)).values())

    def await_stores() -> None:
        # A failed start would wait for a person, while the store may come back by itself.
        if stores and not host.wait(stores_answer, config.ready_timeout, EVERY):
            printer.print_error(f"one of the stores {', '.join(stores)} does not answer; the container starts without it")

    report = noting(config.path, lambda step: printer.print_out(step.line), host)
    run_together(lambda: reconcile(system, config, cluster, Verb.PROVISION, host, report), await_stores)
    for name in healthy:
        _await_health(config.engine, name, host)
    refuse_leaving_mounts(cluster.object(service), data_of(service))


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
        state = inspect(engine, "container", name, host).get("State", {})
        return str((state.get("Health") or {}).get("Status", "without a health check")) if state.get("Running") else "not running"

    host.wait(lambda: health() != "starting", HEALTH_SECONDS, EVERY)
    if (found := health()) != "healthy":
        raise ApplyError(f"the container {name} is {found}, and the next one needs it healthy; see `{engine} logs {name}`")
