"""osvc-ha receive: what the active node of a folder runs on a standby, through ssh."""

from __future__ import annotations

import sys

import click

from osvc_ha.host import Host
from osvc_ha.plugins.copies import load_copies


@click.command(hidden=True)
def command() -> None:
    """Take the copies or snapshots of a folder. Only osvc_ha on another node calls this."""
    load_copies().receive(sys.stdin, click.echo, Host())
