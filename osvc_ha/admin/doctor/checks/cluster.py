"""How the agents behave when nodes lose each other."""

from __future__ import annotations

from math import ceil

from osvc_ha.admin.doctor.facts import AgentFacts, Facts
from osvc_ha.admin.install.settings import choose_split_action, find_stop_delay, spell_quorum
from osvc_ha.cluster.agent_words import list_words, spelled
from osvc_ha.cluster.timers import Heartbeat
from osvc_ha.planner.round_trips import NEAR
from osvc_ha.plugins.findings import Finding, advise, change_by_om, fail, ok, unknown, warn

# Beats that may be lost before a peer counts as dead. Both agents' defaults allow three (15 s / 5 s).
LEAST_BEATS = 3
# In both agents the newest time stamp wins. Their own loops take about a second.
SLIGHT = 1.0
GREAT = 5.0
# Seconds. These timers leave room for nodes that are 500 ms apart, by the rule of `links`.
# Agent 2.1 keeps its default time-out. When a peer returns, its daemon evaluates every object and asks the container engine, with a lock
# that the heartbeats need (daemon/monitor.py, merge_rx). That takes 0.4 s on an idle node, and 12 s on one without spare CPU.
QUICK = {"2.1": Heartbeat(timeout=15.0, interval=1.0), "3": Heartbeat(timeout=5.0, interval=1.0)}
# By agent: the time-out, and a ready period of up to 4 s.
SLOW_TAKEOVER = {kind: beat.timeout + 4 for kind, beat in QUICK.items()}
# For a change of the cluster's config to reach all nodes.
SPREAD_SECONDS = 5
SPLIT_HARMS = {"crash": "a stall of seconds can leave a dead kernel", "reboot": "a stall of seconds reboots the machine"}


def check_agent_version(facts: Facts) -> Finding:
    """Check that all nodes run one version of one agent. The drivers are tested with 2.1 and 3.0 (docs/guarantees.md)."""
    if facts.agent is None:
        return fail(facts.silence, "om daemon start  # on a node with an agent")
    reported = {name: node.version for name, node in facts.agent.nodes.items() if node.version}
    if len(set(reported.values())) > 1:
        versions = ", ".join(f"{name} {said}" for name, said in sorted(reported.items()))
        return warn(versions, "upgrade the agents to one version, node by node")
    silent = sorted(set(facts.agent.nodes) - set(reported))
    if silent:
        said = f"agent {facts.agent.kind}; its version is unknown on {', '.join(silent)}"
        return warn(said, "install a released agent: this build has no version")
    return ok(f"agent {facts.agent.kind}, version {next(iter(reported.values()))}, on {', '.join(sorted(reported))}")


def check_quorum(facts: Facts) -> Finding:
    """Check that quorum is on, and that a split leaves a majority.

    Quorum is off by default on both agents, and then both sides of a split start the service (2.1: measured; om3: node_keywords.go).
    """
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if len(agent.members) < 2:
        return ok("one node")
    if not agent.quorum:
        return fail("cluster.quorum is off: after a network split both sides run every service", spell_quorum(agent.kind))
    if agent.arbitrators:
        return _check_arbitrators(agent)
    if len(agent.members) % 2 == 0:
        return warn(
            f"{len(agent.members)} nodes and no arbitrator: after a split into halves neither has a majority, and failover services stop",
            _spell_new_arbitrator(agent),
        )
    return ok(f"on, {len(agent.members)} nodes, no arbitrator")


def _check_arbitrators(agent: AgentFacts) -> Finding:
    """Check the arbitrators by the published status: an arbitrator that is only configured has no vote.

    2.1 ignores an arbitrator without a secret (core/node/node.py, arbitrators). One that is down still counts as a vote that is needed.
    """
    reported = {name: node.votes for name, node in sorted(agent.nodes.items()) if node.votes is not None}
    for arbitrator in sorted(agent.arbitrators):
        ignoring = [name for name, votes in reported.items() if arbitrator not in votes]
        if ignoring:
            needs = "name and secret" if agent.kind == "2.1" else "uri"
            said = f"arbitrator#{arbitrator} has no vote: {', '.join(ignoring)} ignores it; it needs {needs}"
            return fail(said, _spell_new_arbitrator(agent, arbitrator))
        down = [name for name, votes in reported.items() if votes[arbitrator] != "up"]
        if down:
            said = f"arbitrator#{arbitrator} is down for {', '.join(down)}: its vote is missing, but still counted"
            if agent.kind == "2.1":
                fix = f"om node ping --node <name of arbitrator#{arbitrator}>"
            else:
                fix = f"om cluster config get --kw arbitrator#{arbitrator}.uri"
            return fail(said, f"{fix}  # on {down[0]}; then start it, or fix the connection to it")
    if not reported:
        return ok(f"on, {len(agent.members)} nodes, {len(agent.arbitrators)} arbitrators, whose state the agents do not report")
    return ok(f"on, {len(agent.members)} nodes, {len(agent.arbitrators)} arbitrators, up")


