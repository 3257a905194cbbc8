"""Lets this machine come back by itself: after a panic of its kernel, and by a watchdog."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step

PANIC = Path("/proc/sys/kernel/panic")
PANIC_FILE = Path("/etc/sysctl.d/60-osvc-ha-kernel.panic.conf")
# Time for a serial console to show the panic.
PANIC_SECONDS = 5
WATCHDOG = Path("/dev/watchdog")
MODULE = "softdog"


def plan_steps(gone: bool, host: Host) -> Iterator[Step]:
    """Yield the steps. gone: for an uninstall, which leaves the running kernel as it is."""
    if gone:
        if PANIC_FILE.exists():
            yield Step("remove", str(PANIC_FILE), "osvc_ha is removed from this node")
        return
    if not os.access(PANIC, os.W_OK):
        # The node is a container, and the kernel belongs to its host.
        return
    if (host.read(PANIC) or "").strip() == "0":
        yield Step("sysctl", "kernel.panic", "is 0, so after a panic this machine would stay down", (("value", str(PANIC_SECONDS)),))
    if not WATCHDOG.exists() and shutil.which("modprobe") and not host.run(["modprobe", "--dry-run", MODULE]).code:
        yield Step("load", MODULE, f"there is no {WATCHDOG}, so nothing would reboot this machine when it hangs")


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    if step.do == "remove":
        host.remove(PANIC_FILE)
    elif step.do == "sysctl":
        host.replace(PANIC_FILE, f"# Written by `osvc-ha install`.\nkernel.panic = {PANIC_SECONDS}\n", 0o644)
        try:
            PANIC.write_text(f"{PANIC_SECONDS}\n")
        except OSError as error:
            raise ApplyError(f"{PANIC}: {error.strerror}") from error
    else:
        done = host.run(["modprobe", MODULE])
        if done.code:
            raise ApplyError(f"modprobe {MODULE}: {done.words}; fix that, or forbid the module in /etc/modprobe.d")
