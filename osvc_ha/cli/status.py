"""osvc-ha status: the state and all problems on one page."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Any

import click

from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.agents import moments
from osvc_ha.agents.health import add_certificates, report_health
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.siblings import Evaluated
from osvc_ha.cli import page, serving
from osvc_ha.cli.examining import Survey, examine_nodes
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.links import broken
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.projects import is_project, list_members, list_projects
from osvc_ha.cluster.reasons import JUST_STARTED, SERVING, Reason
from osvc_ha.cluster.site_names import read_names
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.machine.extras import missing
from osvc_ha.machine.resolving import resolve_names
from osvc_ha.node.follower.probes import measure_links
from osvc_ha.planner.errors import ConfigError, HaError, NotConverged, ObserveError
from osvc_ha.planner.measures import spoken
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status, System
from osvc_ha.plugins.terminal import listing, options, shape
from osvc_ha.plugins.terminal.service import evaluate_quickly, evaluate_snapshot

EXIT = {Status.UP: 0, Status.NA: 0, Status.DOWN: 1, Status.WARN: NotConverged.exit_code, Status.UNDEF: ObserveError.exit_code}
Page = tuple[dict[str, Any], int]
Systems = list[tuple[System[Any, Any, Any], Any]]


@click.command()
@click.argument(
    "names",
    metavar="[PROJECT|SERVICE|SYSTEM]...",
    nargs=-1,
    shell_complete=lambda *asked: shape.complete_service(*asked) + shape.complete_system(*asked),
)
@shape.via
@options.service
@options.source
@options.keywords
@shape.output
@shape.watch
@click.pass_context
def command(
    ctx: click.Context,
    names: tuple[str, ...],
    via: str,
    path: str,
    snapshot: Path | None,
    node: str,
    settings: Path | None,
    pairs: tuple[str, ...],
    form: str,
    watch: bool,
) -> None:
    """Show whether each service is serving, and if not, why. With a SERVICE, only that one. With a SYSTEM, its state on this node.

    A PROJECT also gets its containers, with their node, image and health.

    \b
    osvc-ha status
    osvc-ha status prod/svc/pg --watch
    osvc-ha status haproxy redis --format json

    Exit code: 0 everything that should run is serving and would survive the next fault, 1 something is down, 2 a label is wrong,
    3 unknown state, 6 something is degraded. With SYSTEMS, only these and the labels count.
    """
    host = Host()
    system_names = [name for name in names if name in options.SYSTEMS]
    services = [name for name in names if name not in options.SYSTEMS]
    if path and not system_names:
        services = [*services, path]
        path = ""
    wanted = options.Wanted(system_names, settings, pairs, path, host, snapshot is not None)
    logins = options.Wanted(("haproxy",), settings, (), "", host, snapshot is not None)
    reader = options.Source(snapshot, node, host)

    def look() -> Page:
        cluster = reader.read()
        paths = [path for name in services for path in _select(name, cluster)] or list(cluster.objects)
        systems = wanted.of(cluster, reader)
        # A snapshot may come from another time and other machines, so this node's agent is not asked.
        evaluated = evaluate_snapshot(cluster) if snapshot else evaluate_quickly(cluster, reader.evaluated)
        document = _page(reader, cluster, paths, _credentials(cluster, systems, logins, reader), evaluated, not snapshot, via, host)
        document = page.only(document, paths) if services else document
        if not snapshot:
            _add_projects(document, services, cluster, host)
        unknown = not systems and reader.is_joining(cluster)
        if unknown and not document["reasons"]:
            document["reasons"] = [Reason("", cluster.local, JUST_STARTED)._asdict()]
        is_behind = not systems and any(progress["left"] for progress in document.get("revisions", {}).values())
        code = _with_systems(document, systems, cluster, host) or (ObserveError.exit_code if unknown else 0)
        return document, code or (NotConverged.exit_code if is_behind else 0)

    def text(document: dict[str, Any]) -> str:
        return listing.render_page(lambda console: page.fill_page(console, document, _describe_snapshot_time(reader.taken, host)))

    if watch:
        shape.watch_page(lambda: look()[0], text, form)
    document, worst = look()
    shape.show(form, document, [] if form == "json" else [text(document)])
    ctx.exit(worst)


def _credentials(cluster: Cluster, systems: Systems, haproxy: options.Wanted, reader: options.Source) -> Path:
    """Return the directory of the logins that labels name. It is a keyword of haproxy, which may be one of the requested systems."""
    named = [config for system, config in systems if system.name == "haproxy"]
    try:
        return Path((named or [config for _, config in haproxy.of(cluster, reader)])[0].credentials_dir)
    except HaError:
        # HAProxy was not requested, so a mistake in its keywords is not reported here.
        return Path(options.load_system("haproxy").parse({}).credentials_dir)


def _add_projects(document: dict[str, Any], names: list[str], cluster: Cluster, host: Host) -> None:
    """Add the containers of each project that is named, and the state of its backups. The whole page gets only their warnings."""
    from osvc_ha.agents.orders import Orders
    from osvc_ha.project.backup.warnings import judge_backups
    from osvc_ha.project.containers import list_rows
    from osvc_ha.project.progress import describe_progress

    named = [name for name in names if is_project(name, cluster)]
    paths = [path for name in named for path in list_members(name, cluster)]
    document["containers"] = (
        [row._asdict() for row in list_rows(paths, Orders(0, lambda line: None, host), only_to_show=True)] if paths else []
    )
    document["backups"] = {}
    document["revisions"] = {}
    for project in named if names else list_projects(cluster):
        progress = describe_progress(project, bool(names), cluster, host)
        document["revisions"][project] = progress._asdict()
        document["reasons"] += (Reason(project, "", line)._asdict() for line in progress.left)
        for path in list_members(project, cluster) if progress.left else ():
            if document["states"].get(path) == "serving" and any(line.startswith(f"{path}: ") for line in progress.left):
                document["states"][path] = "degraded"
    for project in named if names else list_projects(cluster):
        with suppress(HaError):
            verdict = judge_backups(project, cluster, host)
            document["backups"][project] = dict(verdict.facts())
            document["reasons"] += (Reason(project, "", warning)._asdict() for warning in verdict.warnings())


def _select(name: str, cluster: Cluster) -> list[str]:
    """Return the path of a service, or those of a project. A bare name will do where only one service has it."""
    if full_path(name) in cluster.objects:
        return [full_path(name)]
    same = [path for path, service in cluster.objects.items() if service.name == name]
    if len(same) != 1 and is_project(name, cluster):
        return list_members(name, cluster)
    if len(same) != 1:
        raise ConfigError(
            f"{name}: no such system, and no service of this cluster; {cluster.services_in_words()}; "
            f"the systems are {', '.join(options.SYSTEMS)}"
        )
    return same


def _page(
    reader: options.Source, cluster: Cluster, paths: list[str], credentials: Path, evaluated: Evaluated, live: bool, via: str, host: Host
) -> dict[str, Any]:
    """live: the cluster is this node's, so its servers are asked."""
    reports = reports_in(cluster.agent, reader.status, cluster.local)
    # Each of these may wait for a node that does not answer.
    with ThreadPoolExecutor() as pool:
        examining = pool.submit(examine_nodes, cluster, paths, reader, via, host) if live else None
        asking = pool.submit(ask_services, cluster, [path for path in paths if cluster.object(path).placed()], host) if live else None
        names = [name for path in paths for name in read_names(cluster.object(path))]
        resolving = pool.submit(resolve_names, names if live else (), host)
        closed = serving.listeners_here(cluster, evaluated, host) if live else {}
        found = discover(cluster, cluster.containers, (key for key, why in closed.items() if why not in ("labels", "config")))
        data = serving.store_rows(cluster, paths, found.listeners, reports, evaluated, host) if live else []
    survey = examining.result() if examining else Survey()
    answers = asking.result() if asking else ()
    # A listener for replicas closes when none is left, and the service still serves.
    for_replicas = {listener.key for listener in found.listeners if listener.check.replicas}
    links = measure_links(cluster) if live else ()
    broken_links = broken(cluster, links, {**reports, **{node: Report(sees=heard) for node, heard in survey.heard.items()}})
    refusing = {key: closed[key] for key in closed.keys() - for_replicas}
    states, reasons = serving.judge(cluster, paths, reports, data, refusing, answers, survey, broken_links)
    for state, reason in serving.judge_names(cluster, paths, resolving.result()):
        states[reason.path] = state if states[reason.path] == SERVING else states[reason.path]
        reasons.append(reason)
    reported = (page.ages_in(cluster.agent, reader.status, host.now()), page.warnings(cluster, evaluated, host)) if live else ()
    rows = page.cluster_rows(cluster, *reported)
    for path in paths:
        warnings = rows["services"][path]["warnings"]
        said = [*warnings, *(reason.why for reason in reasons if reason.path == path)]
        warnings += serving.list_other_warnings(path, cluster, reports, survey, said)
    return {
        **rows,
        "states": states,
        "reasons": [reason._asdict() for reason in reasons],
        "stores": data,
        "links": [link._asdict() for link in links],
        "broken_links": [list(pair) for pair in broken_links],
        "listeners": listing.list_listener_rows(found, cluster),
        "groups": page.group_rows(cluster, evaluated, credentials, host),
        "sets": page.set_rows(cluster, host),
        "problems": listing.list_problem_rows(found.problems + reader.problems + clashes(cluster, found.listeners)),
        # A listener on a port that its service or Traefik needs is only a warning.
        "mistaken": sorted({problem.path for problem in found.problems + reader.problems}),
    }


