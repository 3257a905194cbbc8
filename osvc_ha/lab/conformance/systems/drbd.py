"""How ``osvc-ha conformance`` tries DRBD: a resource on a loop device, whose peer does not exist. It needs a kernel with DRBD."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.lab.conformance.loop import SECONDS, attach, detach, lacks_loop, run_program
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.conformance.verdict import Failed

PROC = Path("/proc/drbd")
RES = "osvc-ha-conformance"
# The last minor that DRBD 8.4 creates by itself (minor_count).
MINOR = 31
METADATA_BYTES = 1 << 20
# drbdadm requires that an interface has one of the addresses.
CONFIG = """global {{ usage-count no; }}
resource {res} {{
    device /dev/drbd{minor}; disk {disk}; meta-disk internal;
    on {here} {{ address 127.0.0.1:{port}; }}
    on off {{ address 127.0.0.2:{other}; }}
}}
"""
NO_PROGRAM = "the kernel promotes the resource, so there is no program that could hang"


@dataclass(frozen=True)
class Role:
    """The role Primary, which exists in the kernel alone."""

    def parts(self, home: Path) -> tuple[str, ...]:
        """Return the role, if it is Primary."""
        text = PROC.read_text(encoding="utf-8")
        line = re.search(rf"^ *{MINOR}: .*\bro:(\w+)", text, re.MULTILINE)
        if not text.startswith("version: 8"):
            # DRBD 9 lists no resources in /proc/drbd.
            reported = subprocess.run(["drbdsetup", "role", RES], capture_output=True, text=True, timeout=SECONDS, check=False)
            line = re.match(r"(\w+)", reported.stdout)
        return ("Primary",) if line and line.group(1) == "Primary" else ()

    def lasting(self, home: Path) -> tuple[str, ...]:
        """Return all parts, because each one has to last."""
        return self.parts(home)

    def describe(self, part: str) -> str:
        """Describe the resource for a report."""
        return f"{RES} is {part}"

    def end(self, home: Path) -> None:
        """Demote it by hand."""
        if self.parts(home):
            run_program(_locate_drbdadm(home), "secondary", RES)

    def hang(self, home: Path, beside: Path) -> AbstractContextManager[None]:
        """Say that DRBD cannot be made to hang."""
        raise Failed("something that can hang", NO_PROGRAM)


def _locate_drbdadm(home: Path) -> str:
    """Return a drbdadm that reads this resource's file and none of the node's."""
    return str(home.with_name("beside") / "drbdadm")


def _make_keywords(place: Place) -> Keywords:
    return {
        "res": RES,
        "config_dir": str(place.home),
        "drbdadm": _locate_drbdadm(place.home),
        "device": f"/dev/drbd{MINOR}",
        "fencing": "off",
        "connect_timeout": "1",
        # The peer does not exist.
        "allow_promote_alone": "true",
        "provision_alone": "true",
        "runtime_dir": str(place.home / "run"),
    }


def _find_lack(given: Keywords) -> str:
    if not PROC.exists():
        return "there is no DRBD in this kernel (no /proc/drbd): modprobe drbd, or run this on a node that has it"
    why = lacks_loop(drbdadm="drbd-utils")
    taken = re.search(rf"^ *{MINOR}: cs:(?!Unconfigured)", PROC.read_text(encoding="utf-8"), re.MULTILINE)
    if taken and not why:
        return f"/dev/drbd{MINOR} is in use: drbdadm down its resource, or run this on another node"
    return why


def _make_resource(place: Place, keywords: Keywords) -> None:
    """Create the metadata, bring the resource up, and declare the local data valid, as PROVISION does."""
    _forget_resource(place)
    for words in (("create-md", "--force"), ("up",), ("primary", "--force"), ("secondary",)):
        run_program(_locate_drbdadm(place.home), *words, RES)


def _forget_resource(place: Place) -> None:
    """Remove the resource from the kernel."""
    text = CONFIG.format(
        res=RES,
        minor=MINOR,
        disk=attach(place),
        here=os.uname().nodename,
        port=place.ports[0],
        other=place.ports[1],
    )
    file = place.home / f"{RES}.res"
    file.write_text(text, encoding="utf-8")
    script = Path(_locate_drbdadm(place.home))
    script.write_text(f'#!/bin/sh\nexec drbdadm -c {shlex.quote(str(file))} "$@"\n', encoding="utf-8")
    script.chmod(0o755)
    run_program(_locate_drbdadm(place.home), "down", RES)


def _wipe_metadata(place: Place) -> None:
    run_program(_locate_drbdadm(place.home), "down", RES)
    # Internal metadata is at the end of the disk. `wipe-md` would ask for a confirmation.
    with open(attach(place), "r+b") as disk:
        disk.seek(-METADATA_BYTES, os.SEEK_END)
        disk.write(bytes(METADATA_BYTES))


def _remove_resource(place: Place) -> None:
    if place.home.exists():
        _forget_resource(place)
    detach(place)


DRBD = Subject(
    system="drbd",
    about="a resource on a loop device, minor 31, whose peer does not exist; it is up while it is Primary",
    wants="root, a kernel with DRBD, drbd-utils, losetup",
    keywords=_make_keywords,
    # Not drbdsetup: without it the role cannot be read at all.
    programs=("drbdadm",),
    wrong=("port", "ssh"),
    owned=(),
    theirs=(f"{RES}.res",),
    body=Role(),
    # drbdadm-dump is the driver's copy of the whole configuration, which belongs to the node.
    stays=("*.res", "drbdadm-dump"),
    never={"hung_status": NO_PROGRAM, "hung_stop": NO_PROGRAM, "hung_start": NO_PROGRAM},
    lacking=_find_lack,
    prepare=_make_resource,
    bare=_wipe_metadata,
    finish=_remove_resource,
)
SUBJECTS = {"drbd": DRBD}
