"""osvc-ha timeline: the last failover of a service."""

from __future__ import annotations

from datetime import datetime

import click

from osvc_ha.admin.drill.timeline import gather_events, select_last_failover
from osvc_ha.plugins.target import Target
from osvc_ha.plugins.terminal import shape
from osvc_ha.plugins.terminal.targets import of_service


@click.command()
@of_service()
def command(target: Target, form: str) -> None:
    """Tell the last failover of SERVICE, one event a line: who died, who noticed, who asked, who was promoted or started.

    \b
    osvc-ha timeline prod/svc/redis

    It reads the logs of the servers and followers on the service's nodes, and changes nothing.
    """
    every, notes = gather_events(target)
    events = select_last_failover(every)
    lines = [
        f"{datetime.fromtimestamp(event.at).isoformat(' ', 'milliseconds')}  {event.node}  {event.stage:11}  {event.text}"
        for event in events
    ]
    lines = [*(lines or [f"the logs show no failover of {target.path}"]), *(f"! {note}" for note in notes)]
    shape.show(form, {"events": [event._asdict() for event in events], "notes": notes}, lines)