def _spell_new_arbitrator(agent: AgentFacts, name: str = "1") -> str:
    """Return the fix that adds an arbitrator: on 2.1 a machine with an agent and its secret, on 3 any address that accepts connections."""
    if agent.kind != "2.1":
        return spelled(agent.kind, "cluster_set", f"arbitrator#{name}.uri=<host:port of a third place>")
    words = (f"arbitrator#{name}.name=<a third place with an agent>", f"arbitrator#{name}.secret=<its own cluster.secret>")
    return spelled(agent.kind, "cluster_set", *words)


def check_ready_period(facts: Facts) -> Finding:
    """Check the ready period. The side with quorum may start services only after the other side has given them up.

    The sides notice the split up to one heartbeat interval apart, because each counts from the last beat it received.
    """
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if not agent.quorum or len(agent.members) < 2:
        return ok("not needed: without quorum no node gives up its services")
    reported = {name: node.ready for name, node in agent.nodes.items() if node.ready is not None}
    if not reported:
        return unknown("node.ready_period is unknown")
    interval = max((beat.interval for beat in agent.heartbeats.values()), default=Heartbeat().interval)
    least = find_stop_delay(agent.kind, agent.arbitrators) + interval
    name, ready = min(reported.items(), key=lambda pair: pair[1])
    if ready >= least:
        return ok(f"{ready:g} s, {least:.3g} s needed")
    said = f"{ready:g} s on {name}, but a node without a majority needs {least:.3g} s to give up its services, so they could run twice"
    change = change_by_om(list_words(agent.kind, "node_set", f"node.ready_period={ceil(least)}s"))
    own = [change] if reported.get(agent.local, least) < least else []
    return fail(said, f"{change.command}  # on {name}", *own)


def check_split_action(facts: Facts) -> Finding:
    """Check what an agent does without quorum: nothing where the guard acts in its place, and else a reboot."""
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    reported = {name: node.split for name, node in sorted(agent.nodes.items()) if node.split}
    if not reported:
        return unknown("not told")
    wanted = choose_split_action(agent.kind, agent.arbitrators)
    unguarded = [name for name, split in reported.items() if split == "disabled" and (split != wanted or not agent.nodes[name].label)]
    if agent.quorum and unguarded:
        names = ", ".join(unguarded)
        return fail(f"disabled on {names}, where nothing else ends the services without quorum", f"osvc-ha install  # on {names}")
    for split, harm in SPLIT_HARMS.items():
        names = ", ".join(name for name in reported if reported[name] == split != wanted)
        if agent.quorum and names:
            return warn(f"{split} on {names}: {harm}", f"osvc-ha install  # of this version, on {names}")
    return ok(", ".join(sorted(set(reported.values()))))


def check_guard(facts: Facts) -> Finding:
    """Check that the guard runs, also after a boot, and that this machine comes back from its last resort."""
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.unguarded:
        return fail("; ".join(facts.unguarded), "osvc-ha install")
    return ok("runs, with a watchdog" if facts.has_watchdog else "runs; this kernel has no watchdog, so a hung machine stays hung")


def check_stonith(facts: Facts) -> Finding:
    """Check fencing. Both agents start even if the fencing command fails (2.1: measured; om3: orchestration_started.go)."""
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if not agent.stonith and not agent.fenced:
        return ok("not configured; it would not protect, because both agents continue when it fails")
    who = ", ".join((*agent.fenced, *(f"[stonith#{name}]" for name in agent.stonith)))
    if not agent.quorum:
        return warn(f"{who}: does not protect, because both agents continue when it fails", spell_quorum(agent.kind))
    return warn(
        f"{who}: does not protect, because both agents continue when it fails; quorum is on", "test each: om node stonith --node <node>"
    )


