"""osvc-ha doctor: what would spoil a failover, with the command that fixes it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Optional, Tuple

import click

from osvc_ha.agents.feed import local_name
from osvc_ha.agents.om import sections_in
from osvc_ha.cli import listing, options, shape
from osvc_ha.cli.doctor_fix import fix
from osvc_ha.cli.service import from_snapshot
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.doctor import examine, exit_code
from osvc_ha.doctor.facts import Finding
from osvc_ha.doctor.gather import gather
from osvc_ha.doctor.used import Used, used_here
from osvc_ha.host import Host
from osvc_ha.install.places import find_places
from osvc_ha.planner.errors import ConfigError

if TYPE_CHECKING:
    from rich.console import Console


@click.command()
@click.option(
    "--settings", type=click.Path(path_type=Path), help=f"Keywords by system, in YAML. Default: {options.SETTINGS} when it is there."
)
@click.option("--template", "templates", multiple=True, metavar="NAME", help="Check only that this node has what the template needs.")
@click.option("--fix", "fixes", is_flag=True, help="Show the changes that it can make by itself, on all nodes.")
@shape.confirmed
@click.option("--here", is_flag=True, hidden=True)
@shape.output
@click.pass_context
def command(
    ctx: click.Context, settings: Optional[Path], templates: Tuple[str, ...], fixes: bool, yes: bool, here: bool, form: str
) -> None:
    """Examine this node, and the cluster as its agent sees it: one line for each check, and the fix for what is wrong.

    \b
    osvc-ha doctor
    osvc-ha doctor --template postgres-patroni
    osvc-ha doctor --fix --yes

    Only --fix --yes changes anything. Without --fix, run it on each node: ports, files, limits and drivers are this node's.

    Exit code: 0 all is well or cannot be told, 1 a check failed, 5 a fix failed, 6 a check warns. docs/doctor.md explains each check.
    """
    if os.geteuid() != 0:
        raise ConfigError("only root may ask the agent and see who holds a port; use sudo")
    if (yes and not fixes) or (fixes and templates):
        raise ConfigError("--yes goes with --fix, and --template with neither; give one of these forms")
    host = Host()
    given = options.settings_in(settings, host)
    if fixes:
        ctx.exit(fix(lambda: gather(host, given), yes, here, form, host))
    findings = examine(gather(host, given, _planned(templates, host) if templates else None), programs_only=bool(templates))
    code = exit_code(findings)
    if form == "json":
        shape.show(form, _document(findings, code), [])
    else:
        listing.print_page(lambda console: _fill(console, findings))
    ctx.exit(code)


def _planned(templates: Sequence[str], host: Host) -> Used:
    """The resources that services from these templates would have here. Both agents' templates have the same."""
    folder, local, objects = find_places().share / "service_templates" / "3", local_name(), {}
    for number, name in enumerate(templates):
        text = host.read(Path(name) if "/" in name else folder / f"{name.removesuffix('.conf')}.conf")
        if text is None:
            raise ConfigError(f"--template {name}: no such template; there are {', '.join(one[:-5] for one in host.names(folder))}")
        path = f"root/svc/planned{number}"
        objects[path] = Object(path, (local,), {}, config=sections_in(text, name))
    cluster = Cluster("", "", local, {local: Node(local, True)}, objects)
    return used_here(cluster, from_snapshot(cluster), {})


def _document(findings: Tuple[Tuple[str, Finding], ...], code: int) -> dict[str, Any]:
    checks = [{"name": name, "verdict": one.verdict.value, "found": one.found, "fix": one.fix} for name, one in findings]
    return {"node": local_name(), "exit_code": code, "checks": checks}


def _fill(console: Console, findings: Tuple[Tuple[str, Finding], ...]) -> None:
    table = listing.new_table(("check", "verdict", "found"))
    for name, one in findings:
        table.add_row(name, one.verdict.value, one.found + (f"\n> {one.fix}" if one.fix else ""))
    console.print(table)
    fixable = [name for name, one in findings if one.changes]
    if fixable:
        console.print(f"`osvc-ha doctor --fix` shows the changes for {', '.join(fixable)}; with --yes it makes them on all nodes")
