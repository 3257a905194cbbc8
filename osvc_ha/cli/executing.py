"""osvc-ha exec: a command in a container, wherever that runs."""

from __future__ import annotations

import os
import sys
from typing import List, Tuple

import click

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import is_project, select_services
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.plugins.terminal import shape, targets
from osvc_ha.project.containers import RUNNING, find_store_system, list_containers, list_rows

SECONDS = 30.0


@click.command("exec", context_settings={"allow_interspersed_args": False})
@click.option("--user", "-u", default="", help="The account in the container.")
@click.option("--node", default="", help="For a service on every node: the instance. Default: this node's, or a store's leader.")
@shape.project_or_service
@click.argument("words", metavar="[CONTAINER] [COMMAND]...", nargs=-1, type=click.UNPROCESSED)
def command(user: str, node: str, service: str, words: Tuple[str, ...]) -> None:
    """Run COMMAND in a container of PROJECT, or in the last one of SERVICE. For a store that is its leader.

    \b
    osvc-ha exec gitea server sh
    osvc-ha exec gitea/svc/db psql -U gitea

    CONTAINER is its name in Compose, and follows only a PROJECT. The default COMMAND is sh. It gets a terminal if you have one.
    The exit code is the command's.
    """
    orders = Orders(SECONDS, shape.progress(), Host())
    cluster = orders.read()
    name = ""
    paths = select_services(service, cluster)
    if is_project(service, cluster):
        paths, name = _find_container(service, "".join(words[:1]), paths, cluster)
        words = words[1:]
    found = cluster.object(paths[0])
    if words[:1] == ("--",):
        words = words[1:]
    argv = list(words) or ["sh"]
    containers = {container.name: container.engine for container in list_containers(found)}
    if is_store := bool(find_store_system(found)):
        node = node or targets.find_target(found.path, "", None, None, "", "backup").state()[0]
        if not node:
            raise ObserveError(f"{found.path}: has no leader; name a member with --node, or see `osvc-ha status {found.path}`")
        _tell_of_port(found)
    rows = [row for row in list_rows(paths, orders) if node in ("", row.node) and name in ("", row.container)]
    has_terminal = sys.stdin.isatty() and sys.stdout.isatty()
    if rows or not is_store:
        if not (running := [row for row in rows if row.health in RUNNING]):
            raise ObserveError(f"{name or found.path}: no container runs{node and f' on {node}'}; see `osvc-ha status {found.path}`")
        # A store's server comes after its Sentinel, and an application after what it depends on.
        chosen = max(reversed(running), key=lambda row: row.node == cluster.local)
        node = chosen.node
        engine = containers.get(chosen.container) or found.env.get("engine", DOCKER)
        argv = [*open_engine(engine, orders.host).spell_exec(chosen.container, has_terminal, user or None), *argv]
    if cluster.node(node).name != cluster.local:
        options = ["-qt"] if has_terminal else []
        argv = ssh.spell_command(node, argv, *options)
    os.execvp(argv[0], argv)  # noqa: S606


def _tell_of_port(store: Object) -> None:
    """A member is in its node's network, where the usual port may lead to another store. Only psql is told of its own."""
    kind = BY_SYSTEM.get(find_store_system(store))
    port = filled(store.env.get("osvc.l4.port", ""), store)
    if kind and kind.system != "patroni" and port not in ("", str(kind.clients.port)):
        click.echo(f"! {store.path} has the port {port}; a client that takes the usual one may reach another store", err=True)


def _find_container(project: str, name: str, paths: List[str], cluster: Cluster) -> Tuple[List[str], str]:
    """Return the service of a container of Compose, and its name in the engine; "" where the service tells that."""
    known = {}
    for service in map(cluster.object, paths):
        own = [container.name for container in list_containers(service) if container.name.startswith(f"{project}.")]
        own = [container for container in own if not container.startswith(f"{project}..")]
        known.update({container.partition(".")[2]: ([service.path], container) for container in own})
        if not own and (list_containers(service) or find_store_system(service)):
            known[service.name] = [service.path], ""
    if name not in known:
        raise ConfigError(f"{name or 'CONTAINER'}: {project} has no such container; name one of {', '.join(sorted(known))}")
    return known[name]
