"""A mirror on three nodes with their own kernels, real DRBD and real ssh, and no agent. Each has one ext4 disk for its folders."""

import json
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.lab.uml import guest
from osvc_ha.lab.uml.lab import Lab
from osvc_ha.planner.errors import ApplyError
from tests.support.folders import mirror_programs
from tests.support.folders.folder_nodes import DATA, HOME

FOLDERS = str(Path(HOME).parent)
PROGRAMS = f"{sys.executable} -S {mirror_programs.__file__}"
SECONDS = 240.0
SSH_CONFIG = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\nIdentityFile /etc/ssh/lab\n"
SSHD_CONFIG = "HostKey /etc/ssh/lab\nAuthorizedKeysFile /etc/ssh/lab.pub\nStrictModes no\nUsePAM yes\nSubsystem sftp internal-sftp\n"
# Each login starts root's shell, and this machine's files for it may take seconds there.
SSHD = """rm -f /root/.bashrc /root/.ssh/*; : >/etc/pam.d/sshd
for step in auth account session; do echo "$step required pam_permit.so" >>/etc/pam.d/sshd; done
cp /ctl/etc/lab /ctl/etc/lab.pub /ctl/etc/ssh_config /ctl/etc/sshd_config /etc/ssh/; chmod 600 /etc/ssh/lab
mkdir -p /run/sshd; /usr/sbin/sshd
"""


def make_ssh_files(directory):
    """Return the files with which each node logs in to the others."""
    key = directory / "key"
    if not key.exists():
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    keys = {"lab": key.read_text(), "lab.pub": key.with_suffix(".pub").read_text()}
    return {**keys, "ssh_config": SSH_CONFIG, "sshd_config": SSHD_CONFIG}


