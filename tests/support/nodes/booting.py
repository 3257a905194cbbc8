"""Nodes that boot: systemd as process 1, cgroups of their own, and an ext4 disk that loses what was not synced at a power cut.

The nodes share this machine's kernel, and cannot change it. Files of their own stand in for the kernel's switches that agents and
osvc_ha use. systemd-nspawn gives a node no watchdog, and lets it load no module.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import struct
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from tests.support.nodes.namespaces import DISKS, UNSHARE, Contents, Machines, own_cgroups

INIT = Path(__file__).resolve().with_name("boot_init.py")
# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH: from then on nothing reaches the disk, not even the journal.
SHUTDOWN, NO_FLUSH = 0x8004587D, 2
UNITS = "/etc/systemd/system"
SWITCHES = """#!/bin/sh -e
own() { test -e "$1" || return 0; printf "$2" >"/run/${1##*/}"; mount --bind "/run/${1##*/}" "$1"; }
own /proc/sysrq-trigger ''
own /proc/sys/kernel/sysrq '1\\n'
own /proc/sys/kernel/panic '0\\n'
own /proc/sys/vm/overcommit_memory '0\\n'
own /sys/kernel/mm/transparent_hugepage/enabled 'always [madvise] never\\n'
/lib/systemd/systemd-sysctl --prefix=/vm/overcommit_memory --prefix=/kernel/panic
ssh-keygen -A
mknod /dev/loop-control c 10 237
for number in $(seq 0 63); do mknod /dev/loop$number b 7 $number; done
"""
EARLY = "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n"
FILES = {
    "/etc/lab-switches": SWITCHES,
    f"{UNITS}/lab-switches.service": f"{EARLY}[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -e /etc/lab-switches\n",
    # The kernel shows the word that was written in brackets.
    f"{UNITS}/lab-pages.path": "[Unit]\nAfter=lab-switches.service\n[Path]\nPathChanged=/run/enabled\n",
    f"{UNITS}/lab-pages.service": "[Service]\nExecStart=/bin/sh -c 'grep -qx always /run/enabled && echo [always] >/run/enabled; true'\n",
    # An agent that has lost its quorum writes there. In a container, poweroff ends that container alone.
    f"{UNITS}/lab-crash.path": "[Unit]\nAfter=lab-switches.service\n[Path]\nPathModified=/run/sysrq-trigger\n",
    f"{UNITS}/lab-crash.service": "[Service]\nExecStart=/bin/systemctl poweroff --force --force\n",
}
LINKS = {
    f"{UNITS}/sysinit.target.requires/lab-switches.service": f"{UNITS}/lab-switches.service",
    **{f"{UNITS}/paths.target.wants/{name}": f"{UNITS}/{name}" for name in ("lab-crash.path", "lab-pages.path")},
}
# A fresh Docker 29 keeps its images in containerd, and an upgraded one does not. Debian 12's Docker ignores the setting.
OWN_FILES = {"n2": {"/etc/docker/daemon.json": '{"features": {"containerd-snapshotter": true}}\n'}}
# Where this machine has bound its controllers to cgroup v1, agent 3 starts nothing without one of them.
HIERARCHIES = ("", "pids")


class BootingMachines(Machines):
    """Machines whose nodes run an image of boot_image.py."""

    def __init__(self, count: int, image: Path) -> None:
        super().__init__(count)
        self._image = image
        self._firmware: dict[str, int] = {}
        self._cgroups = [folder for hierarchy, folder in own_cgroups().items() if hierarchy in HIERARCHIES]

    def boot(self, name: str, contents: Contents, plugged: bool = True) -> None:
        """Returns when systemd answers. plugged: else the node has no address until ``plug``."""
        assert self._host.wait(lambda: not self._is_mounted(name), 60, 0.1), f"{name}: its disk is still in use"
        hosts = "".join(f"{address} {node}\n" for node, address in self.addresses.items())
        files = {**FILES, "/etc/hostname": f"{name}\n", "/etc/hosts": f"127.0.0.1 localhost\n{hosts}", **contents.files}
        files |= OWN_FILES.get(name, {})
        files["/etc/fstab"] = "cgroup /run/cgroup-v1/pids cgroup pids 0 0\n" if len(self._cgroups) > 1 else ""
        wanted = {"name": name, "disk": f"{DISKS}/{name}", "image": str(self._image), "mounts": contents.mounts, "files": files}
        wanted |= {"links": {**LINKS, **contents.links}, "cgroups": [str(folder / self.cgroup(name)) for folder in self._cgroups]}
        self._remove_cgroups(name)
        argv = [*UNSHARE[:3], *self._enter("switch", "-m"), *UNSHARE[3:], "--mount", sys.executable, "-B", str(INIT)]
        self._parents[name] = parent = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert parent.stdin is not None
        print(json.dumps(wanted), file=parent.stdin, flush=True)
        self._await_ready(name, parent)
        self._firmware[name] = self._inits[name]
        self._connect(name)
        if not plugged:
            self._ip("addr flush dev eth0", name)
        parent.stdin.close()
        assert self._host.wait(lambda: self._has_booted(name), 60, 0.1), (self.directory / f"{name}.log").read_text()[-2000:]

    def plug(self, name: str) -> None:
        """Give the node its address, as a VPN does when it is connected."""
        self._ip(f"addr add {self.addresses[name]}/24 dev eth0", name)

    def kill(self, name: str) -> None:
        """Cut the power. The cable goes first, so that no peer hears a connection close."""
        # A node that shuts down, as after Ctrl-C, loses its cable before its last process ends.
        if self.running(name) and f"port-{name}@" in self._host.run(self.outside(["ip", "link"])).out:
            self.cut(name)
            disk = os.open(f"/proc/{self._firmware[name]}/root{DISKS}/{name}.mounted", os.O_RDONLY)
            fcntl.ioctl(disk, SHUTDOWN, struct.pack("I", NO_FLUSH))
            os.close(disk)
        super().kill(name)

    def _on(self, name: str, env: Mapping[str, str]) -> tuple[str, ...]:
        nsenter, *words = super()._on(name, env)
        return (nsenter, "--cgroup", "--root", "--wd", *words)

    def _has_booted(self, name: str) -> bool:
        firmware = self._firmware[name]
        with contextlib.suppress(OSError):
            for pid in Path(f"/proc/{firmware}/task/{firmware}/children").read_text().split():
                if Path(f"/proc/{pid}/comm").read_text() == "systemd\n" and Path(f"/proc/{pid}/root/run/systemd/private").exists():
                    self._inits[name] = int(pid)
                    return True
        return False

    def _is_mounted(self, name: str) -> bool:
        """The kernel frees a loop device some time after the last process of its node."""
        disk = self.directory / name
        return disk.exists() and bool(self._host.run(["losetup", "--associated", str(disk)]).out)
