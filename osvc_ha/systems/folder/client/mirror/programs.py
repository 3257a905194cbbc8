"""Runs the programs that a mirror needs."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.confinement import SOURCE, TARGET, VANISHED, confine_folder
from osvc_ha.planner.errors import ApplyError

SECONDS = 120.0
LONGEST = 86400.0
RSYNC = ("rsync", "-aHAXS", "--no-devices", "--numeric-ids", "--delete", "--modify-window=-1")
STATES = Path("/proc/drbd")
GET_MODULE = "boot a kernel of Debian, or run on Ubuntu: apt-get install linux-image-extra-virtual linux-modules-extra-$(uname -r)"
KERNELS = Path("/lib/modules")
PACKAGES = {"drbdadm": "drbd-utils", "mkfs.ext4": "e2fsprogs", "losetup": "mount", "modprobe": "kmod"}


def run_program(host: Host, *argv: str | Path, seconds: float = SECONDS, good: tuple[int, ...] = (0,)) -> str:
    """Return what a program has printed. ApplyError with its own words if it fails."""
    done = host.run([str(word) for word in argv], seconds, env={**plain_environment("root"), "LC_ALL": "C"})
    if done.code not in good:
        raise ApplyError(f"{argv[0]}: {' '.join(done.words.splitlines()[:3])}")
    return done.out.strip()


def copy_tree(source: Path, target: Path, is_in_use: bool, host: Host) -> None:
    """Make a directory equal to another one, and put it on the disk. No link in either is followed.

    is_in_use: a later call follows, which finds the changes by the files' sizes and times.
    """
    # A write through mmap changes a file's time only once between two flushes.
    run_program(host, "sync", "--file-system", source, seconds=LONGEST)
    views = (*confine_folder(SOURCE, source), *confine_folder(TARGET, target))
    done = host.run([*views, *RSYNC, f"{SOURCE}/", f"{TARGET}/"], LONGEST)
    if done.code not in ((0, VANISHED) if is_in_use else (0,)):
        words = " ".join(done.words.splitlines()[:2]).replace(SOURCE, str(source)).replace(TARGET, str(target))
        raise ApplyError(f"the copy of {source} has failed: {words}")
    run_program(host, "sync", "--file-system", target, seconds=LONGEST)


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
        return f"its kernel {os.uname().release} has no DRBD; {GET_MODULE}"
    return "" if version.startswith("8.4") else f"it has DRBD {version}, and a mirror needs the kernel's own 8.4; remove drbd-dkms"


def explain_next_lack(host: Host) -> str:
    """Return why the kernel that was installed last could have no mirror after a boot; "" if it could."""
    kernels = sorted(KERNELS.glob("*/kernel"), key=lambda folder: folder.stat().st_mtime)
    for release in (folder.parent.name for folder in kernels[-1:]):
        if release != os.uname().release and not run_program(host, "modinfo", "-nk", release, "drbd", good=(0, 1)):
            return f"its next kernel {release} has no DRBD; {GET_MODULE}"
    return ""


def _list_missing_packages() -> list[str]:
    path = plain_environment("root")["PATH"]
    return [package for program, package in PACKAGES.items() if not shutil.which(program, path=path)]
