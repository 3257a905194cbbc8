"""Problems of services with this node: ports, logins, containers, labels, names."""

from __future__ import annotations

import math

from osvc_ha import PROGRAM
from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.cluster.agent_words import list_words, spelled
from osvc_ha.cluster.schedules import add_all_weeks, find_longest_pause
from osvc_ha.planner.measures import spoken
from osvc_ha.plugins.findings import Change, Finding, advise, change_by_om, fail, ok, unknown, warn

# The day on which the clocks are put back has an hour more.
LATE_SECONDS = 3900


def check_own_name(facts: Facts) -> Finding:
    """Check the node's own name.

    Debian's installer maps a machine's name to 127.0.1.1. Agent 3 then sends its heartbeats from there (daemon/hb/hbucast/hbtx.go).
    """
    if facts.own_name is None:
        return ok("resolves to an address that the other nodes can reach, or is not in /etc/hosts")
    line, fix = facts.own_name
    if facts.agent is None or facts.agent.kind == "3":
        return fail(f"/etc/hosts has `{line}`: agent 3's heartbeats do not reach the other nodes", fix)
    return ok(f"/etc/hosts has `{line}`, which is no problem for agent 2.1")


def check_server_ports(facts: Facts) -> Finding:
    """Check that no systemd unit has our ports.

    Debian's packages start their servers after the installation and at each boot. The service's own server then cannot start.
    """
    if not facts.taken:
        return ok("no systemd unit uses a port of our servers")
    wanted = [port for port in facts.taken if port.service]
    claim = wanted[0] if wanted else facts.taken[0]
    fix = claim.way_out.partition("free it: ")[2] or claim.way_out
    if claim.service:
        return fail(f"port {claim.port} of {claim.server} in {claim.service} is used by {claim.who}", fix)
    return warn(f"port {claim.port} of {claim.server} is used by {claim.who}: a service could not use it", fix)


def check_strangers(facts: Facts) -> Finding:
    """Check that no server answers without a login. This node's servers are asked without a login, at the node's own address."""
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.open_ports:
        return warn("; ".join(facts.open_ports), "osvc-ha doctor  # again after the change")
    said = "no server that was asked on this node answers without a login"
    return ok(f"{said}; not asked: {', '.join(facts.unasked)}" if facts.unasked else said)


def check_node_ports(facts: Facts) -> Finding:
    """Check that only the nodes reach the stores' members and closed listeners, and the ports that containers publish for the ingress."""
    if facts.agent is None:
        return unknown(facts.silence)
    found = facts.node_ports
    kind = facts.agent.kind
    if found.mistakes:
        return fail("; ".join(found.mistakes.values()), spelled(kind, "edit", path=min(found.mistakes)))
    if found.error:
        return fail(found.error, "osvc-ha doctor  # again after the change")
    said = []
    changes = []
    for service in found.unlabelled:
        said.append(f"{service.path} publishes port {' '.join(service.ports)} to everybody, past osvc.l4.allow and ufw")
        changes.append(change_by_om(list_words(kind, "service_set", *service.keywords, path=service.path), shared=True))
    for path in found.unenforced:
        said.append(f"this node's firewall rules for {path} are missing or outdated")
        changes.append(Change(f"{PROGRAM} close-ports {path}"))
    return advise("; ".join(said), *changes) if said else ok("on this node, members and node ports are closed, or open on purpose")


def check_labels(facts: Facts) -> Finding:
    """Check that no mistake from `osvc-ha labels` prevents a listener, or takes a service's port."""
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.labels:
        return fail("; ".join((*facts.labels, *facts.shared_ports)), "osvc-ha labels")
    if facts.agent.withheld:
        said = f"no other node returns the config of {' '.join(facts.agent.withheld)}, so this node has no listener or route for it"
        # A daemon of agent 3 that did not join keeps the CA that it made at its first start, and the others refuse its questions.
        return fail(said, "om daemon restart  # on every node, one at a time")
    if facts.shared_ports:
        return warn("; ".join(facts.shared_ports), "osvc-ha labels")
    return ok(f"{len(facts.agent.listeners)} listeners, no mistakes")


def check_env_values(facts: Facts) -> Finding:
    """Check that each value of [env] is used: both agents accept any name with --env."""
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.unused:
        service = facts.unused[0].partition(":")[0]
        show = f"om {service} print config" if facts.agent.kind == "2.1" else f"om {service} config show"
        return warn("; ".join(facts.unused), show)
    return ok("no service with a resource of osvc_ha has an unused value")


def check_backups(facts: Facts) -> Finding:
    """Judge the backups as in the status of each service. A service without backups is its owner's choice."""
    if facts.agent is None:
        return unknown(facts.silence)
    warnings = [(verdict.path, line) for verdict in facts.backups for line in verdict.warnings()]
    if warnings:
        # Each warning ends with its command.
        _, first = warnings[0]
        return warn("; ".join(f"{path}: {line}" for path, line in warnings), first.split("`")[-2])
    said = "; ".join(f"{verdict.path}: {name} {value}" for verdict in facts.backups for name, value in verdict.facts())
    return ok(said or "none is recorded here")


def check_schedules(facts: Facts) -> Finding:
    """Check that the agent's next status check, backup and verification of each service is when its schedule says."""
    if facts.agent is None or facts.runs is None:
        return unknown(facts.silence or "the agent does not list its schedules")
    late = [run for run in facts.runs if run.at - facts.now > (find_longest_pause(run.schedule) or math.inf) + LATE_SECONDS]
    if not late:
        return ok("each next run is on time")
    kind = facts.agent.kind
    waits = (f"{run.path}: {run.keyword}={run.schedule} runs next in {spoken(run.at - facts.now)}" for run in late)
    if kind != "3" or any(run.schedule == add_all_weeks(run.schedule) for run in late):
        return warn("; ".join(waits), f"{spelled(kind, 'restart')}  # after a check of this node's clock")
    commands = (list_words(kind, "service_set", f"{run.keyword}={add_all_weeks(run.schedule)}", path=run.path) for run in late)
    changes = (change_by_om(words, shared=True) for words in commands)
    return advise(f"{'; '.join(waits)}; agent 3 skips week 53 unless a schedule names it", *changes)


def check_podman(facts: Facts) -> Finding:
    """Check that the agent can read Podman's output.

    Agent 3 expects one object from `podman container inspect --format '{{json .}}'` (rescontainerocibase/executor_args.go).
    """
    if facts.agent is None:
        return unknown(facts.silence)
    if facts.agent.kind != "3" or not facts.lists:
        return ok("the agent can read its output, or Podman is not installed")
    if not facts.agent.podman and facts.agent.services:
        return ok("the agent cannot read this version's `inspect`, but no service here uses Podman")
    users = facts.agent.podman
    verb = "does" if len(users) == 1 else "do"
    who = f", as {', '.join(users)} {verb}" if users else ""
    said = f"agent 3 cannot read this version's `inspect`: a Podman container{who} would run but always look down"
    return fail(said, "use Docker (type=docker), or the wrapper in docs/doctor.md, Podman")
