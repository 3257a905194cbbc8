"""osvc-ha conformance: test a driver's contract with the real programs on this machine."""

from __future__ import annotations

import importlib.util
import json
import shutil
import sys
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

import click
lazy from rich.console import Console
lazy from rich.markup import escape
lazy from rich.table import Table

from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.terminal import options, shape

if TYPE_CHECKING:
    from osvc_ha.lab.conformance import Verdict


@click.command()
@click.argument("name", metavar="SYSTEM")
@options.sets
@click.option("--agent", "inside", is_flag=True, help="Test inside this node's agent, with a service that is purged afterwards.")
@click.option("--case", "names", multiple=True, help="Run only this case. May be repeated.")
@click.option("--list", "listing", is_flag=True, help="List the cases without running them.")
@click.option(
    "--kills", default=3, show_default=True, type=click.IntRange(1, 100), help="How often to kill each start and stop, at random moments."
)
@shape.output
def command(name: str, pairs: tuple[str, ...], inside: bool, names: tuple[str, ...], listing: bool, kills: int, form: str) -> None:
    """Test whether SYSTEM's driver keeps its contract: start and stop twice, status while stopped, a missing program,
    a broken config, a program that hangs, a driver that is killed.

    \b
    osvc-ha conformance haproxy
    osvc-ha conformance haproxy --set haproxy=/opt/haproxy-3.0/sbin/haproxy
    osvc-ha conformance redis --agent

    The test uses a private directory and free loopback ports, and removes everything afterwards. With --agent the
    service is osvc-ha/svc/conformance-SYSTEM.

    Exit code: 0 all cases that could run have passed, 1 a case failed or none could run, 5 the clean-up failed.
    """
    from osvc_ha.lab.conformance import FAIL, PASS, conform, find_cases, find_subject, name_of, text_of

    cases = find_cases(names)
    if listing:
        listed = [{"case": name_of(case), "text": text_of(case)} for case in cases]
        shape.show(form, {"cases": listed}, [f"{row['case']}: {row['text']}" for row in listed])
        return
    system = find_subject(name).system
    given = options.split_pairs((system,), pairs)[system]
    _require_programs(system, given)
    verdicts: list[Verdict] = []
    left: ApplyError | None = None
    try:
        conform(name, given, partial(_note_verdict, verdicts), cases, inside, kills)
    except ApplyError as error:
        if len(verdicts) < len(cases):
            raise
        # The verdicts took minutes, and hold whether or not the clean-up worked.
        left = ApplyError(f"{name}: all cases ran, but the clean-up failed: {error}")
    passed = any(verdict.result == PASS for verdict in verdicts) and all(verdict.result != FAIL for verdict in verdicts)
    document = {
        "system": name,
        "runner": "agent" if inside else "exec",
        "passed": passed,
        "cases": [verdict.public() for verdict in verdicts],
    }
    if form != "json":
        _print_table(verdicts)
        click.echo(f"{name}, {'inside the agent' if inside else 'exec contract'}: {_summarize_verdicts(verdicts)}")
    elif left is None:
        click.echo(json.dumps(document, indent=2, sort_keys=True))
    if left is not None:
        left.found = dict(document)
        raise left
    sys.exit(0 if passed else 1)


def _require_programs(system: str, given: Mapping[str, str]) -> None:
    """Name a missing program in one error, before every case fails because of it."""
    from osvc_ha.machine.extras import missing

    found = options.load_system(system)
    for package in found.requires.packages:
        if importlib.util.find_spec(package) is None:
            raise ConfigError(f"{system}: {missing(ModuleNotFoundError(name=package))}")
    defaults = {keyword.name: keyword.default for keyword in found.keywords}
    for entry in found.requires.programs:
        program = given.get(entry.keyword) or defaults[entry.keyword]
        if entry.package and shutil.which(program) is None:
            raise ApplyError(f"{system}: {program} is not installed: apt-get install {entry.package}, or --set {entry.keyword}=<its path>")


def _note_verdict(verdicts: list[Verdict], verdict: Verdict) -> None:
    """Keep the verdict of a finished case, and print a line on standard error."""
    verdicts.append(verdict)
    click.echo(f"{verdict.seconds:6.1f} s  {verdict.result:4}  {verdict.case}", err=True)


def _summarize_verdicts(verdicts: list[Verdict]) -> str:
    count = {result: sum(verdict.result == result for verdict in verdicts) for result in ("pass", "fail", "skip", "n/a")}
    words = f"{count['pass']} passed, {count['fail']} failed, {count['skip']} skipped, {count['n/a']} not applicable"
    if count["fail"]:
        return f"CONTRACT BROKEN: {words}"
    return f"contract kept: {words}" if count["pass"] else f"NOTHING TRIED: {words}"


def _print_table(verdicts: list[Verdict]) -> None:
    table = Table(show_edge=False)
    for name in ("case", "verdict", "seconds", "what"):
        table.add_column(name, justify="right" if name == "seconds" else "left", no_wrap=name == "case", overflow="fold")
    colours = {"pass": "green", "fail": "bold red", "skip": "yellow", "n/a": "dim"}
    for verdict in verdicts:
        if verdict.result == "pass":
            what = verdict.text
        elif verdict.result == "fail":
            what = f"expected: {verdict.expected}\nseen: {verdict.seen}"
        else:
            what = verdict.why
        table.add_row(verdict.case, f"[{colours[verdict.result]}]{verdict.result}[/]", f"{verdict.seconds:.1f}", escape(what))
    Console(file=sys.stdout, width=None if sys.stdout.isatty() else 140).print(table)
