"""Has systemd start the guard before each start of the agent's daemon."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.admin.install.kernel import MODULE, WATCHDOG
from osvc_ha.agents.jobs.process import SYSTEMD
from osvc_ha.cluster.agent_words import UNITS
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step

DROP_INS = {agent: Path(f"/etc/systemd/system/{unit}.service.d/osvc-ha-hold.conf") for agent, unit in UNITS.items()}
# Not by /etc/modules-load.d, which skips the module on Ubuntu, and could take the place of a real watchdog that loads later.
TEXT = f"""# Written by `osvc-ha install`.
[Service]
ExecStartPre=-/bin/sh -c 'test -e {WATCHDOG} || modprobe --quiet {MODULE}'
ExecStartPre=-{PROGRAM} hold
"""
RELOAD_SECONDS = 90.0


def plan_steps(agent: str, gone: bool, host: Host) -> Iterator[Step]:
    """Yield the steps. gone: for an uninstall."""
    if gone:
        yield from (Step("remove", str(file), "osvc_ha is removed from this node") for file in DROP_INS.values() if file.exists())
    elif SYSTEMD.is_dir() and host.read(DROP_INS[agent]) != TEXT:
        yield Step("drop-in", str(DROP_INS[agent]), "is missing or outdated, so the agent would start without the guard")


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    file = Path(step.on)
    if step.do == "remove":
        host.remove(file)
        host.remove_directory(file.parent)
    else:
        host.replace(file, TEXT, 0o644)
    done = host.run(["systemctl", "daemon-reload"], RELOAD_SECONDS)
    if done.code:
        raise ApplyError(f"systemctl daemon-reload: {done.words}; repeat that command")