def check_heartbeats(facts: Facts) -> Finding:
    """Check the heartbeats' timers.

    Both agents' default of 15 s / 5 s allows three lost beats. One lost beat must not make a node look dead.
    """
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if not agent.heartbeats:
        if len(agent.members) < 2:
            return ok("not needed: one node")
        return fail("none configured", spelled(agent.kind, "cluster_set", "hb#1.type=unicast"))
    for name, beat in sorted(agent.heartbeats.items()):
        timeout = max(LEAST_BEATS * beat.interval, 1)
        change = change_by_om(list_words(agent.kind, "cluster_set", f"{name}.timeout={timeout:g}s"), shared=True)
        said = f"{name}: timeout {beat.timeout:g} s, interval {beat.interval:g} s"
        if beat.timeout <= beat.interval:
            return fail(f"{said}: a healthy peer looks dead", change.command, change)
        if beat.timeout < LEAST_BEATS * beat.interval:
            return warn(f"{said}: fewer than {LEAST_BEATS} lost beats make a peer look dead", change.command, change)
    return ok(", ".join(f"{name} {beat.timeout:g} s / {beat.interval:g} s" for name, beat in sorted(agent.heartbeats.items())))


def check_takeover(facts: Facts) -> Finding:
    """Check how soon an application is started elsewhere. The stores elect by themselves, and need no quick agent."""
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if "application" not in agent.systems or not agent.heartbeats:
        return ok("not needed: no application may move to this node")
    quick = QUICK[agent.kind]
    longest = max(beat.timeout for beat in agent.heartbeats.values())
    if agent.kind == "2.1" and longest < quick.timeout:
        said = (
            f"the heartbeat time-out is {longest:g} s. A busy agent 2.1 sends no heartbeat for longer than that when a peer returns, "
            "so a healthy node can look dead, and lose its services"
        )
        timeouts = (f"{name}.timeout={quick.timeout:g}s" for name in sorted(agent.heartbeats))
        return advise(said, change_by_om(list_words(agent.kind, "cluster_set", *timeouts), shared=True))
    if facts.slow_encryption:
        return warn(
            f"agent 2.1 on {', '.join(facts.slow_encryption)} encrypts its heartbeats without PyCryptodome, "
            "which takes too much CPU for a beat each second",
            "apt-get install -y python3-pycryptodome && om daemon restart  # on one node after the other; then osvc-ha doctor --fix --yes",
        )
    ready = agent.nodes[agent.local].ready or 0.0
    least = ceil(find_stop_delay(agent.kind, agent.arbitrators) + quick.interval)
    seconds = longest + ready
    said = f"the agent waits {seconds:g} s before it starts the applications of a lost node"
    if seconds <= max(SLOW_TAKEOVER[agent.kind], quick.timeout + least):
        return ok(said)
    slow = [name for name, beat in sorted(agent.heartbeats.items()) if beat.timeout > quick.timeout or beat.interval > quick.interval]
    # The interval comes first: with the old interval and the new time-out, a healthy peer would look dead.
    set_intervals = list_words(agent.kind, "cluster_set", *(f"{name}.interval={quick.interval:g}s" for name in slow))
    # A node that is down gets the ready period from the cluster's config.
    timeouts = (f"{name}.timeout={quick.timeout:g}s" for name in slow)
    set_timeouts = list_words(agent.kind, "cluster_set", *timeouts, f"node.ready_period={least}s")
    pause = ceil(max(beat.interval for beat in agent.heartbeats.values())) + SPREAD_SECONDS
    changes = [change_by_om(set_intervals, set_timeouts, shared=True, pause=pause)] if slow else []
    changes.append(change_by_om(list_words(agent.kind, "node_set", f"node.ready_period={least}s")))
    return advise(said, *changes)


def check_frozen_nodes(facts: Facts) -> Finding:
    """Check that no node is frozen, because it would take nothing over. The guard ends its own freezes, and a person must not."""
    if facts.agent is None:
        return unknown(facts.silence)
    nodes = sorted(facts.agent.nodes.items())
    frozen = ", ".join(name for name, node in nodes if node.frozen and not node.held)
    if frozen:
        return warn(f"{frozen} frozen: services cannot fail over to it", spelled(facts.agent.kind, "thaw_node") + f"  # on {frozen}")
    held = ", ".join(name for name, node in nodes if node.held)
    if held:
        return warn(f"the guard holds {held}, which starts nothing until the cause has ended", "osvc-ha status")
    return ok("none")


