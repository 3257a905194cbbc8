"""Keeps a copy of Docker's firewall rules, and puts them back after a flush. No container restarts for that."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from pathlib import Path

from osvc_ha.agents.sources.engine_rules import SECONDS, find_daemon, has_lost_rules, read_rules
from osvc_ha.host import Host
from osvc_ha.machine.engine.rules import has_dockers_rules, render_repair
from osvc_ha.planner.errors import ApplyError

LOG = logging.getLogger("osvc_ha.sickness")


def keep_rules(copy: Path, list_addresses: Callable[[], Collection[str]], host: Host) -> bool:
    """Copy the rules, or restore them. Return whether Docker has them now. list_addresses: returns those of the running containers."""
    daemon = find_daemon(host)
    if daemon is None or daemon.uses_nftables:
        return not has_lost_rules(host)
    # Another daemon has other networks.
    mark = f"# dockerd {daemon.pid}\n"
    present = read_rules(host)
    saved = host.read(copy, lossy=True) or ""
    if has_dockers_rules(present):
        if saved != mark + present:
            host.replace(copy, mark + present, 0o600)
        return True
    if not saved.startswith(mark):
        return False
    done = host.run(("iptables-restore", "--wait", "--noflush"), SECONDS, render_repair(saved, present, list_addresses()))
    if done.code:
        raise ApplyError(f"iptables-restore: {done.words}")
    LOG.warning("Docker's firewall rules were gone, and are restored")
    return not has_lost_rules(host)
