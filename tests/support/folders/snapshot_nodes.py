"""A folder by snapshots on three nodes without an agent. Each has an ext4 disk for its folders, which forgets what was not synced."""

import fcntl
import json
import os
import re
import shlex
import shutil
import struct
import subprocess
import sys
import time
from pathlib import Path

from osvc_ha.lab.processes import wait_until
from tests.support.folders import folder_nodes
from tests.support.folders.folder_nodes import DATA, HOME
from tests.support.nodes import namespaces
from tests.support.nodes.booting import NO_FLUSH, SHUTDOWN

MODULE = Path(f"/lib/modules/{os.uname().release}/kernel/fs/btrfs")
NEEDS = {
    "btrfs-progs": shutil.which("mkfs.btrfs"),
    "btrfs in the kernel": "btrfs" in Path("/proc/filesystems").read_text() or MODULE.exists(),
    "loop devices": os.path.exists("/dev/loop-control"),
    "cgroup v2": "" in namespaces.own_cgroups(),
}
WHY_NOT = folder_nodes.WHY_NOT or next((f"no {name}" for name, found in NEEDS.items() if not found), "")
FOLDERS, DISK, LOG = os.path.dirname(HOME), f"{HOME}/btrfs", "/run/osvc_ha/snapshots/log"
BANK = str(Path(__file__).with_name("bank.py"))
SENDERS = "pgrep -f '^[^ ]*python.* -m .*snapshots[.]sender'"
# Until its exec, a child of the sender has the same command line.
SENDER = f"{SENDERS} --oldest"


class Nodes(folder_nodes.Nodes):
    """disks: a directory for their files; by default they are in memory."""

    def __init__(self, *keywords, machines=None, size="3G", disks=None):
        machines = machines or namespaces.Machines(3)
        self.disks = {name: (disks or machines.directory) / f"{name}.ext4" for name in machines.names}
        self.devices = {}
        for disk in self.disks.values():
            subprocess.run(["mkfs.ext4", "-qm0", "-Elazy_itable_init=0,lazy_journal_init=0", disk, size], check=True, capture_output=True)
        super().__init__("method=snapshots", *keywords, machines=machines)

    def boot(self, *names):
        for name in names:
            listing = ["losetup", "--associated", self.disks[name]]
            wait_until(f"the disk of {name} is free", lambda listing=listing: not subprocess.check_output(listing), 60)
        super().boot(*names)

    def prepare(self, name):
        """Mount its disk before its ssh server starts."""
        # Each stream starts root's shell, and this machine's file may take longer than a round.
        self.file(name, "/root/.bashrc").write_text("")
        attach = ["losetup", "--find", "--show", "--direct-io=on", self.disks[name]]
        device = self.devices[name] = subprocess.check_output(attach, text=True, stderr=subprocess.DEVNULL).strip()
        try:
            self.sh(name, f"mount --mkdir -o noatime {device} {FOLDERS} && mount -t cgroup2 none /sys/fs/cgroup")
        finally:
            # While it is mounted, this only makes it go at the unmount.
            subprocess.run(["losetup", "--detach", device], check=True)

    def cut_power(self, name):
        self.machines.cut(name)
        disk = os.open(self.file(name, FOLDERS), os.O_RDONLY)
        fcntl.ioctl(disk, SHUTDOWN, struct.pack("I", NO_FLUSH))
        os.close(disk)
        self.machines.kill(name)

    def cgroup(self, name):
        """The cgroup of the node's container, as the node sees it. As under an agent, it is alone in its parent."""
        own = next(line[3:] for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
        return f"/sys/fs/cgroup{own.rstrip('/')}/{self.machines.cgroup(name)}/resource/container"

    def contain(self, name, *argv, folder=DATA):
        """Start a program as an engine would: in a cgroup, and in a mount namespace with the folder at /mnt."""
        cgroup = self.cgroup(name)
        inner = shlex.join(("unshare", "--mount", "sh", "-ec", f'mount --bind {folder} /mnt; cd /mnt; exec "$@"', "sh", *argv))
        return self.machines.spawn(name, ["sh", "-ec", f"mkdir -p {cgroup}; echo $$ >{cgroup}/cgroup.procs; exec {inner}"])

    def end_container(self, name, process):
        self.sh(name, f'cd {self.cgroup(name)}; while pids=$(cat cgroup.procs); test -n "$pids"; do kill -9 $pids; sleep 0.05; done')
        process.wait(30)

    def newest(self, name):
        """The path of the snapshot that a node's record names."""
        (number, _, nonce), serial, _ = json.loads(self.file(name, f"{HOME}/record.json").read_text())["copy"]
        return f"{DISK}/snapshots/{number}.{nonce}.{serial}"

    def listing(self, name):
        """Of the folder where it is active, and else of the snapshot that a start would take."""
        folder = DATA if self.file(name, "/run/osvc_ha/folders/prod.files/orders.json").exists() else self.newest(name)
        return self.sh(name, f"cd {folder} && {folder_nodes.LISTING}")

    def count_received(self, name):
        return int(self.sh(name, "cat /sys/class/net/eth0/statistics/rx_bytes"))

    def read_lag(self, active, standby):
        return int(re.search(rf"copy on {standby}: at most (\d+) s", self.do(active, "status"))[1])

    def open_bank(self, name, folder=DATA):
        """Start MariaDB and its client, which fails unless the sum is right and each row has its file.

        Returns their process, and the time of the last transfer that they have found.
        """
        self.sh(name, "rm -f /run/bank /run/committed")
        process, found = self.contain(name, sys.executable, BANK, folder=folder), self.file(name, "/run/bank")
        wait_until("the bank", lambda: process.poll() is not None or found.exists(), 120)
        assert process.poll() is None, (self.machines.directory / f"{name}.log").read_text()[-3000:]
        return process, float(found.read_text())

    def cut_under_bank(self, active, heir, bank, after):
        """Cut the active node's power some seconds into a round. Return the heir's bank, and the seconds lost and shown by the status."""
        self.copied(active)
        with self.file(active, "/run/committed").open() as commits:
            self.await_transfers(active, after)
            shown = self.read_lag(active, heir)
            self.cut_power(active)
            last = float(commits.read().split()[-1])
        bank.wait(30)
        self.do(heir, "start")
        bank, newest = self.open_bank(heir)
        self.boot(active)
        return bank, max(0.0, last - newest), shown

    def cut_standby(self, active, standby, after):
        """Cut a standby's power some seconds into a round, and open the bank on the snapshot that it has after its boot."""
        confirmed = time.monotonic()
        self.copied(active)
        self.await_transfers(active, after)
        self.cut_power(standby)
        self.machines.part(active, standby)
        self.boot(standby)
        self.sh(standby, f"mount -o loop {DISK}.img {DISK} && btrfs subvolume snapshot {self.newest(standby)} {DISK}/try")
        bank, newest = self.open_bank(standby, f"{DISK}/try")
        assert newest > confirmed - 0.5, "it has lost a snapshot that it had confirmed"
        self.end_container(standby, bank)
        self.sh(standby, f"btrfs subvolume delete {DISK}/try && umount {DISK}")
        self.machines.heal(active)

    def await_transfers(self, name, seconds):
        until, told = time.monotonic() + seconds, self.file(name, "/run/committed")
        wait_until("later transfers", lambda: float(["0", *told.read_text().split()][-1]) > until, 60)