def _with_systems(document: dict[str, Any], wanted: Systems, cluster: Cluster, host: Host) -> int:
    """Add the systems' states. Returns the exit code."""
    worst = max(ConfigError.exit_code if document.pop("mistaken") else 0, 0 if wanted else serving.exit_code(document["states"]))
    document["systems"] = {}
    for system, config in wanted:
        health = _health(system, config, cluster, host)
        document["systems"][system.name] = health.public()
        worst = max(worst, EXIT[health.status])
    return worst


def _health(system: System[Any, Any, Any], config: Any, cluster: Cluster, host: Host) -> Health:
    """Return the system's health. An error in it does not prevent the rest of the page."""
    try:
        actual = system.observe(config, cluster, host)
        return report_health(system, config, cluster, actual, host)
    except ObserveError as error:
        return add_certificates(Health(Status.UNDEF, (str(error),)), system, config, cluster, host)
    except ModuleNotFoundError as error:
        return Health(Status.UNDEF, (missing(error),))


@lru_cache(maxsize=1)
def _describe_snapshot_time(taken: str, host: Host) -> str:
    """Return the time and age of a snapshot; "" without a time.

    Computed once for each snapshot, or --watch would print a page every second.
    """
    moment = moments.moment(taken) if taken else None
    return "" if moment is None else f"{page.written(moment)}, {spoken(max(0.0, host.now() - moment))} old"