class MirrorLab(Lab):
    """keywords: of each call."""

    memory, disk = 320, 8192
    poll_seconds = 0.3
    patience = SECONDS

    def __init__(self, *keywords):
        super().__init__({}, "dont-care")
        self.keywords = ("method=mirror", *keywords)
        self._numbers = 1

    def files(self, name):
        known = guest.files(self.names, {}, "")
        mount = f"mkdir -p {FOLDERS}; blkid /dev/ubda >/dev/null || mkfs.ext4 -qm0 -Eassume_storage_prezeroed=1 /dev/ubda"
        furnish = f"rm -f /etc/drbd.d/*.res; cp /ctl/etc/osvc-ha {PROGRAM}\n{mount}; mount -o noatime /dev/ubda {FOLDERS}\n{SSHD}"
        return {**{file: known[file] for file in ("hosts", "remote", "osvc-ha")}, **make_ssh_files(self.directory), "furnish": furnish}

    def start_daemons(self, name):
        """The init script has started sshd."""

    def sh(self, name, script):
        return self.nodes[name].must(script, SECONDS)

    def alive(self):
        return [name for name in self.names if self.nodes[name].alive]

    def write_snapshot(self, name, lost=(), service="files"):
        """Return the file with the cluster as a node sees it. lost: nodes that have power, and that this node's agent misses."""
        alive = set(self.alive()) - set(lost)
        nodes = {node: {"alive": node in alive, "labels": {"osvc_ha_address": self.nodes[node].address}} for node in self.names}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": name, "cluster": {"id": "lab", "name": "lab"}}
        objects = {f"prod/svc/{service}": {"scope": self.names, "instances": {}, "config": {}}}
        snapshot = f"cluster-{time.monotonic_ns()}.json"
        (self.nodes[name].shared / snapshot).write_text(json.dumps({**head, "nodes": nodes, "objects": objects}))
        return f"/ctl/{snapshot}"

    def attempt(self, name, verb, *keywords, lost=(), service="files"):
        pairs = {pair.partition("=")[0]: pair for pair in (*self.keywords, *keywords)}
        given = " ".join(f"--set={pair}" for pair in pairs.values())
        words = f"resource folder {verb} --service=prod/svc/{service} --snapshot={self.write_snapshot(name, lost, service)} {given}"
        return self.nodes[name].run(f"{PROGRAM} {words}", SECONDS)

    def do(self, name, verb, *keywords, **view):
        done = self.attempt(name, verb, *keywords, **view)
        assert done.code == 0, f"{done}\n{self.describe()}"
        return done.out + done.err

    def describe(self):
        """For a failure: what DRBD and the senders say."""
        script = "hostname; cat /proc/drbd /run/osvc_ha/folders/*/*/*.report; tail -n 15 /run/osvc_ha/mirrors/log /ctl/writer.log"
        script += "; dmesg | grep -E 'drbd|loop' | tail -n 12"
        return "\n".join(self.nodes[name].run(script).out for name in self.alive())

    def expect(self, what, condition):
        try:
            return self.until(what, condition, bool, self.patience)
        except ApplyError as error:
            raise ApplyError(f"{error}\n{self.describe()}") from error

    def read_holders(self, name, service="files"):
        """Return the nodes that have every write, as this one has recorded."""
        return json.loads(self.nodes[name].read(f"{FOLDERS}/prod.{service}/mirror.json") or '{"pairing": [0, 0, []]}')["pairing"][2]

    def read_partner(self, name):
        pair = json.loads(self.nodes[name].read(f"{HOME}/mirror.json"))["pairing"][3]
        return next(node for node in (*pair, *self.names) if node != name)

    def set_round_trip(self, seconds):
        for name in self.alive():
            self.sh(name, f"modprobe sch_netem; tc qdisc replace dev vec0 root netem delay {500 * seconds:g}ms")

    @contextmanager
    def far_away(self, name):
        """So that no node chooses this one as its partner. On a busy machine, any node may seem the nearest."""
        self.sh(name, "modprobe sch_netem; tc qdisc replace dev vec0 root netem delay 200ms")
        yield
        self.sh(name, "tc qdisc del dev vec0 root")

    def await_holders(self, *holders, service="files"):
        """Wait until all living nodes have recorded these."""
        return self.expect(f"copies on {holders}", lambda: all(self.read_holders(name, service) == list(holders) for name in self.alive()))

    def read_confirmed(self):
        """Map each number that a node has confirmed to the time at which its file was closed."""
        files = (node.shared / "confirmed" for node in self.nodes.values())
        lines = (line for file in files if file.exists() for line in file.read_text().splitlines(True) if line.endswith("\n"))
        return {int(line.split()[0]): float(line.split()[1]) for line in lines}

    def begin_writing(self, name, pause=0.05):
        self._numbers += 10**6
        self.sh(name, f"setsid {PROGRAMS} write {self._numbers} {pause} >/ctl/writer.log 2>&1 & echo $! >/run/writer.pid")
        self.await_writes()

    def await_writes(self, count=5):
        before = len(self.read_confirmed())
        return self.expect("more writes", lambda: len(self.read_confirmed()) >= before + count)

    def list_losses(self, name):
        """Return the confirmed numbers without a row there, and those without their file."""
        confirmed = self.read_confirmed().keys()
        rows, files = json.loads(self.sh(name, f"{PROGRAMS} check"))
        return sorted(confirmed - set(rows)), sorted(confirmed - set(files))

    def end_writing(self, name):
        self.sh(name, "kill -9 -$(cat /run/writer.pid); while pgrep -wr R,S,D -g $(cat /run/writer.pid) >/dev/null; do sleep 0.2; done")

    def assert_no_loss(self, name):
        """Of rows. Files are checked where a test knows when the power was cut."""
        assert self.list_losses(name)[0] == []

    def fill_disk(self, name):
        """As another program of the node would."""
        self.sh(name, f"cd {FOLDERS}; fallocate -l $(($(stat -f -c '%f * %S' .) - 30000000)) full; cat /dev/zero >>full; sync")

    def free_disk(self, name):
        self.sh(name, f"rm {FOLDERS}/full; sync")

    def says(self, name, words):
        return self.expect(f"{name} says: {words}", lambda: words in self.attempt(name, "status").err)

    def write(self, name, script):
        return self.sh(name, f"set -e; cd {DATA}; {script}")
