"""Is osvc_ha installed correctly on every node?"""

from __future__ import annotations

from typing import NamedTuple

from osvc_ha.admin.doctor.facts import AgentFacts, Facts
from osvc_ha.admin.install.state import BROKEN, EVENTS, HOOK, STABLE
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.plugins.findings import Finding, fail, ok, unknown, warn

# More than twice the followers' resync of 60 s.
STALE = 150.0
INSTALL = "osvc-ha install"


class Missing(NamedTuple):
    """A resource that the instances on some nodes lack. kind: its type."""

    path: str
    rid: str
    kind: str
    nodes: tuple[str, ...]


def check_installation(facts: Facts) -> Finding:
    """Check the installation. `osvc-ha install` links hooks, templates and drivers (docs/install.md)."""
    if facts.to_install:
        first = facts.to_install[0]
        more = len(facts.to_install) - 1
        return fail(f"{first}, and {more} more" if more else first, INSTALL)
    return ok(f"{STABLE} matches this version")


def check_drivers(facts: Facts) -> Finding:
    """Check that agent 2.1 can load our drivers.

    Agent 2.1 silently drops a resource whose driver cannot be imported (builder.py, `except Exception: return`).

    The import is tested on this node. On other nodes, a resource that is missing in its instance shows the problem.
    """
    agent = facts.agent
    if agent is None:
        return unknown(facts.silence)
    if agent.kind != "2.1":
        return _check_drivers_left_by_2(agent)
    broken = [f"{name}: {error}" for name, error in (facts.drivers or {}).items() if error]
    missing = _find_missing_resources(agent)
    if missing:
        said = [
            f"{rid} of {path} is missing on {', '.join(nodes)}: the agent there cannot load the driver {kind}"
            for path, rid, kind, nodes in missing
        ]
        where = {name for resource in missing for name in resource.nodes}
        if broken:
            where.add(agent.local)
        again = f"om {','.join(dict.fromkeys(resource.path for resource in missing))} print status --refresh"
        return fail("; ".join((*broken, *said)), f"{INSTALL} && {again}  # on {', '.join(sorted(where))}")
    if broken:
        return fail("; ".join(broken), INSTALL)
    if facts.drivers is None:
        return unknown("agent 2.1's Python does not answer", "cat /etc/default/opensvc")
    if facts.old_daemon:
        return warn(facts.old_daemon, spelled("2.1", "restart"))
    return ok(f"agent 2.1's Python can import all {len(facts.drivers)}") if facts.drivers else ok("this version has none")


def _find_missing_resources(agent: AgentFacts) -> list[Missing]:
    found = []
    for path, rids in agent.native.items():
        there = {name: instances[path] for name, instances in sorted(agent.resources.items()) if path in instances}
        for rid, kind in rids.items():
            nodes = tuple(name for name, has in there.items() if rid not in has)
            if nodes:
                found.append(Missing(path, rid, kind, nodes))
    return found


def _check_drivers_left_by_2(agent: AgentFacts) -> Finding:
    """Find a service created for 2.1, on a node that now has agent 3: it silently runs without these resources."""
    left = [f"{rid} of {path}" for path, rids in agent.native.items() for rid in rids]
    if left:
        said = f"agent 3 ignores {', '.join(left)}: the type is a driver for agent 2.1"
        return fail(said, f"create the service again from {STABLE}/service_templates/3")
    return ok("not needed: agent 3 runs commands")


def check_packages(facts: Facts) -> Finding:
    """Check the Python packages of the systems in use.

    Some systems need extra packages (setup.cfg), and are undef without them. docs/drivers.md.
    """
    if facts.agent is None:
        return unknown(facts.silence)
    missing = {name: absent for name, absent in facts.absent.items() if name in facts.agent.systems}
    if missing:
        reported = "; ".join(f"{name} needs {', '.join(absent)}" for name, absent in missing.items())
        return fail(reported, facts.to_add.get(next(iter(missing))) or f"pip install 'osvc-ha[{','.join(missing)}]'")
    return ok("all packages for the systems in use are installed")


