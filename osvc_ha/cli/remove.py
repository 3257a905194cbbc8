"""osvc-ha remove: take a project or a service off all nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import click

from osvc_ha.cli import importing
from osvc_ha.cli.projects import PATIENCE, spell_size
from osvc_ha.cluster.projects import is_project, list_members, select_services
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import removal
from osvc_ha.project.backup.restic import hide_login, locate_on_node
from osvc_ha.project.backup.settings import find_settings
from osvc_ha.project.records import OF_BACKUPS, find_record, locate_object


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
    name, paths = _select_removal(service, cluster, orders.host)
    project = "" if "/" in name else name
    traces = removal.list_traces(name, paths, orders)
    removal.refuse_removal(paths, cluster)
    record, settings = (find_record(project, orders.host), find_settings(project, orders.host)) if project else (None, None)
    backups = [str(locate_on_node(project))] if project else []
    data = [folder for one in traces.values() for folder in one.data]
    if yes:
        try:
            data = [removal.remove_services(name, paths, orders)]
        except HaError as error:
            raise ApplyError(f"{error}. {service} is only partly removed; repeat this command") from error
    left = removal.measure_data([*data, *backups], orders)
    lines = [f"{path} {'is' if yes else 'would be'} removed" for path in traces]
    lines += describe_data(left, ("has deleted" if yes else "would delete") if delete_data else "keeps" if yes else "would keep")
    lines += (f"{record.home} keeps {place.current}" for place in record.places if not place.service) if record else ()
    if settings and settings.repository:
        lines.append(f"{hide_login(settings.repository)} keeps the backups; `osvc-ha password {project}` has their password")
    if yes and delete_data:
        removal.delete_data([*data, *backups], orders)
        if settings and not settings.repository:
            removal.delete_objects([locate_object(project, OF_BACKUPS)], orders)
    document = {"services": list(traces), "data": [{"node": one.node, "path": one.path, "bytes": one.size} for one in left]}
    shape.show(form, {**document, "messages": lines, "done": yes}, lines if yes else [*lines, shape.UNCONFIRMED])


def _select_removal(word: str, cluster: Cluster, host: Host) -> tuple[str, list[str]]:
    """Return the project or the service's path, and those of its services that still exist."""
    if is_project(word, cluster):
        return word, list_members(word, cluster)
    if full_path(word) not in cluster.objects and re.fullmatch(r"[\w.-]+(/[\w.-]+){0,2}", word, re.ASCII):
        for name in (name for name in dict.fromkeys((word, full_path(word))) if removal.find_unfinished(name, host)):
            return name, [] if "/" in name else list_members(name, cluster)
    (path,) = select_services(word, cluster)
    return path, [path]


def describe_data(left: Sequence[removal.Left], verb: str) -> Iterator[str]:
    """Yield a sentence for each folder."""
    return (f"{one.node} {verb} {one.path}, {spell_size(one.size)}" for one in left)
