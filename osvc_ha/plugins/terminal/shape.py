"""What all commands spell alike: --dry-run, --yes, --within, --via and --format; progress; and completion.

DRBD waits for handlers that import this module, so it imports little.
"""

from __future__ import annotations

import functools
import io
import json
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import redirect_stdout, suppress
from typing import Any, NoReturn

import click

from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import SYSTEMS

UNCONFIRMED = "nothing was changed; add --yes to do this"
COUNT_SECONDS = 15.0

dry_run = click.option("--dry-run", is_flag=True, help="Only show the change.")
via = click.option("--via", default="", metavar="COMMAND", help="The command that runs osvc-ha on {node}, as root. Default: ssh.")
# Marks a command that another node has passed on. The value is the size of the file on its standard input.
forwarded = click.option("--forwarded", type=int, hidden=True)


def within[F: Callable[..., Any]](default: int, text: str, kind: click.IntRange) -> Callable[[F], F]:
    """Add --within, the time limit. The function gets it as ``seconds``."""
    return click.option("--within", "seconds", type=kind, default=default, show_default=True, metavar="SECONDS", help=text)


def confirmed(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add --yes and --dry-run. The function gets ``yes``, and without it only shows the change."""

    @click.option("--yes", is_flag=True, help="Make the change. Without it, the change is only shown.")
    @dry_run
    @functools.wraps(function)
    def command(*arguments: Any, yes: bool, dry_run: bool, **named: Any) -> Any:
        return function(*arguments, yes=yes and not dry_run, **named)

    return command


def output[F: Callable[..., Any]](function: F) -> F:
    """Add --format json: a stable format, documented in docs/cli.md."""
    return click.option("--format", "form", type=click.Choice(["text", "json"]), default="text", help="The output format.")(function)


def show(form: str, document: Mapping[str, Any], lines: Sequence[str]) -> None:
    """Print a result in the requested format."""
    if form == "json":
        click.echo(json.dumps(document, indent=2, sort_keys=True))
    else:
        for line in lines:
            click.echo(line)


def output_as_lines(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add --format to a command whose result is its sentences and its exit code."""

    @output
    @functools.wraps(function)
    def command(*arguments: Any, form: str, **named: Any) -> Any:
        if form == "text":
            return function(*arguments, **named)
        with redirect_stdout(io.StringIO()) as printed:
            try:
                code = function(*arguments, **named) or 0
            except click.exceptions.Exit as end:
                code = end.exit_code
        show(form, {"messages": printed.getvalue().splitlines(), "exit_code": code}, ())
        return click.get_current_context().exit(code)

    return command


def progress() -> Callable[[str], None]:
    """Return a function that prints a line on standard error, with the seconds since now.

    A line that ends with a carriage return is a count on its way. On a terminal the next line replaces it; a log gets it only now and then.
    """
    began = time.monotonic()
    printed_at = began
    is_terminal = sys.stderr is not None and sys.stderr.isatty()
    count = ""

    def say(line: str) -> None:
        nonlocal printed_at, count
        now = time.monotonic()
        is_count = line.endswith("\r")
        text = f"{now - began:5.1f} s  {line}".removesuffix("\r")
        if is_terminal:
            click.echo(text.ljust(len(count)) + ("\r" if is_count else "\n"), err=True, nl=False)
            count = text if is_count else ""
        elif not is_count or now - printed_at >= COUNT_SECONDS:
            printed_at = now
            click.echo(text, err=True)

    return say


def complete_system(ctx: click.Context, parameter: click.Parameter, typed: str) -> list[str]:
    """Offer the systems."""
    return [name for name in SYSTEMS if name.startswith(typed)]


def complete_service(ctx: click.Context, parameter: click.Parameter, typed: str) -> list[str]:
    """Offer the services of the cluster; none when it cannot be read."""
    from osvc_ha.agents.sources.cluster import Source
    from osvc_ha.host import Host

    with suppress(HaError, OSError):
        return sorted(path for path in Source(ctx.params.get("snapshot"), "", Host()).read().objects if path.startswith(typed))
    return []


service = click.argument("service", shell_complete=complete_service)
project_or_service = click.argument("service", metavar="PROJECT|SERVICE", shell_complete=complete_service)


# The option --watch of `status` and `drbd status`, which refreshes a page.

EVERY = 2.0
watch = click.option("--watch", is_flag=True, help=f"Refresh every {EVERY:g} s until stopped. In a pipe, print only changes.")


def watch_page(look: Callable[[], dict[str, Any]], as_text: Callable[[dict[str, Any]], str], form: str) -> NoReturn:
    """Show the page until stopped: in place on a terminal, otherwise after each change. Errors are shown, and the next refresh tries again.

    form: text, or json for one document per line.
    """
    before = ""
    while True:
        try:
            document = look()
            text = json.dumps(document, sort_keys=True) if form == "json" else as_text(document)
        except HaError as error:
            text = json.dumps({"error": str(error)}) if form == "json" else f"osvc-ha: {error}"
        if text != before:
            if form == "text" and sys.stdout.isatty():
                click.clear()
            click.echo(text)
            before = text
        time.sleep(EVERY)
