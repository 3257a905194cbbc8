"""osvc-ha stop, start and restart: of a project, of its containers, or of a service."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from typing import Any

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli import verbs
from osvc_ha.cli.projects import CONTAINERS, Command
from osvc_ha.cluster.projects import is_project, select_services
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins import rolling
from osvc_ha.plugins.target import Target
from osvc_ha.plugins.terminal import options, shape, targets
from osvc_ha.project import selection
from osvc_ha.project.apply import running
from osvc_ha.project.containers import list_containers

PATIENCE = shape.within(600, "The time limit for each step.", click.IntRange(20, 86400))


@click.command()
@shape.project_or_service
@CONTAINERS
@PATIENCE
@shape.confirmed
@shape.output
def stop(service: str, containers: Sequence[str], seconds: int, yes: bool, form: str) -> None:
    """Stop PROJECT, some of its containers, or SERVICE. No node starts them again until `osvc-ha start`.

    \b
    osvc-ha stop gitea --yes
    osvc-ha stop gitea server --yes

    The stores stop last. All data stays.
    """
    orders = _make_orders(seconds)
    cluster = orders.read()
    named = selection.select_named(service, containers, cluster)
    selection.refuse_part(named, cluster)
    paths = selection.list_services(named)
    if yes:
        running.stop_services(paths, orders)
    _show(paths, "is stopped" if yes else "would be stopped", cluster, yes, form)


@click.command()
@shape.project_or_service
@CONTAINERS
@PATIENCE
@shape.confirmed
@shape.output
def start(service: str, containers: Sequence[str], seconds: int, yes: bool, form: str) -> None:
    """Start PROJECT, some of its containers, or SERVICE, with what they depend on.

    \b
    osvc-ha start gitea --yes
    osvc-ha start gitea server --yes

    What runs already goes on, and is unfrozen on each node.
    """
    orders = _make_orders(seconds)
    cluster = orders.read()
    named = selection.select_named(service, containers, cluster)
    paths = selection.add_awaited(selection.list_services(named), cluster)
    if yes:
        running.start_services(paths, orders)
    away = {node for path in paths for node in cluster.object(path).scope} - set(cluster.alive())
    notes = [f"! {node} is down, and does not learn of this start; repeat this command when it is back" for node in sorted(away)]
    _show(paths, "runs" if yes else "would run", cluster, yes, form, notes)


def _or_of_containers(function: Command) -> Command:
    """Let the restart of a service's instances take a project or an application too."""

    @functools.wraps(function)
    def command(service: str, containers: Sequence[str], **given: Any) -> None:
        if given["snapshot"]:
            if containers:
                raise ConfigError(f"--snapshot: shows no container such as {containers[0]}; leave one of them out")
        elif containers or _has_containers(service):
            return _restart_named(service, containers, given["via"], given["seconds"], given["yes"], given["form"])
        function(service=service, containers=containers, **given)
        return None

    return command


def _has_containers(word: str) -> bool:
    cluster = options.Source(None, "", Host()).read()
    if is_project(word, cluster):
        return True
    [path] = select_services(word, cluster)
    service = cluster.object(path)
    return service.topology != "flex" and bool(list_containers(service))


@click.command()
@targets.PATIENCE
@shape.confirmed
@_or_of_containers
@targets.of_service()
@CONTAINERS
def restart(target: Target, containers: Sequence[str], seconds: int, yes: bool, form: str) -> None:
    """Restart SERVICE, a project, or some of its containers. A store restarts one member at a time, the leader last.

    \b
    osvc-ha restart prod/svc/redis --yes
    osvc-ha restart gitea server --yes

    A container restarts on its node. Members then run the programs that are installed now.
    It ends at the first one that does not come back.
    """
    verbs.show(form, verbs.restart_instances(target, seconds, yes), yes)


def _restart_named(word: str, containers: Sequence[str], via: str, seconds: int, yes: bool, form: str) -> None:
    orders = _make_orders(seconds)
    cluster = orders.read()
    paths = selection.list_services(selection.select_named(word, containers, cluster))
    rolled: dict[str, Target] = {}
    for path in paths:
        running.refuse_other_images(path, orders)
        if cluster.object(path).topology == "flex":
            rolled[path] = targets.find_target(path, via, None, None, "", "drill")
            targets.forward_if_outside(rolled[path])
    waves = selection.sort_into_waves(paths, cluster) if yes else []
    for path in (path for wave in waves for path in wave):
        if not cluster.object(path).placed():
            running.start_services(selection.add_awaited([path], cluster), orders)
        elif path in rolled:
            for node in rolling.order_nodes(rolled[path]):
                orders.say(f"{path}: restarting on {node}")
                rolling.restart_instances(rolled[path], node, seconds)
        else:
            running.restart_containers(path, orders)
    _show(paths, "has restarted" if yes else "would restart", cluster, yes, form)


def _make_orders(seconds: int) -> Orders:
    orders = Orders(seconds, shape.progress(), Host())
    running.refuse_minority(orders.read())
    return orders


def _show(paths: list[str], outcome: str, cluster: Cluster, yes: bool, form: str, notes: Sequence[str] = ()) -> None:
    lines = [f"{selection.spell_names(cluster.object(path))} {outcome}" for path in paths]
    lines += notes
    shape.show(form, {"services": paths, "messages": lines, "done": yes}, lines if yes else [*lines, shape.UNCONFIRMED])
