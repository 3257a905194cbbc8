"""Checks that Docker still has its firewall rules. It makes them at its start, and does not notice a flush."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.engine.rules import has_dockers_rules
from osvc_ha.planner.errors import ApplyError

PID_FILE = Path("/var/run/docker.pid")
SETTINGS = Path("/etc/docker/daemon.json")
FILES = "/var/lib/docker"
SECONDS = 5.0


class Daemon(NamedTuple):
    """Describes a Docker that runs, and makes firewall rules."""

    pid: int
    uses_nftables: bool


def has_lost_rules(host: Host) -> bool:
    """Does a Docker run that has made rules, and are they gone? HaError if the rules cannot be read."""
    daemon = find_daemon(host)
    if daemon is None:
        return False
    if daemon.uses_nftables:
        return "masquerade" not in host.run(("nft", "list", "table", "ip", "docker-bridges"), SECONDS).out
    return not has_dockers_rules(read_rules(host))


def read_rules(host: Host) -> str:
    """Return the rules of all tables of iptables, without the times and counters that differ each time."""
    done = host.run(("iptables-save",), SECONDS)
    if done.code:
        raise ApplyError(f"iptables-save: {done.words}")
    lines = (line.rpartition(" [")[0] if line.startswith(":") else line for line in done.out.splitlines())
    return "".join(f"{line}\n" for line in lines if not line.startswith("#"))


def find_daemon(host: Host) -> Daemon | None:
    """Return the Docker of this node; None if none runs, or it leaves the firewall alone."""
    pid = (host.read(PID_FILE) or "").strip()
    if not pid.isdecimal():
        return None
    arguments = (host.read(Path("/proc", pid, "cmdline"), lossy=True) or "").split("\0")
    settings = _read_settings(host)
    if not any(arguments) or "--iptables=false" in arguments or settings.get("iptables") is False:
        return None
    by_option = {"--firewall-backend=nftables", "nftables"} & set(arguments)
    return Daemon(int(pid), settings.get("firewall-backend") == "nftables" or bool(by_option))


def locate_engine_files(host: Host) -> Path:
    """Return the folder of Docker's containers and images. An engine whose disk is full may not answer, so it is not asked."""
    return Path(str(_read_settings(host).get("data-root") or FILES))


def _read_settings(host: Host) -> dict[str, Any]:
    # Docker has started with an earlier version of a broken file.
    with suppress(ValueError, TypeError):
        return dict(json.loads(host.read(SETTINGS) or "{}"))
    return {}
