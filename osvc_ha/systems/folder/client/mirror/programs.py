"""Runs the programs that a mirror needs."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.planner.errors import ApplyError

SECONDS = 120.0
STATES = Path("/proc/drbd")
PACKAGES = {"drbdadm": "drbd-utils", "mkfs.ext4": "e2fsprogs", "losetup": "mount", "modprobe": "kmod"}


def run_program(host: Host, *argv: str | Path, seconds: float = SECONDS, good: tuple[int, ...] = (0,)) -> str:
    """Return what a program has printed. ApplyError with its own words if it fails."""
    done = host.run([str(word) for word in argv], seconds, env={**plain_environment("root"), "LC_ALL": "C"})
    if done.code not in good:
        raise ApplyError(f"{argv[0]}: {' '.join(done.words.splitlines()[:3])}")
    return done.out.strip()


def load_modules(host: Host) -> None:
    """Load what the kernel lacks. ``explain_lack`` says if that has failed."""
    for module, sign in (("drbd", STATES), ("loop", Path("/dev/loop-control"))):
        if not sign.exists() and not _list_missing_packages():
            run_program(host, "modprobe", module, good=(0, 1))


def explain_lack(host: Host) -> str:
    """Return why this node cannot have a mirror; "" if it can."""
    if missing := _list_missing_packages():
        return f"it lacks {' and '.join(missing)}; run there: apt-get install --no-install-recommends {' '.join(missing)}"
    version = (host.read(STATES) or "").partition(" (")[0].removeprefix("version: ")
    if not version:
        return f"its kernel {os.uname().release} has no DRBD; install a kernel of Debian, or Ubuntu's linux-modules-extra"
    return "" if version.startswith("8.4") else f"it has DRBD {version}, and a mirror needs the kernel's own 8.4; remove drbd-dkms"


def _list_missing_packages() -> list[str]:
    path = plain_environment("root")["PATH"]
    return [package for program, package in PACKAGES.items() if not shutil.which(program, path=path)]