def check_versions(facts: Facts) -> Finding:
    """Check that each node has this version of osvc_ha.

    A node without osvc_ha silently runs none of it. On 2.1 the instance is n/a there, and a start succeeds.
    """
    if facts.agent is None:
        return unknown(facts.silence)
    labels = {name: facts.agent.nodes[name].label for name in facts.agent.members if name in facts.agent.nodes}
    absent = [name for name, label in labels.items() if not label]
    broken = [name for name, label in labels.items() if label == BROKEN]
    other = [f"{name} {label}" for name, label in labels.items() if label and _extract_commit(label) != _extract_commit(facts.version)]
    silent = [name for name in facts.agent.members if name not in labels]
    if absent:
        return fail(f"not installed on {', '.join(absent)}", f"{INSTALL}  # on {', '.join(absent)}")
    if broken:
        said = f"installed on {', '.join(broken)}, where the agent cannot import every driver"
        return fail(said, f"{INSTALL}  # on {', '.join(broken)}; it shows the reason")
    if other:
        fix = f"{INSTALL}  # on each node with an older version, after its upgrade (docs/upgrade.md)"
        return warn(f"{facts.version} here, but {', '.join(other)}", fix)
    if silent:
        return unknown(f"{facts.version} on {', '.join(labels)}; no heartbeat from {', '.join(silent)}")
    return ok(f"{facts.version} on {', '.join(labels)}")


def _extract_commit(version: str) -> str:
    """Return the part of a version that names the code. The numbers in front may differ between an archive and a clone of one commit."""
    return version.rpartition("+")[2]


def check_hook(facts: Facts) -> Finding:
    """Check the hook that wakes the followers. Both agents separate events by spaces; with a comma an event never matches."""
    if facts.agent is None:
        return unknown(facts.silence)
    wanted = {"events": EVENTS[facts.agent.kind], "command": str(STABLE / "hooks" / "placement")}
    for key, value in wanted.items():
        if facts.agent.hook.get(key) != value:
            reported = f"{key} = {facts.agent.hook[key]}" if key in facts.agent.hook else "missing"
            return warn(f"[{HOOK}] in the cluster's config: {reported}", INSTALL)
    return ok(f"[{HOOK}] wakes the followers")


def check_follower(facts: Facts) -> Finding:
    """Check that a follower runs.

    Without a follower, this node's HAProxy does not learn of placement changes. The follower records each check (docs/watch.md).
    """
    if facts.agent is not None and facts.agent.idle:
        return ok("not running, because its service is stopped here")
    dead = [watcher for watcher in facts.watchers if not watcher.alive]
    late = [watcher for watcher in facts.watchers if watcher.alive and watcher.looked_at and facts.now - watcher.looked_at > STALE]
    if dead:
        fix = "om '**' print status" if _guess_agent_kind(facts) == "2.1" else "om '**' instance ls"
        return fail(f"{dead[0].path}: process {dead[0].pid} has died", fix)
    if late:
        return fail(f"{late[0].path}: last checked {facts.now - late[0].looked_at:.0f} s ago", f"kill {late[0].pid}  # OpenSVC restarts it")
    if not facts.watchers:
        if facts.agent is not None and "follow" in facts.agent.systems:
            return fail("a service here has a follower, but it is not running", "om mon")
        return warn(
            "not running on this node", f"om l4 create --config {STABLE}/service_templates/{_guess_agent_kind(facts)}/l4-ingress.conf"
        )
    trouble = [line for watcher in facts.watchers for line in watcher.trouble]
    young = [watcher for watcher in facts.watchers if not watcher.looked_at]
    if young:
        return warn(f"{young[0].path}: process {young[0].pid} has not checked yet", "osvc-ha doctor  # again in a minute")
    if trouble:
        return warn(trouble[0], "osvc-ha status")
    return ok(f"{len(facts.watchers)} running, last check {max(facts.now - watcher.looked_at for watcher in facts.watchers):.0f} s ago")


def _guess_agent_kind(facts: Facts) -> str:
    return facts.agent.kind if facts.agent else "3"
