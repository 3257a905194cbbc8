"""Reads what matters when this node boots, or another is lost: the agent's unit, ssh, and the cluster's certificate."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from typing import Dict

from osvc_ha.agents.sockets import find_door
from osvc_ha.cluster.agent_words import UNITS
from osvc_ha.doctor.facts import AgentFacts, Boot
from osvc_ha.host import Host
from osvc_ha.machine.certificates import dns_names
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import HaError

VPNS = ("tailscaled", "wg-quick@*", "openvpn@*", "openvpn-client@*", "openvpn-server@*", "zerotier-one", "netbird", "nebula*", "tinc@*")
SECONDS = 15.0


def read_boot(agent: AgentFacts, host: Host) -> Boot:
    """What cannot be read stays unknown."""
    peers = [name for name in agent.nodes if name != agent.local]
    refusals = of_each(lambda name: _refusal(name, host), peers)
    shown = _said(("systemctl", "show", "--property=LoadState,After,ExecStartPre", UNITS[agent.kind]), host)
    unit: Dict[str, str] = dict(line.partition("=")[::2] for line in shown.splitlines())
    active = _said(("systemctl", "list-units", "--plain", "--no-legend", "--state=active", *(f"{one}.service" for one in VPNS)), host)
    stored = _said(("om", "system/sec/cert", "key", "decode", "--name", "certificate"), host) if agent.kind == "3" else ""
    return Boot(
        after=tuple(unit.get("After", "").split()) if unit.get("LoadState") == "loaded" else None,
        first=" ".join(line for line in shown.splitlines() if line.startswith("ExecStartPre=")),
        vpns=tuple(line.split()[0] for line in active.splitlines() if line.strip()),
        ssh={name: why for name, why in refusals.items() if why},
        has_ssh=shutil.which("ssh") is not None,
        stored_names=dns_names(stored),
        served_names=dns_names(_served(host)) if stored else None,
    )


def _refusal(node: str, host: Host) -> str:
    try:
        done = host.run([*ssh_to(node), "true"], SECONDS)
    except HaError as error:
        return str(error)
    return done.words.splitlines()[-1].strip() if done.code else ""


def _served(host: Host) -> str:
    """Agent 3 copies its certificate there when it starts."""
    try:
        return host.read(find_door().socket.parents[1] / "certs" / "certificate_chain") or ""
    except HaError:
        return ""


def _said(argv: Sequence[str], host: Host) -> str:
    """The output; "" when the program fails or is missing."""
    try:
        done = host.run(argv, SECONDS)
    except HaError:
        return ""
    return "" if done.code else done.out