def check_clocks(facts: Facts) -> Finding:
    """Check that the nodes' clocks agree.

    In both agents the newest time stamp wins (configs, orders). The bounds come from each peer's own answer.
    """
    if facts.agent is None:
        return unknown(facts.silence)
    peers = {name: node.clock for name, node in facts.agent.nodes.items() if name != facts.agent.local}
    for name, bounds in sorted(peers.items()):
        if bounds is not None and _find_least_offset(bounds) > SLIGHT:
            low, high = bounds
            said = f"{name} is at least {low:.1f} s ahead" if low > 0 else f"{name} is at least {-high:.1f} s behind"
            verdict = fail if _find_least_offset(bounds) > GREAT else warn
            return verdict(said, "chronyc makestep  # there, and here")
    vague = sorted(name for name, bounds in peers.items() if bounds is None or max(-bounds[0], bounds[1]) > GREAT)
    if vague:
        return unknown(f"{', '.join(vague)} did not report the time in time", "chronyc tracking  # on each node")
    return ok(f"{', '.join(sorted(peers))} within {GREAT:g} s of ours" if peers else "one node")


def check_config_dates(facts: Facts) -> Finding:
    """Check that no config is dated in the future.

    A clock that was ahead leaves such dates. There is no fix: with earlier dates, the old copy of a node that is away would win.
    """
    if facts.agent is None:
        return unknown(facts.silence)
    if not facts.postdated:
        return ok("none is in the future")
    if len(facts.agent.members) < 2:
        return ok("one node copies no config")
    date, file = max((date, file) for file, date in facts.postdated.items())
    minutes = ceil((date - facts.now) / 60)
    said = f"{file} is dated {minutes} min in the future, so a change by `om` may not reach the other nodes"
    fix = f"find /etc/opensvc -name '*.conf' ! -path /etc/opensvc/node.conf -newermt now  # change none of these for {minutes} min"
    return warn(said, fix)


def _find_least_offset(bounds: tuple[float, float]) -> float:
    """Return the seconds by which a clock differs at least."""
    return max(bounds[0], -bounds[1], 0.0)


# The network between the nodes.

FARTHEST_MS = 250
# A heartbeat may need a new connection, and TCP repeats a lost request after a second.
BEAT_TRIPS = 4
REPEAT_SECONDS = 1.0


def check_network(facts: Facts) -> Finding:
    """Check that the nodes' traffic stays private. By default, neither replication nor a project's tunnels are encrypted."""
    if facts.agent is None:
        return unknown(facts.silence)
    if len(facts.agent.members) < 2:
        return ok("one node")
    return facts.exposure or ok("no other node is reached across a public network outside of a VPN")


def check_links(facts: Facts) -> Finding:
    """Check the links to the other nodes.

    Nodes may be 250 ms apart. The agent's timers must leave room for that, and for one lost packet.
    """
    agent = facts.agent
    found = facts.links
    if agent is None or found is None:
        return unknown(facts.silence or "not measured")
    if not found.measured:
        return ok("no living node on another machine")
    said = "; ".join(map(str, found.measured))
    if any(link.round_trip is None for link in found.measured):
        return warn(f"{said}: the agent's port is not reached there", "osvc-ha status  # names a broken link; check the VPN and firewalls")
    if found.too_large:
        node, mtu = min(found.too_large.items())
        fix = "ip link set dev <VPN device> mtu 1280  # on every node, and in the VPN's configuration"
        return warn(f"packets of {mtu} bytes do not reach {node}, although the route's MTU allows them, so replication hangs", fix)
    longest = max(link.round_trip or 0.0 for link in found.measured)
    is_far = longest > 1000 * NEAR
    for name, beat in sorted(agent.heartbeats.items()):
        least = ceil(2 * beat.interval + REPEAT_SECONDS + BEAT_TRIPS * longest / 1000)
        if is_far and beat.timeout < least:
            change = change_by_om(list_words(agent.kind, "cluster_set", f"{name}.timeout={least}s"), shared=True)
            return advise(f"{said}: with {name}.timeout={beat.timeout:g}s a few lost packets make a peer look dead", change)
    if longest > FARTHEST_MS:
        return warn(f"{said}: more than {FARTHEST_MS} ms", "tailscale ping <node>  # or the like: does the VPN use a relay?")
    return ok(said)
