"""Starts agent 3, makes its cluster, and lets nodes join and leave. Each step may be repeated."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from contextlib import suppress

from osvc_ha.agents.config_files import CLUSTER, superseding
from osvc_ha.agents.om_calls import attempt_om, reason_of, run_om
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.agent_words import CERTIFICATE, UNITS, list_certificate_renewal, list_words
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.units import control_units
from osvc_ha.planner.errors import ApplyError, HaError

AGENT = "3"
UNIT = UNITS[AGENT]
SPARE_STARTS = 3
OM_SECONDS = 60.0
JOIN_SECONDS = 120
# Release candidates take the token itself after --token. Later agents take a file there, and name this variable in their help.
TOKEN_VARIABLE = "OSVC_JOIN_TOKEN"


def start_agent(host: Host, seconds: float) -> None:
    """Have the agent run, now and after each boot, and wait until it answers."""
    if not _is_enabled(host):
        control_units(host, "unmask", UNIT)
        control_units(host, "enable", UNIT)
    _start_unit(host, "start")
    if not host.wait(lambda: _is_answering(host), seconds, 0.2):
        raise ApplyError(f"the agent does not answer after {seconds:g} s; see `journalctl -u {UNIT}`")


def _start_unit(host: Host, verb: str) -> None:
    """The vendor's unit kills a daemon that is silent for 5 s, as one is that starts on a busy machine."""
    for _ in range(SPARE_STARTS):
        with suppress(HaError):
            control_units(host, verb, UNIT)
            return
    control_units(host, verb, UNIT)


def stop_agent(host: Host) -> None:
    """End the agent for good. Its services stay as they are."""
    control_units(host, "disable", "--now", UNIT)


def found_cluster(nodes: Sequence[str], settings: Sequence[str], host: Host, seconds: float) -> None:
    """Prepare this node's own cluster for these nodes. Only a node that its certificate names lets others join."""
    start_agent(host, seconds)
    set_cluster_keywords(settings, host)
    renew_certificate(nodes, host)
    _start_unit(host, "restart")
    start_agent(host, seconds)


def renew_certificate(nodes: Sequence[str], host: Host) -> None:
    """Store a certificate with these names. An agent serves it from its next start on."""
    with superseding(CERTIFICATE):
        for words in list_certificate_renewal(sorted(nodes)):
            run_om(words, host, OM_SECONDS)


def set_cluster_keywords(values: Sequence[str], host: Host) -> None:
    """Change the cluster's config. values: ``section.keyword=value``."""
    with superseding(CLUSTER):
        run_om(list_words(AGENT, "cluster_set", *values), host, OM_SECONDS)


def make_join_token(host: Host) -> str:
    """Return what lets one node join through this one."""
    token = run_om(("daemon", "auth", "--role", "join", "--duration", f"{2 * JOIN_SECONDS}s"), host, OM_SECONDS).strip()
    note(token)
    return token


def join_cluster(through: str, token: str, host: Host, seconds: float) -> None:
    """Replace this node's own cluster with that of another node."""
    note(token)
    # The join starts the unit. With a running daemon it would first drain the node, which only takes time.
    control_units(host, "unmask", UNIT)
    control_units(host, "stop", UNIT)
    takes_file = TOKEN_VARIABLE in attempt_om(("cluster", "join", "--help"), host, OM_SECONDS).out
    with tempfile.NamedTemporaryFile("w", encoding="ascii", dir="/run") as file:
        file.write(token)
        file.flush()
        words = ("cluster", "join", "--node", through, "--timeout", f"{JOIN_SECONDS}s", "--token", file.name if takes_file else token)
        done = attempt_om(words, host, seconds + JOIN_SECONDS)
    # rc21 may read the pid file of its new daemon too early, and then fails after the join.
    if done.code and "Start daemon" not in done.out:
        raise ApplyError(f"om cluster join --node {through}: {reason_of(done)}")
    start_agent(host, seconds)


def thaw_node(host: Host) -> None:
    """Let this node start services."""
    run_om(list_words(AGENT, "thaw_node"), host, OM_SECONDS)


def drain_node(host: Host, seconds: float) -> None:
    """Freeze this node, and stop its services, which hand over."""
    run_om(("node", "drain", "--wait", "--time", f"{seconds:g}s"), host, seconds + OM_SECONDS)


def read_version(host: Host) -> str:
    """Return the agent's version in its own words."""
    return run_om(("--version",), host, OM_SECONDS).strip().rpartition(" ")[2]


def _is_enabled(host: Host) -> bool:
    return host.run(["systemctl", "is-enabled", UNIT], OM_SECONDS).out.strip() == "enabled"


def _is_answering(host: Host) -> bool:
    with suppress(HaError):
        return bool(Source(None, "", host).read().nodes)
    return False
