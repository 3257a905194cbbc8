"""On agent 2.1, the hook for a lost majority lacked one event. A node then kept its services after all other nodes had shut down."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from osvc_ha.admin.install import find_node
from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.admin.install.state import REJOIN
from osvc_ha.cluster.freezes import PEER_LOST
from osvc_ha.host import Host

NEEDS = Needs.AGENT


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change if the cluster has that hook, without the event."""
    om = find_node(host).om
    if om is None or om.version != "2.1":
        return
    events = om.cluster_config().get(REJOIN, {}).get("events")
    if events and PEER_LOST not in events.split():
        add_event = partial(om.set_cluster, {f"{REJOIN}.events": f"{PEER_LOST} {events}"})
        yield Change(f"[{REJOIN}]", f"it gets the event {PEER_LOST}, so that a node that is left alone stops its services", add_event)
