"""Checks that Docker still has its firewall rules. It makes them at its start, and does not notice a flush."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host

PID_FILE = Path("/var/run/docker.pid")
SETTINGS = Path("/etc/docker/daemon.json")
JUMP = re.compile(r"^-A PREROUTING .*-j DOCKER$", re.MULTILINE)
SECONDS = 5.0


def has_lost_rules(host: Host) -> bool:
    """Does a Docker run that has made NAT rules, and are they gone? HaError if the rules cannot be read."""
    pid = (host.read(PID_FILE) or "").strip()
    if not pid.isdecimal():
        return False
    arguments = (host.read(Path("/proc", pid, "cmdline"), lossy=True) or "").split("\0")
    if not any(arguments) or "--iptables=false" in arguments:
        return False
    settings = {}
    # Docker has started with an earlier version of a broken file.
    with suppress(ValueError, TypeError):
        settings = dict(json.loads(host.read(SETTINGS) or "{}"))
    if settings.get("iptables") is False:
        return False
    if settings.get("firewall-backend") == "nftables" or {"--firewall-backend=nftables", "nftables"} & set(arguments):
        return "masquerade" not in host.run(("nft", "list", "table", "ip", "docker-bridges"), SECONDS).out
    return not JUMP.search(host.run(("iptables", "--wait", "-t", "nat", "-S", "PREROUTING"), SECONDS).out)
