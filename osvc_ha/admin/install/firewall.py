"""Has a boot close this node's ports before the network is up, and closes those of the services that run already."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.agents.closing import read_restrictions
from osvc_ha.agents.jobs.process import SYSTEMD
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.node_ports import Restriction
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.types import Step

UNIT = Path("/etc/systemd/system/osvc-ha-firewall.service")
LINK = UNIT.parent / "multi-user.target.wants" / UNIT.name
UNIT_TEXT = f"""# Written by `osvc-ha install`.
[Unit]
Description=osvc_ha closes the ports of its servers
DefaultDependencies=no
RequiresMountsFor={firewall.COPIES}
After=local-fs.target systemd-modules-load.service
Wants=network-pre.target
Before=network-pre.target
ConditionDirectoryNotEmpty={firewall.COPIES}

[Service]
Type=oneshot
ExecStart={PROGRAM} close-ports
TimeoutStartSec=60
"""


def plan_steps(gone: bool, host: Host) -> Iterator[Step]:
    """Yield the steps. gone: for an uninstall, which leaves the rules to the servers that still run."""
    if gone:
        if UNIT.exists():
            yield Step("disable", UNIT.name, "osvc_ha is removed from this node")
        return
    if SYSTEMD.is_dir() and not (host.read(UNIT) == UNIT_TEXT and LINK.is_symlink()):
        yield Step("enable", UNIT.name, "it closes the servers' ports at a boot, before the network is up")
    restrictions = _read_restrictions(host)
    if restrictions and firewall.find_unenforced(restrictions, host):
        yield Step("close", "the servers' ports", "their firewall rules are missing or outdated", context=restrictions)


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    if step.do == "close":
        firewall.restore_rules(host)
        firewall.close_ports(step.context, host)
        return
    try:
        LINK.unlink(missing_ok=True)
        if step.do == "disable":
            UNIT.unlink()
        else:
            host.replace(UNIT, UNIT_TEXT, 0o644)
            LINK.parent.mkdir(exist_ok=True)
            LINK.symlink_to(UNIT)
    except OSError as error:
        raise ApplyError(f"{error.filename}: {error.strerror}") from error


def _read_restrictions(host: Host) -> list[Restriction]:
    try:
        return read_restrictions(Source(None, "", host).read(), host)[0]
    except HaError:
        # The install names a silent agent, and each start closes its own ports.
        return []
