"""osvc-ha labels: the discovered listeners, where their labels are, and errors."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import listing, options, shape

if TYPE_CHECKING:
    from rich.console import Console


@click.command()
@options.source
@shape.output
@click.pass_context
def command(ctx: click.Context, snapshot: Path | None, node: str, form: str) -> None:
    """List every opted-in listener and the place of its labels. Errors follow, with exit code 2.

    \b
    osvc-ha labels
    osvc-ha labels --snapshot bug.json --format json
    """
    reader = options.Source(snapshot, node, Host())
    cluster = reader.read()
    found = discover(cluster, cluster.containers)
    problems = found.problems + clashes(cluster, found.listeners) + reader.problems
    document = {"listeners": listing.list_listener_rows(found, cluster), "problems": listing.list_problem_rows(problems)}
    if form == "json":
        shape.show(form, document, [])
    else:
        listing.print_page(lambda console: _fill(console, document))
    ctx.exit(ConfigError.exit_code if any(not problem.shared for problem in problems) else 0)


def _fill(console: Console, document: dict[str, list[dict[str, Any]]]) -> None:
    if document["listeners"]:
        console.print(listing.make_listener_table(document["listeners"]))
    else:
        console.print("no service has the label osvc.l4.enable=true")
    for problem in document["problems"]:
        console.print(f"! {problem['message']}", soft_wrap=True)
