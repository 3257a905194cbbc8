"""What else the doctor reads on this node: its network, its units, and what matters when it boots."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from osvc_ha.admin.doctor.facts import AgentFacts, Boot, Taken
from osvc_ha.admin.doctor.used import Keywords, Used
from osvc_ha.agents.om_commands import read_cluster_certificate
from osvc_ha.agents.sockets import find_agent, local_name
from osvc_ha.cluster.agent_words import UNITS
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.accounts import account
from osvc_ha.machine.certificates import dns_names
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.port_holders import holder
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.planner.values import truth

# What else the doctor reads on this node: its name, Podman, and which programs use our servers' ports.

HOSTS = Path("/etc/hosts")
UDP = (Path("/proc/net/udp"), Path("/proc/net/udp6"))
# A name that no container has. Only the form of Podman's answer matters.


def find_taken_ports(used: Used, host: Host) -> tuple[Taken, ...]:
    """Return the ports of our servers that a systemd unit uses: those of resources here, else the default ones."""
    found = []
    for system in map(load_system, SYSTEMS):
        here = used.services.get(system.name, {})
        wanted: list[tuple[str | None, Keywords]]
        if here:
            wanted = [(path, keywords) for path, several in here.items() for keywords in several if launches_server(keywords)]
        else:
            wanted = [(None, {keyword.name: keyword.default for keyword in system.keywords})]
        for service, keywords in wanted:
            for asked in system.requires.ports:
                port = keywords.get(asked.keyword, "")
                by = holder(int(port), host) if port.isascii() and port.isdigit() else None
                if by is not None and by.unit:
                    found.append(Taken(int(port), asked.server, by.said, by.way_out, service))
    return tuple(found)


def find_missing_accounts(used: Used) -> Iterator[str]:
    """Yield the accounts that a server would run as, and that this node lacks."""
    users = {keywords.get("user", "") for several in used.resources.values() for keywords in several if runs_packages(keywords)}
    for user in sorted(name for name in users if name and not name.isdecimal()):
        try:
            account(user)
        except ApplyError:
            yield user


def launches_server(keywords: Keywords) -> bool:
    """Does the resource run its server itself, and not in a container?"""
    try:
        return truth(keywords.get("launch", "true"))
    except ConfigError:
        return True


def runs_packages(keywords: Keywords) -> bool:
    """Does the resource run a program of this node, under an account of this node?"""
    return launches_server(keywords) and not keywords.get("image")


def find_loopback_name(host: Host, address: str | None = None) -> tuple[str, str] | None:
    """Return the line of /etc/hosts that maps this node's name to a loopback address, and the command that changes it; None without one.

    address: the node's address for the other nodes, if it is known.
    """
    name = local_name()
    for number, line in enumerate(_read_hosts_lines(host), 1):
        words = line.partition("#")[0].split()
        if name in (word.lower() for word in words[1:]):
            if not words[0].startswith("127.") and words[0] != "::1":
                return None
            new = address or _find_first_address(host) or "<an address of this node>"
            # Names like localhost stay in this line.
            kept = [word for word in words[1:] if word.startswith(("localhost", "ip6-"))]
            moved = " ".join([new, *(word for word in words[1:] if word not in kept)])
            staying = " ".join([words[0], *kept])
            text = f"{staying}\\n{moved}" if kept else moved
            return " ".join(words), f"sed -i {shlex.quote(f'{number}s/.*/{text}/')} {HOSTS}"
    return None


def _read_hosts_lines(host: Host) -> Iterator[str]:
    try:
        yield from (host.read(HOSTS, lossy=True) or "").splitlines()
    except ObserveError:
        return


def _find_first_address(host: Host) -> str | None:
    try:
        words = host.run(["hostname", "-I"]).out.split()
    except ApplyError:
        return None
    return words[0] if words else None


def read_udp_ports(host: Host) -> frozenset[int]:
    """Return the UDP ports in use. ObserveError when they cannot be read."""
    tables = [host.read(path) for path in UDP]
    if tables[0] is None:
        raise ObserveError(f"{UDP[0]}: missing, so the UDP ports in use are unknown")
    rows = (line.split() for table in tables for line in (table or "").splitlines()[1:])
    return frozenset(int(row[1].rpartition(":")[2], 16) for row in rows if len(row) > 1)


# Reads what matters when this node boots, or another is lost: the agent's unit, ssh, and the cluster's certificate.

VPNS = ("tailscaled", "wg-quick@*", "openvpn@*", "openvpn-client@*", "openvpn-server@*", "zerotier-one", "netbird", "nebula*", "tinc@*")
SECONDS = 15.0


def read_boot(agent: AgentFacts, host: Host) -> Boot:
    """Read how this node starts its agent, and whom it reaches. What cannot be read stays unknown."""
    peers = [name for name in agent.nodes if name != agent.local]
    refusals = of_each(lambda name: _find_ssh_refusal(name, host), peers)
    shown = _read_output(("systemctl", "show", "--property=LoadState,After,ExecStartPre", UNITS[agent.kind]), host)
    unit: dict[str, str] = dict(line.partition("=")[::2] for line in shown.splitlines())
    active = _read_output(
        ("systemctl", "list-units", "--plain", "--no-legend", "--state=active", *(f"{vpn}.service" for vpn in VPNS)), host
    )
    stored = read_cluster_certificate(host) if agent.kind == "3" else None
    return Boot(
        after=tuple(unit.get("After", "").split()) if unit.get("LoadState") == "loaded" else None,
        first=" ".join(line for line in shown.splitlines() if line.startswith("ExecStartPre=")),
        vpns=tuple(line.split()[0] for line in active.splitlines() if line.strip()),
        ssh={name: why for name, why in refusals.items() if why},
        has_ssh=shutil.which("ssh") is not None,
        stored_names=dns_names(stored or ""),
        served_names=dns_names(_read_served_certificate(host)) if stored else None,
    )


def _find_ssh_refusal(node: str, host: Host) -> str | None:
    """Return why root does not reach a node by ssh; None if it does."""
    try:
        done = host.run(ssh.spell_command(node, ["true"]), SECONDS)
    except HaError as error:
        return str(error)
    return done.words.splitlines()[-1].strip() if done.code else None


def _read_served_certificate(host: Host) -> str:
    """Return the certificate that agent 3 serves, which it copies to a file when it starts; "" if that cannot be read."""
    try:
        return host.read(find_agent().socket.parents[1] / "certs" / "certificate_chain") or ""
    except HaError:
        return ""


def _read_output(argv: Sequence[str], host: Host) -> str:
    """Return the output; "" when the program fails or is missing."""
    try:
        done = host.run(argv, SECONDS)
    except HaError:
        return ""
    return "" if done.code else done.out
