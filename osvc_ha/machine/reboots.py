"""The last resort: a reboot that waits for nothing, and the kernel's watchdog for when no process of ours can ask for one."""

from __future__ import annotations

import fcntl
import os
import struct
import syslog
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError

# It waits for no service and no disk. Unlike a crash, it leaves no kernel that needs a person.
REBOOT = ("reboot", "-f", "-n")
LOG_SECONDS = 1.0
DEVICE = Path("/dev/watchdog")
# With a 1 there the watchdog cannot be switched off, so an uninstall would reboot the node.
NO_WAY_OUT = Path("/sys/class/watchdog/watchdog0/nowayout")
# Longer than systemd needs to replace a node process that hangs, and than the stalls of a rented server.
WATCHDOG_SECONDS = 60
# WDIOC_SETTIMEOUT of linux/watchdog.h.
SET_TIMEOUT = 0xC0045706


def reboot_now(why: str, host: Host) -> None:
    """Reboot this machine, and leave the reason in the system's log."""
    syslog.openlog("osvc_ha")
    syslog.syslog(syslog.LOG_CRIT, f"rebooting this node, because {why}")
    with suppress(HaError):
        host.run(["journalctl", "--sync"], LOG_SECONDS)
    host.run(REBOOT)


class Watchdog:
    """Has the kernel reboot this machine unless it is fed. Without the device, or if another program has it, it does nothing."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._device: int | None = None
        # An earlier process may have left it running.
        self._may_run = True

    def feed(self) -> None:
        """Switch it on, or put off the reboot."""
        self._may_run = True
        with suppress(OSError):
            if self._device is None and self._host.read(NO_WAY_OUT) != "1\n":
                self._device = os.open(DEVICE, os.O_WRONLY | os.O_CLOEXEC)
                fcntl.ioctl(self._device, SET_TIMEOUT, struct.pack("i", WATCHDOG_SECONDS))
            if self._device is not None:
                os.write(self._device, b".")

    def switch_off(self) -> None:
        """End the watch. The kernel goes on watching after any other close of the device."""
        if self._may_run:
            self.feed()
        self._may_run = False
        if self._device is not None:
            with suppress(OSError):
                os.write(self._device, b"V")
            os.close(self._device)
            self._device = None
