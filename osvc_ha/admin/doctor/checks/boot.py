"""Does the cluster come back by itself, and can it do without any one node?"""

from __future__ import annotations

import shlex

from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.admin.install.state import REJOIN, rejoin_section
from osvc_ha.cluster.agent_words import DAEMON_PIDS, UNITS, list_certificate_renewal, list_words
from osvc_ha.plugins.findings import Change, Finding, advise, change_by_om, drop_in, ok, unknown, warn

# A rejoin may take two heartbeat time-outs before its length is worth a warning.
PATIENT = 2
# How many services agent 3 starts at once by default.
PARALLEL = 10


def check_blackout(facts: Facts) -> Finding:
    """Check that the cluster comes back after a blackout, also when a node is late (docs/boot.md)."""
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if len(agent.members) < 2:
        return ok("not needed: one node")
    section = rejoin_section(agent.kind)
    changes = []
    said = []
    if dict(section) != dict(agent.rejoin):
        said.append(f"[{REJOIN}] is missing or differs, so nothing acts in a split while the node process is dead")
        changes.append(
            change_by_om(list_words(agent.kind, "cluster_set", *(f"{REJOIN}.{key}={value}" for key, value in section)), shared=True)
        )
    timeout = max((beat.timeout for beat in agent.heartbeats.values()), default=15.0)
    grace = agent.nodes[agent.local].grace
    # Without quorum nothing undoes the freeze, so a short wait would only freeze nodes more often.
    if agent.quorum and grace is not None and grace > PATIENT * timeout:
        said.append(f"a majority waits {grace:g} s for a missing node (node.rejoin_grace_period), and {timeout:g} s are enough")
        changes.append(change_by_om(list_words(agent.kind, "node_set", f"node.rejoin_grace_period={timeout:g}s")))
    parallel = max(PARALLEL, len(agent.native))
    if agent.parallel is not None and agent.parallel < parallel:
        said.append(f"node.max_parallel is {agent.parallel or 'not set'}, so a start that waits for etcd can block the start of etcd")
        changes.append(change_by_om(list_words(agent.kind, "node_set", f"node.max_parallel={parallel}")))
    if changes:
        return advise("; ".join(said), *changes)
    return ok("a majority comes back by itself" if agent.quorum else "a majority comes back by itself when cluster.quorum is on")


def check_flex_min(facts: Facts) -> Finding:
    """Check that flex_min is the majority.

    A service below its flex_min is `warn`, and both agents start no child of a parent that is not `up`.
    """
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if not agent.majorities:
        return ok("a majority, for each service that runs on all its nodes")
    changes = [
        change_by_om(list_words(agent.kind, "service_set", f"flex_min={least}", "flex_target={#nodes}", path=path), shared=True)
        for path, least in agent.majorities.items()
    ]
    said = f"flex_min of {', '.join(agent.majorities)} is not the majority of its nodes"
    return advise(f"{said}; with too many, a service that has it in `parents` does not fail over", *changes)


def check_vpn(facts: Facts) -> Finding:
    """Check that the agent starts after the VPN.

    The vendor's unit knows no VPN. At a shutdown systemd could then end the VPN before the handovers.
    """
    if facts.agent is None or facts.boot is None or facts.boot.after is None:
        return unknown(facts.silence or "the agent is no unit of systemd")
    early = [unit for unit in facts.boot.vpns if unit not in facts.boot.after]
    if early:
        unit = UNITS[facts.agent.kind]
        said = f"{unit} is not ordered after {', '.join(early)}, so the agent may start before the VPN, and stop after it"
        return advise(said, drop_in(unit, "order", f"[Unit]\nAfter={' '.join(facts.boot.vpns)}\n"))
    return ok(f"the agent starts after {', '.join(facts.boot.vpns)}" if facts.boot.vpns else "no known VPN runs here")


def check_pid_file(facts: Facts) -> Finding:
    """Check that an empty pid file is removed before the agent starts.

    Agent 3 does not sync its pid file, and does not start while that file is empty (daemoncmd, extractPidFromPidFile).
    """
    if facts.agent is not None and facts.agent.kind != "3":
        return ok("not needed: agent 2.1 starts with an empty one")
    if facts.agent is None or facts.boot is None or facts.boot.after is None:
        return unknown(facts.silence or "the agent is no unit of systemd")
    if DAEMON_PIDS[0] in facts.boot.first:
        return ok("an empty one is removed before the agent starts")
    folder, _, name = DAEMON_PIDS[0].rpartition("/")
    text = f"[Service]\nExecStartPre=-/usr/bin/find {folder} -maxdepth 1 -path {DAEMON_PIDS[0]} -empty -delete\n"
    return advise(
        f"a power cut soon after the agent's start can leave {name} empty, and the agent then fails at every boot",
        drop_in(UNITS["3"], "pid", text),
    )


def check_ssh(facts: Facts) -> Finding:
    """Check ssh to the other nodes. `restart`, `drill`, `timeline`, `backup` and the rotations run osvc-ha on other nodes."""
    if facts.agent is None or facts.boot is None:
        return unknown(facts.silence or "not tried")
    refused = facts.boot.ssh
    if not refused:
        return ok("root reaches every other living node")
    said = "; ".join(f"root does not reach {name}: {why}" for name, why in sorted(refused.items()))
    if not facts.boot.has_ssh:
        return warn(said, "apt-get install openssh-client openssh-server  # on every node")
    # Agent 3 asks each node with a token that lasts 5 s. At the first try the node generates its key, which can take longer.
    trust = change_by_om(list_words(facts.agent.kind, "trust_ssh"), shared=True, tries=2)
    if facts.agent.kind == "3":
        return advise(said, trust)
    # Agent 2.1 exchanges no host keys, so each is accepted at first sight.
    known = (shlex.join(("ssh", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=accept-new", name, "true")) for name in sorted(refused))
    return advise(said, trust, *map(Change, known))


def check_certificate(facts: Facts) -> Finding:
    """Check the names in the cluster's certificate.

    Agent 3 names only the first node in it (daemon/listener/certs.go), and a node can join only through a node that is named.
    """
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.agent.kind != "3":
        return ok("not needed: agent 2.1 joins by the cluster's secret")
    if facts.boot is None or facts.boot.stored_names is None or facts.boot.served_names is None:
        return unknown("system/sec/cert cannot be read")
    members = set(facts.agent.members)
    stored = facts.boot.stored_names
    # A joining node checks only the name of the node that it asks, so a new member needs no restart of the others.
    unserved = {facts.agent.local} - facts.boot.served_names
    missing = sorted((members - stored) | unserved)
    if not missing:
        return ok(f"names {', '.join(sorted(members))}")
    changes = []
    if not members <= stored:
        changes = [change_by_om(words, shared=True) for words in list_certificate_renewal(sorted(members | stored))]
    if unserved:
        changes.append(change_by_om(list_words("3", "restart")))
    return advise(f"the agent's certificate lacks {', '.join(missing)}, so no new node can join through {missing[0]}", *changes)
