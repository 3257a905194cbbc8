"""osvc-ha drill: one fault in a service that runs, measured."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from osvc_ha.admin.drill import course, loads
from osvc_ha.admin.drill.faults import FAULTS, Order, refuse_harmful
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import endpoint
from osvc_ha.plugins.target import Target
from osvc_ha.plugins.terminal import shape
from osvc_ha.plugins.terminal.targets import PATIENCE, of_service


@click.command()
@click.option("--fault", type=click.Choice(list(FAULTS)), default="move", show_default=True, help="What happens.")
@click.option("--on", default="", metavar="NODE", help="Where. Default: on the leader's node.")
@click.option("--from", "peers", multiple=True, metavar="NODE", help="The other side of `partition` and `slow`. Default: all others.")
@click.option("--listener", default="", metavar="HOST:PORT", help="Where the clients connect. Default: the listener on another node.")
@click.option("--mount", type=click.Path(path_type=Path), help="Write to a file on the volume that the service mounts there.")
@click.option("--url", default="", help="Read this page, and write nothing.")
@click.option("--rate", type=click.IntRange(1, 5000), default=100, show_default=True, help="Operations a second of each client.")
@PATIENCE
@click.option("--html", type=click.Path(dir_okay=False, path_type=Path), help="Write a page with a chart to this new file.")
@click.option("--yes", is_flag=True, help="Make the fault without asking.")
@shape.dry_run
@of_service(stays=lambda own: own["url"] or own["mount"])
def command(target: Target, fault: str, on: str, peers: tuple[str, ...], seconds: int, **more: Any) -> None:
    """Make one real fault in SERVICE, under a writer and a reader, and say what they saw.

    \b
    osvc-ha drill prod/svc/redis
    osvc-ha drill prod/svc/pg --fault kill --html drill.html

    The service's own clients see the fault, too. Exit code 1: a write was lost, or the service did not become whole again.
    """
    cluster = target.read()
    leader = target.leader()
    victim = on or leader
    order = Order(fault, victim, peers or tuple(node for node in cluster.nodes if node != victim), seconds)
    load = _named_load(target, victim, more.pop("listener"), more.pop("mount"), more.pop("url"))
    refuse_harmful(target, order)
    if load is None and target.system is None:
        raise ConfigError(f"{target.path}: has no database of osvc_ha; name a page with --url, or a volume with --mount")
    entrance = victim if fault == "haproxy" else next(node for node in cluster.object(target.path).scope if node != victim)
    _drill(target, order, load or loads.make_database_load(target, target.listener(entrance)), **more)


def _named_load(target: Target, victim: str, listener: str, mount: Path | None, url: str) -> loads.Load | None:
    if sum(map(bool, (listener, mount, url))) > 1:
        raise ConfigError("--listener, --mount and --url exclude each other; name one")
    if mount or url:
        return loads.make_volume_load(target, mount.absolute(), victim) if mount else loads.make_page_load(url)
    try:
        given = endpoint(listener) if listener and target.system else None
    except ConfigError as error:
        raise ConfigError(f"--listener {listener} {error}") from error
    return given and loads.make_database_load(target, given)


def _drill(target: Target, order: Order, load: loads.Load, rate: int, html: Path | None, yes: bool, dry_run: bool, form: str) -> None:
    if html and html.exists():
        raise ConfigError(f"--html {html}: exists, and is not overwritten; name a new file")
    whose = "every service there" if FAULTS[order.kind].of_node else target.path
    if dry_run:
        shape.show(form, {"fault": str(order), "done": False}, [f"{order}. All clients of {whose} see that.", shape.UNCONFIRMED])
        return
    if not yes:
        click.confirm(f"{order}. All clients of {whose} see that. Go on?", abort=True, err=True)
    say = shape.progress()
    say(f"the clients begin at {load.where}")
    verdict = course.run(target, order, load, rate, say)
    shape.show(form, verdict.document(), [f"{name:22}{value}" for name, value in verdict.rows()])
    if html:
        target.host.replace(html, verdict.page(), 0o644)
    click.get_current_context().exit(0 if verdict.passed else 1)
