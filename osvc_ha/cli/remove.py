"""osvc-ha remove: take a project or a service off all nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import click

from osvc_ha.agents.service_login import Sec
from osvc_ha.cli import importing
from osvc_ha.cli.projects import PATIENCE, spell_size
from osvc_ha.cluster.projects import is_project, select_services
from osvc_ha.host import Host
from osvc_ha.projects import removal
from osvc_ha.projects.records import OF_BACKUPS, find_record, locate_object
from osvc_ha.projects.restic import hide_login, locate_on_node
from osvc_ha.projects.settings import find_settings
from osvc_ha.terminal import shape


@click.command()
@shape.project_or_service
@click.option("--delete-data", is_flag=True, help="Also delete its data on the nodes, and the backups there.")
@PATIENCE
@shape.confirmed
@shape.output
def command(service: str, delete_data: bool, seconds: int, yes: bool, form: str) -> None:
    """Take PROJECT or SERVICE off all nodes: its services, objects, networks, logins and names.

    \b
    osvc-ha remove gitea --yes

    Its data stays on each node, in the folder that is listed. Compose's own folders and volumes are never touched.
    To go on under Compose with the current data, use `osvc-ha leave`.
    """
    orders = importing.make_orders(seconds, Host())
    cluster = orders.read()
    paths, project = select_services(service, cluster), service * is_project(service, cluster)
    removal.refuse_removal(paths, cluster)
    record, settings = (find_record(project, orders.host), find_settings(project, orders.host)) if project else (None, None)
    backups = [str(locate_on_node(project))] * bool(project)
    data = [folder for path in paths for folder in removal.list_data(cluster.object(path))]
    if yes:
        data = [removal.remove_services(paths, project, orders)]
    left = removal.measure_data([*data, *backups], orders)
    lines = [f"{path} {'is' if yes else 'would be'} removed" for path in paths]
    lines += describe_data(left, ("has deleted" if yes else "would delete") if delete_data else "keeps" if yes else "would keep")
    lines += (f"{record.home} keeps {place.current}" for place in record.places if not place.service) if record else ()
    if settings and settings.repository:
        lines.append(f"{hide_login(settings.repository)} keeps the backups; `osvc-ha password {project}` has their password")
    if yes and delete_data:
        removal.delete_data([*data, *backups], orders)
        if settings and not settings.repository:
            Sec(locate_object(project, OF_BACKUPS), orders.host).delete()
    document = {"services": paths, "data": [{"node": one.node, "path": one.path, "bytes": one.size} for one in left]}
    shape.show(form, {**document, "messages": lines, "done": yes}, [*lines, *[shape.UNCONFIRMED] * (not yes)])


def describe_data(left: Sequence[removal.Left], verb: str) -> Iterator[str]:
    """Yield a sentence for each folder."""
    return (f"{one.node} {verb} {one.path}, {spell_size(one.size)}" for one in left)
