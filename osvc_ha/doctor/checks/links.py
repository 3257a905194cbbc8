"""The network between the nodes."""

from __future__ import annotations

from math import ceil

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.doctor.facts import Change, Facts, Finding, advise, ok, unknown, warn
from osvc_ha.planner.round_trips import NEAR

FARTHEST_MS = 250
# A heartbeat may need a new connection, and TCP repeats a lost request after a second.
BEAT_TRIPS, REPEAT_SECONDS = 4, 1.0


def links(facts: Facts) -> Finding:
    """Nodes may be 250 ms apart. The agent's timers must leave room for that, and for one lost packet."""
    agent, found = facts.agent, facts.links
    if agent is None or found is None:
        return unknown(facts.silence or "not measured")
    if not found.measured:
        return ok("no living node on another machine")
    said = "; ".join(map(str, found.measured))
    if any(one.round_trip is None for one in found.measured):
        return warn(f"{said}: the agent's port is not reached there", "osvc-ha status  # names a broken link; check the VPN and firewalls")
    for node, mtu in sorted(found.too_large.items()):
        fix = "ip link set dev <VPN device> mtu 1280  # on every node, and in the VPN's configuration"
        return warn(f"packets of {mtu} bytes do not reach {node}, although the route's MTU allows them, so replication hangs", fix)
    longest = max(one.round_trip or 0.0 for one in found.measured)
    for name, beat in sorted(agent.heartbeats.items()) if longest > 1000 * NEAR else ():
        least = ceil(2 * beat.interval + REPEAT_SECONDS + BEAT_TRIPS * longest / 1000)
        if beat.timeout < least:
            change = Change(spelled(agent.kind, "cluster_set", f"{name}.timeout={least}s"), shared=True)
            return advise(f"{said}: with {name}.timeout={beat.timeout:g}s a few lost packets make a peer look dead", change)
    if longest > FARTHEST_MS:
        return warn(f"{said}: more than {FARTHEST_MS} ms", "tailscale ping <node>  # or the like: does the VPN use a relay?")
    return ok(said)
