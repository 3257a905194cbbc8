"""osvc-ha remove: take a project or a service off all nodes."""

from __future__ import annotations

import re

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli.projects import PATIENCE, show_outcome, show_preview
from osvc_ha.cluster.projects import is_project, list_members, select_services
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import ending, removal
from osvc_ha.project.apply.changing import Outcome, make_whole_orders, open_change
from osvc_ha.project.backup.restic import hide_login, locate_on_node
from osvc_ha.project.backup.settings import find_settings
from osvc_ha.project.ledger import files
from osvc_ha.project.records import find_record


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
    orders = Orders(seconds, shape.progress(), Host())
    cluster = orders.read()
    name, paths = _select_removal(service, cluster, orders.host)
    project = "" if "/" in name else name
    if not project:
        orders = make_whole_orders(seconds, orders.say)
    traces = removal.list_traces(name, paths, orders)
    removal.refuse_removal(paths, cluster)
    record = find_record(project, orders.host) if project else None
    settings = find_settings(project, orders.host) if project else None
    if not yes:
        backups = [str(locate_on_node(project))] if project else []
        outcome = Outcome((), left=removal.measure_data([*(folder for one in traces.values() for folder in one.data), *backups], orders))
    elif project:
        with open_change(project, orders) as writer:
            outcome = ending.remove_project(writer, delete_data, orders)
    else:
        outcome = Outcome((), left=ending.remove_service(name, paths, delete_data, orders))
    existing = orders.read().objects
    lines = [f"{path} {_describe_fate(yes, path in existing)}" for path in traces]
    verb = ("has deleted" if yes else "would delete") if delete_data else "keeps" if yes else "would keep"
    lines += (*removal.describe_data(outcome.left, verb), *outcome.lines)
    lines += (f"{record.home} keeps {place.current}" for place in record.places if not place.service) if record else ()
    if settings and settings.repository:
        lines.append(f"{hide_login(settings.repository)} keeps the backups; `osvc-ha password {project}` has their password")
    document = {"services": list(traces), "data": [{"node": one.node, "path": one.path, "bytes": one.size} for one in outcome.left]}
    return show_outcome(name, outcome._replace(lines=lines), form, document) if yes else show_preview(lines, form, document)


def _describe_fate(yes: bool, exists: bool) -> str:
    if not yes:
        return "would be removed"
    return "is stopped" if exists else "is removed"


def _select_removal(word: str, cluster: Cluster, host: Host) -> tuple[str, list[str]]:
    """Return the project or the service's path, and those of its services that still exist."""
    # A project whose services were purged by `om` still has its revision.
    if is_project(word, cluster) or (word in files.list_known(host) and files.read_vote(word, host).head.current):
        return word, list_members(word, cluster)
    if full_path(word) not in cluster.objects and re.fullmatch(r"[\w.-]+(/[\w.-]+){0,2}", word, re.ASCII):
        for name in (name for name in dict.fromkeys((word, full_path(word))) if removal.find_unfinished(name, host)):
            return name, [] if "/" in name else list_members(name, cluster)
    (path,) = select_services(word, cluster)
    return path, [path]
