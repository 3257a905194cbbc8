"""osvc-ha doctor --fix: this node's changes, and then the same command with --here on each other node."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from typing import Any, Dict, List

import click

from osvc_ha import PROGRAM
from osvc_ha.cli import options, shape
from osvc_ha.doctor import examine
from osvc_ha.doctor.facts import Facts, Verdict
from osvc_ha.doctor.fixing import Fix, fixes_in, make
from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError, HaError, NotConverged, ObserveError

Row = Dict[str, Any]
NODE_SECONDS = 600.0
TRIES = 2


def fix(read: Callable[[], Facts], yes: bool, here: bool, form: str, host: Host) -> int:
    """Returns the exit code."""
    facts = read()
    if facts.agent is None:
        raise ObserveError(f"{facts.silence}; start the agent first: om daemon start")
    local, members = facts.agent.local, facts.agent.members
    fixes = fixes_in(examine(facts), not here)
    if yes:
        fixes = _made(fixes, read, local, not here, host)
    rows = [{"node": local, "check": one.check, "changes": list(map(str, one.changes)), "error": one.error} for one in fixes]
    for node in (name for name in members if name != local and not here):
        rows += _of_peer(node, yes, host) if node in facts.agent.nodes else [_unreached(node, "it is down; repeat this when it is back")]
    shape.show(form, {"fixes": rows, "done": yes}, list(_lines(rows, yes)))
    if not yes:
        return NotConverged.exit_code if rows else 0
    return ApplyError.exit_code if any(row["error"] for row in rows) else 0


def _made(fixes: List[Fix], read: Callable[[], Facts], node: str, shared: bool, host: Host) -> List[Fix]:
    """A fix counts when its check no longer advises it. What is left gets a second try: the agents copy a change in their own time."""
    errors = dict.fromkeys((one.check for one in fixes), "")
    left, findings = fixes, {}
    for _ in range(TRIES):
        if not left:
            break
        errors.update({one.check: make(one, host, lambda change: click.echo(f"{node}: {change}", err=True)).error for one in left})
        os.sync()
        findings = dict(examine(read()))
        left = [one for one in fixes_in(findings.items(), shared) if errors.get(one.check) == ""]
    errors.update({one.check: findings[one.check].found for one in left})
    unchecked = [check for check, error in errors.items() if not error and findings[check].verdict is Verdict.UNKNOWN]
    errors.update({check: f"changed, but not checked: {findings[check].found}; repeat this command" for check in unchecked})
    return [one._replace(error=errors[one.check]) for one in fixes]


def _of_peer(node: str, yes: bool, host: Host) -> List[Row]:
    click.echo(f"asking {node}", err=True)
    try:
        done = host.run([*ssh_to(node), PROGRAM, "doctor", "--fix", "--here", "--format=json", *["--yes"] * yes], NODE_SECONDS)
        document = options.document_in(done.out)
    except HaError as error:
        return [_unreached(node, str(error))]
    if document is None:
        then = "run this command there too" if yes else "with --yes it gets the same kind of changes, once ssh works"
        return [_unreached(node, f"{done.words.splitlines()[-1].strip(' .')}; {then}")]
    rows: List[Row] = document.get("fixes", [_unreached(node, str(document.get("error", {}).get("message")))])
    return rows


def _unreached(node: str, why: str) -> Row:
    return {"node": node, "check": "", "changes": [], "error": f"not examined: {why}"}


def _lines(rows: List[Row], yes: bool) -> Iterator[str]:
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
