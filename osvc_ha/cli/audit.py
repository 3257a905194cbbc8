"""osvc-ha audit: every single point of failure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import click

from osvc_ha.admin.audit.findings import UNCHECKED, Report, condense_findings, make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.gather import find_lacking_here, find_refusing, gather, list_needs_on, measure_memory
from osvc_ha.admin.audit.knowledge import Knowledge
from osvc_ha.admin.audit.page import render_page
from osvc_ha.cluster.site_names import read_names
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.machine.resolving import resolve_names
from osvc_ha.machine.ssh import split_via
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError, UnsafePlan
from osvc_ha.plugins.terminal import options, shape, targets

SECONDS = 60


class Present(NamedTuple):
    """Holds what a node has found. lacks: what its services need, and it has not. memory: None if it was not asked."""

    lacks: tuple[str, ...]
    memory: dict[str, int] | None


@click.command()
@click.option("--without", default="", metavar="NODE", help="Only say whether this node may be drained and stopped now.")
@click.option("--html", type=click.Path(path_type=Path), help="Also write the result to this new file, as one page.")
@shape.within(SECONDS, "The time limit for examining another node.", click.IntRange(1, 3600))
@shape.via
@options.source
@shape.output
def command(without: str, html: Path | None, seconds: int, via: str, snapshot: Path | None, node: str, form: str) -> None:
    """Show what stops, and what is lost, when one node or one link fails. Each finding has its cause and its remedy. Changes nothing.

    \b
    osvc-ha audit
    osvc-ha audit --html audit.html
    osvc-ha audit --without n2

    Exit code: 0 every service serves, and none would stop or lose more than a folder's last seconds; else 1. With --without: 0 the node
    may be stopped, 3 that is unknown, 4 it may not.
    """
    host = Host()
    if html and html.exists():
        raise ConfigError(f"--html {html}: exists, and is not overwritten; name a new file")
    cluster, known = gather(snapshot, node, host)
    without = without and cluster.node(without).name
    known = known if snapshot else _add_present(cluster, known, via, seconds, host)
    report = make_report(Forecast(cluster, known, planned=bool(without)), without)
    shape.show(form, report.document() if form == "json" else {}, ["\n".join(lines_of(report))] if form == "text" else ())
    if html:
        host.replace(html, render_page(report, cluster.name), 0o644)
    unknown = without and any(finding.outcome == UNCHECKED for finding in report.findings)
    code = (UnsafePlan.exit_code if without else 1) if report.harmed or report.down else ObserveError.exit_code if unknown else 0
    raise click.exceptions.Exit(code)


def audit_now(host: Host, awaited: Collection[str] = ()) -> Report:
    """Audit this node's cluster, with the default options. awaited: services that have just started, which each node has yet to learn."""
    cluster, known = gather(None, "", host)
    host.wait(lambda: find_refusing(cluster, host).keys().isdisjoint(awaited), SECONDS, 1.0)
    return make_report(Forecast(cluster, _add_present(cluster, known, "", SECONDS, host)))


@answerable
def describe_for_peer(host: Host, node: str) -> Present:
    """Describe this node for the audit on another one."""
    origin = targets.read_origin()
    cluster, known = gather(origin.snapshot, origin.node, host)
    targets.refuse_other_node(node, cluster.local)
    return _describe_node(cluster, known, host)


def _describe_node(cluster: Cluster, known: Knowledge, host: Host) -> Present:
    lacks = tuple(find_lacking_here(list_needs_on(cluster, known, cluster.local), host))
    return Present(lacks, measure_memory(cluster, host))


def _add_present(cluster: Cluster, known: Knowledge, via: str, seconds: int, host: Host) -> Knowledge:
    nodes = _examine_nodes(cluster, known, via, seconds, host)
    lacks = {node: found.lacks for node, found in nodes.items()}
    memory = {node: found.memory for node, found in nodes.items() if found.memory is not None}
    resolved = resolve_names((name for service in cluster.objects.values() for name in read_names(service)), host)
    return known._replace(lacks=lacks, memory=memory, refusing=find_refusing(cluster, host), resolved=resolved)


def _examine_nodes(cluster: Cluster, known: Knowledge, via: str, seconds: int, host: Host) -> dict[str, Present]:
    """Ask the living nodes. One that does not answer is left out, and the report says so."""
    split_via(via)

    def examine(node: str) -> Present | None:
        if node == cluster.local:
            return _describe_node(cluster, known, host)
        if not list_needs_on(cluster, known, node):
            return Present((), None)
        with suppress(HaError):
            return Peer(node, False, host, seconds, via).ask(describe_for_peer, node)
        return None

    return {node: found for node, found in of_each(examine, cluster.alive()).items() if found is not None}


def lines_of(report: Report) -> Iterator[str]:
    """Yield the table, the findings and the verdict. rich would take seconds for a table of thousands of services."""
    rows = [
        ("service", *(f"without {fault}" for fault in report.faults)),
        *((path, *map(str, row.values())) for path, row in report.effects.items()),
    ]
    widths = [max(map(len, column)) for column in zip(*rows)]
    rows.insert(1, ("─" * (sum(widths) + 3 * len(report.faults)),))
    yield from (" " + "   ".join(map(str.ljust, row, widths)).rstrip() for row in rows)
    yield ""
    for finding in condense_findings(report.findings):
        yield f"! {finding.outcome}: {finding.sentence}\n  > {finding.remedy}"
    yield report.summary
