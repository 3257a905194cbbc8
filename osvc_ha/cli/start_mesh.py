"""osvc-ha start-mesh: for the boot, and before each start of the agent."""

from __future__ import annotations

import click

from osvc_ha.admin.setup.mesh_steps import start_mesh
from osvc_ha.host import Host


@click.command(hidden=True)
@click.option("--only-rules", is_flag=True, help="Leave the tunnel to its unit.")
def command(only_rules: bool) -> None:
    """Put this node's stored mesh into force."""
    start_mesh(Host(), only_rules)
