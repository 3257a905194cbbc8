"""osvc-ha catch-up: the work that a node does for a project by itself. The node process and a start call this."""

from __future__ import annotations

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.host import Host
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import changing

STEP_SECONDS = 600.0


@click.command(hidden=True)
@click.argument("project")
@click.option("--here", is_flag=True, help="Only prepare this node.")
def command(project: str, here: bool) -> None:
    """Bring this node, and then the services, to the revision of PROJECT that counts."""
    orders = Orders(STEP_SECONDS, shape.progress(), Host())
    if here:
        changing.catch_up_here(project, orders)
    else:
        changing.catch_up(project, orders)
