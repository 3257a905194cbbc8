"""What the hook does when agent 3 has lost its majority. The node process may be dead too."""

from __future__ import annotations

from contextlib import suppress

from osvc_ha.agents import holds
from osvc_ha.agents.jobs.process import ensure_node_process
from osvc_ha.agents.sources.engine_events import EngineEvents
from osvc_ha.cluster.freezes import NODE
from osvc_ha.host import Host
from osvc_ha.machine.reboots import reboot_now
from osvc_ha.node.guard.pauses import Pauses
from osvc_ha.node.guard.record import load_record
from osvc_ha.planner.errors import HaError


def stand_in_for_guard(host: Host) -> None:
    """Hold the node and pause its applications, which the guard undoes. Reboot if the node runs a failover service and has no guard."""
    record = load_record(host)
    if record and record.is_excused:
        return
    duties = {path: duty for path, duty in record.duties.items() if duty.runs_here and duty.rivals} if record else {}
    pauses = Pauses(EngineEvents(host, lambda: None), host)
    with suppress(HaError):
        holds.make_hold(NODE, host.now())
    for path, duty in duties.items():
        if duty.may_pause and not pauses.is_paused(path, duty):
            pauses.pause(path, duty)
    try:
        ensure_node_process(host)
    except HaError as error:
        if duties:
            reboot_now(f"it has no majority and runs {', '.join(duties)}, and {error}", host)
        raise
