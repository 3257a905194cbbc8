"""osvc-ha drbd: the commands that DRBD's handlers run (hooks/drbd-*), here and on other nodes."""

from __future__ import annotations

import importlib
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import shape
from osvc_ha.systems.drbd.config import node_name

from .reaching import reaching

# Imported only when they are called, because DRBD waits for its handlers.
FOR_PEOPLE = {
    "status": ("status", "command"),
    "check": ("check", "command"),
    "resolve": ("resolve", "command"),
    "verify": ("verify", "verify"),
    "invalidate": ("verify", "invalidate"),
}


class Group(click.Group):
    """A group with some commands in modules of their own."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return those for people first."""
        return [*FOR_PEOPLE, *super().list_commands(ctx)]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import the module that holds it."""
        if cmd_name not in FOR_PEOPLE:
            return super().get_command(ctx, cmd_name)
        module, name = FOR_PEOPLE[cmd_name]
        found: click.Command = getattr(importlib.import_module(f"{__name__}.{module}"), name)
        return found


@click.group(cls=Group)
def command() -> None:
    """Show, check and repair DRBD resources."""


def seen_by[F: Callable[..., Any]](function: F) -> F:
    """Add --snapshot, --notes: other places for the state of the cluster and the records of fenced nodes."""
    noted = "Where fenced nodes are recorded."
    function = click.option("--notes", type=click.Path(path_type=Path), default="/var/lib/osvc_ha/drbd", help=noted)(function)
    file = "Read the cluster from this file, which something replaces all the time, instead of from the agent."
    return click.option("--snapshot", type=click.Path(path_type=Path), help=file)(function)


@command.command("fence-peer", hidden=True)
@click.argument("resource", required=False, default="")
@click.option("--peer", default="", help="The peer, by its name in the cluster. Default: what DRBD says (DRBD_PEER).")
@click.option("--within", "--seconds", "seconds", default=30.0, show_default=True, help="The time limit in seconds.")
@click.option("--directory", type=click.Path(path_type=Path), default="/run/osvc_ha/drbd", help="Where the evidence is logged.")
@seen_by
@reaching
def fence_peer(
    resource: str, peer: str, seconds: float, directory: Path, snapshot: Path | None, notes: Path, remote: str, program: str
) -> int:
    """DRBD 8.4's fence-peer handler: may RESOURCE continue without its peer?

    Exit code 7: a majority of the cluster's nodes reports the peer dead, and has recorded it as fenced. 4: the peer has outdated its copy.
    1: neither, so DRBD allows no writes. Never 3, 5 or 6, which 8.4 would take for a success or act upon.
    """
    from osvc_ha.machine.deadline import TimedHost
    from osvc_ha.machine.processes import age_of
    from osvc_ha.planner.errors import HaError
    from osvc_ha.systems.drbd.client import fence_peer as handler

    name = resource or os.environ.get("DRBD_RESOURCE", "")
    # DRBD 9 has many peers, and calls the handler for each.
    other = node_name(peer or os.environ.get("DRBD_PEER", "") or os.environ.get("DRBD_PEERS", ""))
    try:
        if not name or not other:
            raise ConfigError(
                "no resource and peer given, and DRBD_RESOURCE and DRBD_PEER are not set, as DRBD does when it calls a handler"
            )
        host = TimedHost(seconds + handler.GRACE)
        # On a busy node Python takes seconds to start, and DRBD has waited for them too.
        spent = age_of(os.getpid(), host)
        case = handler.Case(name, other, seconds, spent, snapshot, remote, program, directory=directory, notes=notes)
        found = handler.decide(case, host)
    except HaError as error:
        click.echo(f"osvc-ha: {error}", err=True)
        return 1
    click.echo(found.why)
    return found.code


@command.command("witness", hidden=True)
@click.argument("resource")
@click.option("--peer", required=True, help="The peer in question.")
@click.option("--by", required=True, help="The node that asks.")
@click.option("--lineage", default="", help="The generations of its data.")
@click.option("--seconds", default=3.0, help="Wait so long for the peer to be dead.")
@click.option("--note", is_flag=True, help="Record the peer as fenced, if it is dead and the node that asks is not fenced itself.")
@seen_by
def testify(resource: str, peer: str, by: str, lineage: str, seconds: float, note: bool, snapshot: Path | None, notes: Path) -> None:
    """Answer the fence-peer handler of another node, as JSON: which nodes this one hears, and which are fenced from RESOURCE."""
    from osvc_ha.host import Host
    from osvc_ha.systems.drbd.client import witness
    from osvc_ha.systems.drbd.client.marks import Fenced
    from osvc_ha.systems.drbd.state.metadata import Lineage

    host = Host()
    eyes = witness.Eyes(snapshot, host)
    kept = Fenced(resource, host, notes)
    click.echo(witness.written(witness.testify(eyes, kept, peer, by, Lineage.of(lineage), note, seconds, host)))


@command.command("unfence")
@click.argument("resource")
@click.argument("nodes", nargs=-1, required=True)
@click.option("--here", is_flag=True, help="Only on this node.")
@click.option(
    "--resynced", is_flag=True, help="All copies are known to be identical, as drbd-after-resync-target knows it. DRBD is not asked."
)
@seen_by
@reaching
@shape.output_as_lines
def unfence(
    resource: str,
    nodes: tuple[str, ...],
    here: bool,
    resynced: bool,
    snapshot: Path | None,
    notes: Path,
    remote: str,
    program: str,
) -> None:
    """Remove the records on every node of the cluster that NODES are fenced from RESOURCE.

    Only while all copies are UpToDate and connected, as this node's DRBD sees it. Before that, the record may be all that prevents a
    promotion of old data. If the node that continued is lost for good with its data, add --resynced.
    """
    from osvc_ha.planner.errors import UnsafePlan
    from osvc_ha.systems.drbd.client import witness as records
    from osvc_ha.systems.drbd.commands import shared

    host, local = shared.local_host()
    nodes = tuple(map(node_name, nodes))
    wrong = "" if resynced else records.refusal(shared.config_of(resource), local, host)
    if wrong:
        raise UnsafePlan(wrong)
    for sentence in records.unfence(resource, nodes, notes, None if here else records.Reach(snapshot, remote, program), host):
        click.echo(sentence)
