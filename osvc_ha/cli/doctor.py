"""osvc-ha doctor: what would spoil a failover, with the command that fixes it."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from osvc_ha.admin.doctor import examine, exit_code
from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.admin.doctor.fixing import Findings, Fix, fixes_in, make
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.doctor.planned import plan_resources
from osvc_ha.agents.feed import local_name
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, Unreached, answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, ObserveError
from osvc_ha.plugins.findings import Finding, Verdict
from osvc_ha.plugins.terminal import listing, options, shape

if TYPE_CHECKING:
    from rich.console import Console

Row = dict[str, Any]
NODE_SECONDS = 600.0
TRIES = 2
EFFECT_SECONDS = 15.0


def fix(read: Callable[[], Facts], yes: bool, form: str, host: Host) -> int:
    """Show or make the changes of all nodes, and return the exit code."""
    rows = fix_all(read, yes, False, (), host)
    shape.show(form, {"fixes": rows, "done": yes}, list(_lines(rows, yes)))
    if not yes:
        return NotConverged.exit_code if rows else 0
    return ApplyError.exit_code if any(row["error"] for row in rows) else 0


def fix_all(read: Callable[[], Facts], yes: bool, here: bool, only: Collection[str], host: Host) -> list[Row]:
    """Return the fixes of all nodes, as in `--format json`. only: the checks to fix, none of which restarts an agent.

    Without those all are fixed, on one node after the other.
    """
    facts = read()
    if facts.agent is None:
        raise ObserveError(f"{facts.silence}; start the agent first: om daemon start")
    local = facts.agent.local
    members = facts.agent.members

    def choose(findings: Findings) -> list[Fix]:
        return [fix for fix in fixes_in(findings, not here) if fix.check in only or not only]

    fixes = choose(examine(facts))
    if yes:
        fixes = _made(fixes, read, choose, local, host)
    rows = [{"node": local, "check": fix.check, "changes": list(map(str, fix.changes)), "error": fix.error} for fix in fixes]
    alive = facts.agent.nodes

    def fix_peer(node: str) -> list[Row]:
        return _of_peer(node, yes, only, host) if node in alive else [_unreached(node, "it is down; repeat this when it is back")]

    others = [name for name in members if name != local and not here]
    answers = of_each(fix_peer, others, at_once=0 if only else 1)
    return [*rows, *(row for several in answers.values() for row in several)]


def _made(fixes: list[Fix], read: Callable[[], Facts], choose: Callable[[Findings], list[Fix]], node: str, host: Host) -> list[Fix]:
    """A fix counts when its check no longer advises it.

    What is left gets a second try, because one change may call for another.
    """
    made: dict[str, Fix] = {}
    left = fixes
    findings = {}
    for _ in range(TRIES):
        if not left:
            break
        for fix in left:
            error = make(fix, host, lambda change: click.echo(f"{node}: {change}", err=True)).error
            made[fix.check] = made.get(fix.check, fix)._replace(error=error)
        os.sync()
        findings = _await_effects([fix for fix in left if not made[fix.check].error], read, host)
        left = [fix for fix in choose(findings.items()) if not made.get(fix.check, fix).error]
    made.update({fix.check: made.get(fix.check, fix)._replace(error=findings[fix.check].found) for fix in left})
    for check in [check for check, fix in made.items() if not fix.error and findings[check].verdict is Verdict.UNKNOWN]:
        made[check] = made[check]._replace(error=f"changed, but not checked: {findings[check].found}; repeat this command")
    return list(made.values())


def _await_effects(fixes: list[Fix], read: Callable[[], Facts], host: Host) -> dict[str, Finding]:
    """Return the findings once they advise none of these changes, or at the time limit. A daemon reads a changed config in its own time."""
    findings: dict[str, Finding] = {}

    def have_effect() -> bool:
        findings.update(examine(read()))
        return not any(change in findings[fix.check].changes for fix in fixes for change in fix.changes)

    host.wait(have_effect, EFFECT_SECONDS, 1.0)
    return findings


def _of_peer(node: str, yes: bool, only: Collection[str], host: Host) -> list[Row]:
    click.echo(f"asking {node}", err=True)
    try:
        return Peer(node, False, host, NODE_SECONDS).ask(fix_node, yes, list(only))
    except HaError as error:
        why = str(error).removeprefix(f"{node}: ")
        if type(error) is Unreached:
            # Its remedy would be this very command.
            then = "run this command there too" if yes else "with --yes it gets the same kind of changes, once ssh works"
            why = f"{why.rpartition('; ')[0] or why}; {then}"
        return [_unreached(node, why)]


@answerable
def fix_node(host: Host, yes: bool, only: list[str]) -> list[Row]:
    """Return the fixes that concern only this node, and make them with ``yes``."""
    keywords = options.read_keywords(None, host)
    return fix_all(lambda: gather(host, keywords), yes, True, only, host)


def _unreached(node: str, why: str) -> Row:
    return {"node": node, "check": "", "changes": [], "error": f"not examined: {why}"}


def _lines(rows: list[Row], yes: bool) -> Iterator[str]:
    for row in rows:
        title = ": ".join(filter(None, (row["node"], row["check"])))
        if row["error"]:
            yield f"! {title}: {row['error']}"
        else:
            yield f"{title}: fixed" if yes else "\n    ".join((f"{title}:", *row["changes"]))
    if not rows:
        yield "nothing to change"
    elif not yes:
        yield shape.UNCONFIRMED


@click.command()
@click.option(
    "--settings", type=click.Path(path_type=Path), help=f"Keywords by system, in YAML. Default: {options.SETTINGS} when it is there."
)
@click.option("--template", "templates", multiple=True, metavar="NAME", help="Check only that this node has what the template needs.")
@click.option("--fix", "fixes", is_flag=True, help="Show the changes that it can make by itself, on all nodes.")
@shape.confirmed
@shape.output
@click.pass_context
def command(
    ctx: click.Context,
    settings: Path | None,
    templates: tuple[str, ...],
    fixes: bool,
    yes: bool,
    form: str,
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
    given = options.read_keywords(settings, host)
    if fixes:
        ctx.exit(fix(lambda: gather(host, given), yes, form, host))
    findings = examine(gather(host, given, plan_resources(templates, host) if templates else None), programs_only=bool(templates))
    code = exit_code(findings)
    if form == "json":
        shape.show(form, _document(findings, code), [])
    else:
        listing.print_page(lambda console: _fill(console, findings))
    ctx.exit(code)


def _document(findings: tuple[tuple[str, Finding], ...], code: int) -> dict[str, Any]:
    checks = [{"name": name, "verdict": finding.verdict.value, "found": finding.found, "fix": finding.fix} for name, finding in findings]
    return {"node": local_name(), "exit_code": code, "checks": checks}


def _fill(console: Console, findings: tuple[tuple[str, Finding], ...]) -> None:
    table = listing.make_table(("check", "verdict", "found"))
    for name, finding in findings:
        table.add_row(name, finding.verdict.value, finding.found + (f"\n> {finding.fix}" if finding.fix else ""))
    console.print(table)
    fixable = [name for name, finding in findings if finding.changes]
    if fixable:
        console.print(f"`osvc-ha doctor --fix` shows the changes for {', '.join(fixable)}; with --yes it makes them on all nodes")
