"""osvc-ha drill: one fault in a service that runs, measured."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Optional

import click

from osvc_ha.cli import options
from osvc_ha.cli.targets import of_service
from osvc_ha.drill.live import course
from osvc_ha.drill.live.fault import FAULTS, hold
from osvc_ha.drill.live.target import Target
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import endpoint, joined


@click.command()
@click.option("--fault", type=click.Choice(list(FAULTS)), default="move", show_default=True, help="What happens to the leader.")
@click.option("--door", default="", metavar="HOST:PORT", help="Where the clients connect. Default: the listener on a replica's node.")
@click.option("--rate", type=click.IntRange(1, 5000), default=100, show_default=True, help="Operations a second of each client.")
@click.option("--seconds", type=click.IntRange(20, 3600), default=180, show_default=True, help="How long to wait for each recovery.")
@click.option("--html", type=click.Path(dir_okay=False, path_type=Path), help="Write a page with a chart to this new file.")
@click.option("--yes", is_flag=True, help="Do not ask.")
@click.option("--hold", "holds", is_flag=True, hidden=True)
@of_service
def command(
    target: Target, fault: str, door: str, rate: int, seconds: int, html: Optional[Path], yes: bool, holds: bool, form: str
) -> None:
    """Make one real fault in SERVICE, under a writer and a reader, and say what they saw.

    \b
    osvc-ha drill prod/svc/redis
    osvc-ha drill prod/svc/pg --fault kill --html drill.html

    The service's own clients see the fault, too. Exit code 1: a write was lost, or the service did not become whole again.
    """
    try:
        given = endpoint(door) if door else None
    except ConfigError as error:
        raise ConfigError(f"--door {door} {error}") from error
    if holds and given:
        hold(target, fault, given, seconds)
        return
    if html and html.exists():
        raise ConfigError(f"--html {html}: exists, and is not overwritten; name a new file")
    leader = course.refuse_degraded(target)
    entry = given or target.door(next(node for node in target.read().object(target.path).scope if node != leader))
    if not yes:
        click.confirm(f"{FAULTS[fault].format(node=leader)}. All clients of {target.path} see that. Go on?", abort=True, err=True)
    began = time.monotonic()

    def say(line: str) -> None:
        click.echo(f"{time.monotonic() - began:5.1f} s  {line}", err=True)

    say(f"a writer and a reader begin at {joined(*entry)}")
    verdict = course.run(target, fault, entry, rate, seconds, say)
    options.show(form, verdict.document(), [f"{name:22}{value}" for name, value in verdict.rows()])
    if html:
        target.host.replace(html, verdict.page(), 0o644)
    click.get_current_context().exit(0 if verdict.passed else 1)
