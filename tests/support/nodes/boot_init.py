"""The firmware of a node that boots: mounts its disk over the image, and hands over to systemd-nspawn.

Called by booting.py as node_init.py is by namespaces.py. A second line on standard input says that the network is plugged in.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

from tests.support.nodes.node_init import furnish, mount

# Room for Redis, MongoDB, etcd, PostgreSQL and the images of an application.
SIZE = "16G"
RESERVED_BYTES = 1 << 20
# mongod locks memory.
CAPABILITIES = "--capability=CAP_NET_ADMIN,CAP_IPC_LOCK"
# For the containers of a node.
CALLS = "--system-call-filter=add_key keyctl bpf"
VARIABLES = {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1", "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"}
NSPAWN = "systemd-nspawn --quiet --boot --register=no --keep-unit --resolv-conf=off --timezone=off --link-journal=no --console=read-only"


def overlay(image: str, disk: Path, root: Path) -> None:
    """On a full disk, overlayfs cannot make its work directory and becomes read-only. A real root does not, so a file reserves the room."""
    for name in ("upper", "work"):
        (disk / name).mkdir(exist_ok=True)
    with open(disk / "reserved", "wb") as reserved:
        # ext4 hands out freed blocks only after a commit.
        os.fsync(reserved.fileno())
        mount("-t", "overlay", "overlay", "-o", f"lowerdir={image},upperdir={disk}/upper,workdir={disk}/work", str(root))
        # On a full disk this takes what is left, and fails.
        with contextlib.suppress(OSError):
            os.posix_fallocate(reserved.fileno(), 0, RESERVED_BYTES)


def main() -> None:
    wanted = json.loads(sys.stdin.readline())
    for group in wanted["cgroups"]:
        Path(group).mkdir(parents=True, exist_ok=True)
        Path(group, "cgroup.procs").write_text("0")
    mount("-t", "proc", "proc", "/proc")
    disk, mounted, root = (Path(f"{wanted['disk']}{suffix}") for suffix in ("", ".mounted", ".root"))
    new = not disk.exists()
    if new:
        subprocess.run(["mkfs.ext4", "-q", disk, SIZE], check=True, stdout=subprocess.DEVNULL)
    for folder in (mounted, root):
        folder.mkdir(exist_ok=True)
    mount("-o", "loop", str(disk), str(mounted))
    overlay(wanted["image"], mounted, root)
    # Docker stacks no overlay on another one. It would copy the whole image for each container, as on no real node.
    for name in ("docker", "containerd"):
        (mounted / name).mkdir(exist_ok=True)
        mount("--mkdir", "--bind", str(mounted / name), str(root / "var/lib" / name))
    if new:
        if not os.fork():
            os.chroot(root)
            furnish(wanted)
            os._exit(0)
        assert os.wait()[1] == 0
        subprocess.run(["sync", "--file-system", mounted], check=True)
    print("ready", flush=True)
    sys.stdin.readline()
    with open(f"{disk}.log", "ab") as console:
        os.dup2(console.fileno(), 1)
        os.dup2(console.fileno(), 2)
    binds = [f"--bind-ro={source}:{target}" for target, source in wanted["mounts"].items()]
    argv = [*NSPAWN.split(), CAPABILITIES, CALLS, f"--machine={wanted['name']}", f"--directory={root}", *binds]
    os.execvpe(argv[0], argv, {"PATH": os.environ["PATH"], **VARIABLES})


if __name__ == "__main__":
    main()
