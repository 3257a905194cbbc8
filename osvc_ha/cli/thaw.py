"""osvc-ha thaw and osvc-ha hold: what the hook `rejoin` and the agent's unit run."""

from __future__ import annotations

import click

from osvc_ha.agents import holds
from osvc_ha.agents.jobs.process import ensure_node_process
from osvc_ha.agents.sockets import find_var_directory
from osvc_ha.cluster.freezes import NODE
from osvc_ha.host import Host
from osvc_ha.node.guard.last_resort import stand_in_for_guard
from osvc_ha.planner.errors import NotConverged

POLL_SECONDS = 0.2


@click.command()
@click.option("--within", type=click.FloatRange(0), default=60.0, show_default=True, help="Seconds to wait for a majority.")
@click.option("--hook", is_flag=True, hidden=True, help="For the hook: do not wait.")
@click.option("--outvoted", is_flag=True, hidden=True, help="For the hook: the agent has lost its majority.")
def command(within: float, hook: bool, outvoted: bool) -> None:
    """Start the node process if it is missing, and wait until it has undone osvc_ha's own freeze of this node.

    \b
    osvc-ha thaw

    That needs no command: it happens as soon as a majority of the nodes sees each other. A freeze by a person or a drain stays.
    docs/boot.md has the rules. Exit code 6: the node stays frozen.
    """
    host = Host()
    find_var_directory()
    if outvoted:
        stand_in_for_guard(host)
    else:
        ensure_node_process(host)
    if not hook and not host.wait(lambda: not holds.is_held(NODE), within, POLL_SECONDS):
        raise NotConverged(f"this node is still frozen after {within:g} s; `osvc-ha status` says why")


@click.command()
def hold() -> None:
    """Freeze this node until a majority of the nodes sees each other, and start the node process, which undoes that.

    \b
    osvc-ha hold

    The agent's unit runs this before each start of the daemon. docs/boot.md says why.
    """
    host = Host()
    try:
        holds.hold_for_rejoin(host)
    finally:
        ensure_node_process(host)
