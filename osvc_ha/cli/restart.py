"""osvc-ha restart: a rolling restart."""

from __future__ import annotations

import click

from osvc_ha.cli import options
from osvc_ha.cli.targets import PATIENCE, of_service
from osvc_ha.operations.rolling import restart, turns
from osvc_ha.operations.target import Target


@click.command()
@PATIENCE
@options.confirmed
@of_service
def command(target: Target, seconds: int, yes: bool, form: str) -> None:
    """Restart the instances of SERVICE one at a time, the leader last. They then run the programs that are installed now.

    \b
    osvc-ha restart prod/svc/redis --yes

    It ends at the first instance that does not come back.
    """
    nodes = turns(target)
    for node in nodes if yes else ():
        click.echo(f"restarting the instance on {node}", err=True)
        restart(target, node, seconds)
    options.show(form, {"nodes": nodes, "done": yes}, ["done"] if yes else [f"would restart {', then '.join(nodes)}", options.UNCONFIRMED])
