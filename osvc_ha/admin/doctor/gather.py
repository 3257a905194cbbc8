"""Reads everything that the checks need from the agent and this machine. Unreadable values stay unknown."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from osvc_ha import __version__
from osvc_ha.admin import install
from osvc_ha.admin.doctor import PART, network, node, parsing
from osvc_ha.admin.doctor.backups import judge_backups
from osvc_ha.admin.doctor.certificates import gather_certificates
from osvc_ha.admin.doctor.checks.cluster import GREAT
from osvc_ha.admin.doctor.checks.machine import HUGE_PAGES, OVERCOMMIT, SOMAXCONN
from osvc_ha.admin.doctor.encryption import find_slow_encryption
from osvc_ha.admin.doctor.exposed import find_open_servers, list_unasked
from osvc_ha.admin.doctor.facts import AgentFacts, Bounds, Facts, Kept, NodeFacts, Program, Socket, Watcher
from osvc_ha.admin.doctor.network import read_links
from osvc_ha.admin.doctor.node import read_boot
from osvc_ha.admin.doctor.node_ports import read_node_ports
from osvc_ha.admin.doctor.runs import read_runs
from osvc_ha.admin.doctor.unused import find_unused_values
from osvc_ha.admin.doctor.used import Settings, Used, read_used_keywords
from osvc_ha.admin.install.guarding import list_missing_parts
from osvc_ha.admin.install.kernel import WATCHDOG
from osvc_ha.agents.config_files import dated_after
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.om import Om, daemon_pid
from osvc_ha.agents.sockets import find_agent
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.timers import parse_seconds
from osvc_ha.host import Host
from osvc_ha.machine import port_holders, ports
from osvc_ha.machine.engine.programs import does_podman_print_lists
from osvc_ha.machine.extras import command
from osvc_ha.machine.secret_files import is_open
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.planner.last_check import parse_seen, troubles
from osvc_ha.planner.registry import SETTINGS, SYSTEMS, find_systems, load_part, load_system
from osvc_ha.plugins.findings import Finding

RUN = Path("/run/osvc_ha")
KERNEL = {
    SOMAXCONN: "/proc/sys/net/core/somaxconn",
    OVERCOMMIT: "/proc/sys/vm/overcommit_memory",
    HUGE_PAGES: "/sys/kernel/mm/transparent_hugepage/enabled",
}
LISTENER = "listener"
TYPES = frozenset(f"ha{name}" for name in SYSTEMS)
# The defaults of agent 2.1 (core/node/nodedict.py).
DEFAULTS_2 = {"ready_period": "5", "rejoin_grace_period": "90", "split_action": "crash"}


def gather(host: Host, settings: Settings, planned: Used | None = None) -> Facts:
    """Read everything, within a few seconds. ConfigError for a broken install.

    settings: keywords by system, as in settings.yaml. planned: resources that do not exist yet; their programs are checked too.
    """
    found = install.find_node(host)
    absent = _find_absent_packages()
    facts = Facts(
        version=__version__,
        to_install=install.links_to_make(found),
        files=_read_file_limit(host),
        watchers=tuple(_read_followers(host)),
        sysctls=_read_kernel_settings(host),
        absent=absent,
        to_add={name: command(name) for name in absent},
        now=host.now(),
        own_name=node.find_loopback_name(host),
        lists=does_podman_print_lists(host),
        # A copy has the date of the node that has changed it, whose clock may be a little ahead.
        postdated=dated_after(host.now() + GREAT),
    )
    with contextlib.suppress(ObserveError):
        facts = replace(facts, sockets=_list_listening_sockets(), datagrams=node.read_udp_ports(host))
    with contextlib.suppress(ObserveError):
        broken, old = install.driver_state(found)
        facts = replace(facts, drivers=broken, old_daemon=old)
    used = Used(settings)
    if found.om is None:
        facts = replace(facts, silence="this node has no OpenSVC agent")
    else:
        try:
            facts, used = _add_agent_facts(facts, found.om, settings, host)
        except HaError as error:
            facts = replace(facts, silence=str(error))
    if planned is not None:
        used = replace(used, resources={name: (*used.resources.get(name, ()), *planned.resources.get(name, ())) for name in SYSTEMS})
        # No follower has to run yet.
        more = set(planned.resources) - {"follow"}
        if facts.agent:
            systems = tuple(sorted(more.union(facts.agent.systems)))
            facts = replace(facts, agent=replace(facts.agent, systems=systems))
    if facts.agent and facts.agent.kind == "2.1" and "application" in facts.agent.systems:
        facts = replace(facts, slow_encryption=find_slow_encryption(facts.agent.local, facts.agent.nodes, host))
    return _add_used_facts(facts, used, host)


def _add_used_facts(facts: Facts, used: Used, host: Host) -> Facts:
    """Add what the keywords in use refer to on this machine."""
    haproxies = used.all_of("haproxy")
    named = facts.agent.secret_files if facts.agent else ()
    return replace(
        facts,
        bind=tuple(dict.fromkeys(part.strip() for haproxy in haproxies for part in haproxy["bind"].split(","))),
        programs=_read_programs(used, host),
        rowless=tuple(keyword.usual for name in SYSTEMS for keyword in load_system(name).requires.programs if not keyword.row),
        kept=tuple(_list_secret_files([Path(haproxy["credentials_dir"]) for haproxy in haproxies], (*used.secret_files(), *named))),
        untold=used.untold,
        missing_accounts=tuple(node.find_missing_accounts(used)),
        taken=node.find_taken_ports(used, host),
        own=_ask_systems(facts.agent, used, host) if facts.agent else {},
    )


def _add_agent_facts(facts: Facts, om: Om, settings: Settings, host: Host) -> tuple[Facts, Used]:
    """Add the agent's information, and how its services look from outside."""
    feed = Feed(host)
    cluster = feed.read()
    config = om.cluster_config()
    listeners = discover(cluster, ())
    agent = parsing.make_agent_facts(cluster, config, listeners, TYPES)
    if om.version == "3":
        agent = parsing.add_status_of_v3(agent, feed.status, config)
    else:
        written = {**config.get("node", {}), **om.read_node_config().get("node", {})}
        ready, grace, split = (om.evaluate_node_keyword(name, written) or default for name, default in DEFAULTS_2.items())
        agent = parsing.add_status_of_v2(agent, feed.status, NodeFacts(ready=parse_seconds(ready), grace=parse_seconds(grace), split=split))
        # Not evaluated: om shows a default of 10, but the daemon takes half the number of CPUs, and at least 2.
        parallel = written.get("max_parallel", "")
        agent = replace(agent, parallel=int(parallel) if parallel.isdecimal() else 0)
    used = read_used_keywords(cluster, feed.evaluated, settings)
    # The firewall's rules also have the last known addresses of silent nodes.
    addressed = Source(None, "", host, feed).read()
    problems = (*(problem for problem in listeners.problems if problem.closes), *clashes(cluster, listeners.listeners))
    return replace(
        facts,
        agent=parsing.add_clocks(agent, _read_clocks(agent, host)),
        links=read_links(cluster, host),
        exposure=network.judge_exposure(addressed, host),
        boot=read_boot(agent, host),
        unguarded=tuple(f"{step.on}: {step.why}" for step in list_missing_parts(om.version, host)),
        has_watchdog=WATCHDOG.exists(),
        open_ports=find_open_servers(cluster, used.services, host),
        unasked=list_unasked(cluster, used.services, host),
        node_ports=read_node_ports(addressed, host),
        backups=tuple(judge_backups(cluster, used.services, host)),
        certificates=tuple(gather_certificates(cluster, used.services, host)),
        unused=find_unused_values(cluster),
        runs=read_runs(cluster, host),
        labels=tuple(dict.fromkeys(problem.message for problem in problems if not problem.shared)),
        shared_ports=tuple(problem.message for problem in problems if problem.shared),
    ), used


