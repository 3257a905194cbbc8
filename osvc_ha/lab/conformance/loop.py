"""A disk in a file, behind a loop device. All cases of a run share it."""

from __future__ import annotations

import os
import shutil
import subprocess

from osvc_ha.lab.conformance.subject import Keywords, Place
from osvc_ha.planner.errors import ApplyError

MEGABYTES = 32
SECONDS = 60.0


def needs_root(given: Keywords) -> str:
    """Return why this process cannot mount; "" when it can."""
    return "" if os.geteuid() == 0 else "mounting needs root: run this as root"


def lacks_loop(**programs: str) -> str:
    """Return why this machine has no loop devices, and what to do; "" when it has. programs: others that are needed -> Debian's package."""
    absent = sorted({package for name, package in {"losetup": "mount", **programs}.items() if shutil.which(name) is None})
    if absent:
        return f"not installed: {', '.join(absent)}; apt-get install {' '.join(absent)}"
    if why := needs_root({}):
        return why
    free = subprocess.run(["losetup", "--find"], capture_output=True, text=True, timeout=SECONDS, check=False)
    return f"no loop device is free ({free.stderr.strip()}): modprobe loop" if free.returncode else ""


def attach(place: Place) -> str:
    """Return the loop device. The first call creates it."""
    noted = place.beside / "device"
    if not noted.exists():
        place.beside.mkdir(exist_ok=True)
        with open(place.beside / "image", "wb") as image:
            image.truncate(MEGABYTES << 20)
        noted.write_text(run_program("losetup", "--find", "--show", str(place.beside / "image")), encoding="utf-8")
    return noted.read_text(encoding="utf-8")


def detach(place: Place) -> None:
    """Free the loop device."""
    if (place.beside / "device").exists():
        run_program("losetup", "--detach", attach(place))


def run_program(*argv: str) -> str:
    """Run a program and return its output. ApplyError with its error message when it fails."""
    done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS, check=False)
    if done.returncode:
        raise ApplyError(f"{' '.join(argv)}: {done.stderr.strip()}")
    return done.stdout.strip()
