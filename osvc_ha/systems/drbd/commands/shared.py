"""What the commands of `osvc-ha drbd` share: which resource on this node, and progress for a person."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import click

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.terminal import shape
from osvc_ha.systems.drbd.config import RESOURCE, Config, node_name
from osvc_ha.systems.drbd.state import Desired

# Without a terminal, a line at most this often.
LINE_SECONDS = 5.0
Tell = Callable[[str, float], None]


def confirmed[F: Callable[..., Any]](function: F) -> F:
    """Add --yes and --dry-run."""
    function = shape.dry_run(function)
    return click.option("--yes", is_flag=True, help="Do it without asking. Without a terminal and without this, it is only shown.")(
        function
    )


def config_of(res: str, **more: Any) -> Config:
    """Return the Config for a resource by its name alone: no service is asked about. ConfigError for what is no name."""
    if not RESOURCE.match(res):
        raise ConfigError(f"{res}: not a resource name; use letters, digits, dot, dash and underscore, 64 at most")
    return Config(path="", res=res, **more)


def local_name() -> str:
    """Return this node's name as OpenSVC spells it."""
    return node_name(os.uname().nodename)


def alone(config: Config, local: str) -> Desired:
    """Return no cluster: for what is judged by DRBD's own words."""
    return Desired(Verb.FOLLOW, config, local, (), (), False, ())


def go_on(question: str, yes: bool, dry_run: bool) -> bool:
    """May it be done? Asks on a terminal; says what to add without one."""
    if dry_run:
        click.echo("nothing was changed (--dry-run)")
        return False
    if yes:
        return True
    if not sys.stdin.isatty() or click.get_current_context().params.get("form") == "json":
        click.echo("nothing was changed; add --yes")
        return False
    return click.confirm(question)


@contextmanager
def progress() -> Iterator[Tell]:
    """Give it a sentence and percent (negative: none): a bar on a terminal, lines now and then without one, on standard error."""
    if sys.stderr.isatty():
        from rich.console import Console
        from rich.progress import BarColumn, Progress, TextColumn

        with Progress(TextColumn("{task.description}", markup=False), BarColumn(), console=Console(stderr=True), transient=True) as bar:
            task = bar.add_task("", total=100.0)
            yield lambda words, done: bar.update(task, description=words, completed=max(done, 0.0))
        return
    last: tuple[str, float] = ("", 0.0)

    def line(words: str, done: float) -> None:
        nonlocal last
        now = time.monotonic()
        if words != last[0] and now - last[1] >= LINE_SECONDS:
            click.echo(words, err=True)
            last = (words, now)

    yield line


def local_host() -> tuple[Host, str]:
    """Return this machine, and its name."""
    return Host(), local_name()