def _read_clocks(facts: AgentFacts, host: Host) -> dict[str, Bounds]:
    """Return the clocks of the peers that answer."""
    peers = [name for name in facts.nodes if name != facts.local]
    found: dict[str, Bounds | None] = {}
    if facts.kind == "3":
        found = {name: network.read_clock_of_v3(name, facts.ports.get(LISTENER, 0), host) for name in peers}
    else:
        # With an agent that can only be read with om there is no socket.
        with contextlib.suppress(HaError):
            socket = find_agent().socket
            found = {name: network.read_clock_of_v2(name, socket, host) for name in peers}
    return {name: bounds for name, bounds in found.items() if bounds is not None}


def _list_listening_sockets() -> tuple[Socket, ...]:
    found = {Socket(*where, port_holders.program(pid)) for where, pid in ports.sockets()}
    return tuple(sorted(found, key=lambda socket: (socket.port, socket.address)))


def _read_file_limit(host: Host) -> int | None:
    with contextlib.suppress(ObserveError):
        limits = host.read(Path(f"/proc/{daemon_pid(host)}/limits"))
        if limits:
            return parsing.parse_hard_limit(limits)
    return None


def _read_programs(used: Used, host: Host) -> dict[str, tuple[Program, ...]]:
    """Return the programs in use, by usual name. For containers, this is the one that a command on this machine would use."""
    found = {}
    for system in SYSTEMS:
        resources = [resource for resource in used.resources.get(system, ()) if node.runs_packages(resource)]
        for program in load_system(system).requires.programs:
            names = [resource.get(program.keyword, program.usual) for resource in resources]
            asked = dict.fromkeys(names or [used.by_command(system)[program.keyword]])
            found[program.usual] = tuple(Program(name, _read_version(name, program.option, host), bool(names)) for name in asked)
    return found


