"""Real Podman and Docker on lab nodes: control groups, a runtime that runs here, and images of this machine's own programs."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from tests.support.nodes.namespaces import Machines
from tests.support.nodes.node_init import HIDDEN_CGROUPS


@dataclass(frozen=True)
class Image:
    """One program of this machine, under the names that it has in the image. find: where it is, or "". command: what it runs by itself."""

    name: str
    find: Callable[[], str]
    programs: tuple[str, ...]
    command: str = "[]"


REDIS = Image("localhost/redis:lab", lambda: shutil.which("redis-server") or "", ("redis-server", "redis-sentinel"))
MONGO = Image("localhost/mongo:lab", find_mongod, ("mongod",))
IMAGE = REDIS.name
KINDS = "cpu cpuacct cpuset memory devices freezer blkio pids"
# crun, Podman's usual runtime, fails where control groups are hybrid; overlays cannot be stacked on the node's own; and
# Podman asks for more files and processes than a container that this machine may be is allowed.
CONTAINERS_CONF = """[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
"""
STORAGE_CONF = """[storage]
driver = "vfs"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
"""
# Where a node's control groups are a file system in memory (node_init.py), Podman needs the kernel's.
# Each node gets a subtree. Its running processes move there, but not the commands that a test starts later.
# At the machine's root, the servers of all nodes would share one opensvc.slice, and the CPU time of a single `om` command.
HYBRID = f"""node=$1
join() {{
    mount --mkdir -t cgroup -o $2 cgroup /run/hierarchy
    above=/run/hierarchy$(grep "[:=]$1:" /proc/self/cgroup | cut -d: -f3)
    mkdir -p "$above/$node"
    test $1 != cpuset || cp "$above/cpuset.cpus" "$above/cpuset.mems" "$above/$node"
    mount --mkdir --bind "$above/$node" /sys/fs/cgroup/$1
    umount /run/hierarchy
}}
test ! -e /sys/fs/cgroup/cpu/system.slice || exit 0
for kind in {KINDS}; do join $kind $kind; done
join systemd none,name=systemd
# runc takes the first mount of each hierarchy, even a hidden one.
umount --lazy --no-canonicalize {HIDDEN_CGROUPS}
mkdir -p /sys/fs/cgroup/cpu/system.slice
for pid in $(ps -eo pid=); do echo $pid >/sys/fs/cgroup/cpu/system.slice/cgroup.procs || test ! -e /proc/$pid; done
"""
UNIFIED = "test -e /sys/fs/cgroup/cgroup.procs || mount -t cgroup2 cgroup2 /sys/fs/cgroup\n"
# Agent 3 names a relative cgroup for a container. runc resolves that from its own cgroup, which has to be in the node's subtree.
DOCKERD = f"""test -e /sys/fs/cgroup/cgroup.procs || for kind in {KINDS} systemd; do echo $$ >/sys/fs/cgroup/$kind/cgroup.procs; done
setsid dockerd >/var/log/dockerd.log 2>&1 </dev/null &
"""
# Docker 20.10 makes a picture of a folder as Podman does; "build" wants a plugin of newer clients.
IMAGE_SCRIPT = """engine=$1 image=$2 command=$3 program=$(readlink -f "$4"); shift 4
rm -rf /root/image && mkdir -p /root/image/bin /root/image/tmp && cd /root/image
cp -L --parents "$program" /etc/nsswitch.conf /etc/ld.so.cache $(ldd "$program" /bin/sh 2>/dev/null | grep -o '/[^ ]* ' | sort -u) .
for name; do ln -s "$program" "bin/$name"; done
echo "$image" >index.html
tar -c . | $engine import --change 'ENV PATH=/bin' --change "CMD $command" - "$image"
rm -rf /root/image
"""
DOCTOR = Path(__file__).resolve().parents[3] / "docs" / "doctor.md"
# Agent 3 names a systemd slice whatever the cgroup manager is, and without systemd there is none (om3, drivers/rescontainerocibase).
NO_SLICE = """#!/usr/bin/python3 -IBS
import os, sys
words = ["podman", *sys.argv[1:]]
if "--cgroup-parent" in words:
    at = words.index("--cgroup-parent")
    del words[at : at + 2]
os.execv("/usr/bin/podman", words)
"""
NO_SLICE_AT = "/usr/local/libexec/podman"
# Agent 2.1 has no process groups where this file says that it is in a container, and without them its podman driver
# raises (core/objects/pg.py, drivers/resource/container/docker).
NO_CONTAINER = """import os.path
_exists = os.path.exists
os.path.exists = lambda path: path != "/.dockerenv" and _exists(path)
"""


def why_not(image: Image = REDIS) -> str:
    """The reason such containers cannot run here; empty when they can."""
    missing = [name for name in ("podman", "runc") if shutil.which(name) is None]
    missing += [] if image.find() else [image.programs[0]]
    return f"no {' and no '.join(missing)}" if missing else ""


def why_not_docker() -> str:
    """The reason that Docker cannot run here; empty when it can."""
    return "" if shutil.which("dockerd") and shutil.which("docker") else "no dockerd"


def wrapper() -> str:
    """What docs/doctor.md has people put before Podman for agent 3; only what it runs then is ours."""
    found = re.search(r"^```sh\n(#!/bin/sh\n.+?)^```$", DOCTOR.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    assert found is not None and found[1].count("exec /usr/bin/podman") == 1
    return found[1].replace("/usr/bin/podman", NO_SLICE_AT)


def configure(machines: Machines, name: str) -> None:
    """Let a node run containers."""
    unified = Path("/sys/fs/cgroup/cgroup.controllers").exists()
    files = {"/etc/containers/containers.conf": CONTAINERS_CONF, "/etc/containers/storage.conf": STORAGE_CONF}
    files.update({"/usr/local/bin/podman": wrapper(), NO_SLICE_AT: NO_SLICE})
    if Path("/.dockerenv").exists():
        files["/usr/share/opensvc/sitecustomize.py"] = NO_CONTAINER
    for path, text in files.items():
        _run(machines, name, ["sh", "-c", f'mkdir -p {Path(path).parent} && printf %s "$1" > {path}', "sh", text])
    _run(machines, name, ["chmod", "755", "/usr/local/bin/podman", NO_SLICE_AT])
    _run(machines, name, ["sh", "-ec", UNIFIED if unified else HYBRID, "sh", machines.cgroup(name)])


def prepare(machines: Machines, name: str, image: Image = REDIS) -> None:
    """The same, and build the image there."""
    configure(machines, name)
    build(machines, name, "podman", image)


def build(machines: Machines, name: str, engine: str, image: Image) -> None:
    """An image for podman or docker on a node, in place of one that it would fetch."""
    argv = ["sh", "-ec", IMAGE_SCRIPT, "sh", engine, image.name, image.command, image.find(), *image.programs]
    _run(machines, name, argv, seconds=60.0)


def web_image(engine: str, name: str) -> str:
    """The commands that make an image which serves its own files on port 80, and ends at SIGTERM."""
    command = """CMD ["/busybox", "sh", "-c", "trap exit TERM; /busybox httpd -f -h / & wait"]"""
    files = "cd $(mktemp -d); chmod 755 .; cp /bin/busybox .; for name in bin lib lib64; do ln -s usr/$name; done"
    return f"{files}; tar -c . | {engine} import --change '{command}' - {name}"


def run_docker(machines: Machines, name: str) -> None:
    """Docker's daemon, as a node has it that runs Docker."""
    configure(machines, name)
    start_docker(machines, name)


def start_docker(machines: Machines, name: str) -> None:
    """The daemon alone, on a node that is configured."""
    # A newer client from elsewhere refuses options that this daemon knows.
    _run(machines, name, ["sh", "-c", "test ! -e /usr/bin/docker || ln -sf /usr/bin/docker /usr/local/bin/docker"])
    _run(machines, name, ["sh", "-c", DOCKERD])
    ready = Host().wait(lambda: machines.run(name, ["docker", "version"]).code == 0, 60.0, every=0.5)
    assert ready, machines.run(name, ["tail", "/var/log/dockerd.log"]).out


def _run(machines: Machines, name: str, argv: list[str], seconds: float = 30.0) -> None:
    done = machines.run(name, argv, seconds=seconds)
    assert done.code == 0, f"{name}: {argv[:2]}: {done.words}"
