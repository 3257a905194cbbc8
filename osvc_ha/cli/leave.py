"""osvc-ha leave: give a project back to Compose, with its current data."""

from __future__ import annotations

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli.projects import HERE, PATIENCE, go_on_at, show_outcome, show_preview
from osvc_ha.cluster.projects import is_project, list_members, read_namespace, select_services
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import ending, sources
from osvc_ha.project.apply.changing import open_change, read_current
from osvc_ha.project.apply.renewing import require_record
from osvc_ha.project.ledger.writer import Reader


@click.command()
@click.argument("project")
@HERE
@PATIENCE
@shape.confirmed
@shape.output
def command(project: str, here: bool, seconds: int, yes: bool, form: str) -> None:
    """Put the current data of PROJECT where its Compose files expect it, remove its services, and run `docker compose up`.

    \b
    osvc-ha leave gitea --yes

    The project is stopped while its data is copied. The old originals are renamed, and each node keeps its copy.
    After an error during the copy, the project runs in the cluster again.
    """
    orders = Orders(seconds, shape.progress(), Host())
    cluster = orders.read()
    if paths := () if is_project(project, cluster) else select_services(project, cluster):
        raise ConfigError(f"{project}: is one service, and Compose takes a whole project; name {read_namespace(paths[0])}")
    current = read_current(Reader(project, orders), orders)
    record = require_record(project, current)
    go_on_at(record.home, here, orders)
    holders = ending.list_holders(project, current, orders)
    lines = [f"{place.source or place.title} {'has' if yes else 'would get'} the data from {node}" for place, node in holders.items()]
    if not yes:
        lines += (f"{path} differs from what runs, and would be renamed" for path in sources.list_other_files(record))
        members = ", ".join(list_members(project, cluster))
        return show_preview([*lines, f"{members} would be removed, and Compose would run it in {record.directory} on {orders.local}"], form)
    with open_change(project, orders) as writer:
        outcome = ending.leave_cluster(writer, orders)
    return show_outcome(project, outcome._replace(lines=[*lines, *outcome.lines]), form)