def _ask_systems(agent: AgentFacts, used: Used, host: Host) -> dict[str, Finding]:
    """Return the findings of the own doctor.py of each system in use."""
    found: dict[str, Finding] = {}
    for name in set(agent.systems) & set(find_systems(PART)):
        finding = load_part(name, PART).examine(used.resources.get(name, ()), agent.kind, host)
        if finding is not None:
            found[name] = finding
    return found


def _read_version(program: str, option: str, host: Host) -> str:
    try:
        done = host.run([program, option])
    except HaError:
        return ""
    return " ".join((done.out or done.err).split()[:3]) if done.code == 0 else ""


def _list_secret_files(folders: Sequence[Path], named: Sequence[str]) -> Iterator[Kept]:
    """Yield files with secrets. folders: directories with HAProxy's credentials."""
    files = [str(path) for folder in folders for path in sorted(folder.glob("*")) if path.is_file()]
    for path, secret in [(str(SETTINGS), False), *((path, True) for path in dict.fromkeys((*files, *named)))]:
        with contextlib.suppress(OSError):
            mode = os.stat(path).st_mode
            yield Kept(path, mode & 0o7777, is_open(mode), secret)


def _find_absent_packages() -> dict[str, tuple[str, ...]]:
    found = {
        name: tuple(package for package in load_system(name).requires.packages if importlib.util.find_spec(package) is None)
        for name in SYSTEMS
    }
    return {name: packages for name, packages in found.items() if packages}


def _read_followers(host: Host) -> Iterator[Watcher]:
    for file in sorted(RUN.glob("*/watch.json")):
        with contextlib.suppress(ObserveError):
            seen = parse_seen(host.read(file))
            yield Watcher(str(file), seen.pid, seen.pid > 0 and host.alive(seen.pid), seen.looked_at, troubles(seen))


def _read_kernel_settings(host: Host) -> dict[str, str]:
    found = {}
    for name, file in KERNEL.items():
        with contextlib.suppress(ObserveError):
            text = host.read(Path(file))
            if text is not None:
                found[name] = text.strip()
    return found
