"""Starts the nodes and the network between them. Needs no root rights; several labs can run at once."""

from __future__ import annotations

import compileall
import json
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import osvc_ha
from osvc_ha.lab.process import Process
from osvc_ha.lab.processes import Run
from osvc_ha.lab.uml import guest, kernel
from osvc_ha.lab.uml.kernel import KERNEL
from osvc_ha.lab.uml.node import Node
from osvc_ha.planner.errors import ApplyError

# Program -> the Debian package that has it.
PROGRAMS = {
    **{KERNEL: "user-mode-linux", "drbdadm": "drbd-utils", "modprobe": "kmod"},
    **{"busybox": "busybox-static", "mkfs.ext4": "e2fsprogs", "ip": "iproute2", "tcc": "tcc"},
}
MODULES = Path("/usr/lib/uml/modules")
MEMORY = Path("/dev/shm")
NODES = ("n1", "n2", "n3")
NODE_MB = 160
DISK_MB = 64
LEAST_BYTES = 3 * (NODE_MB + DISK_MB) * 1024 * 1024
SNAPSHOT = "/run/osvc_ha/cluster.json"


def missing() -> tuple[str, ...]:
    """Return the Debian packages that a lab needs and this machine lacks."""
    path = os.environ.get("PATH", os.defpath) + ":/usr/sbin:/sbin"
    absent = {package for program, package in PROGRAMS.items() if shutil.which(program, path=path) is None}
    return tuple(sorted(absent | (set() if any(MODULES.glob("*/kernel/drivers/block/drbd/drbd.ko")) else {"user-mode-linux"})))


def why_no_boot() -> str:
    """Return why no node boots on this machine although nothing is missing; "" if one does."""
    with tempfile.TemporaryDirectory(prefix="osvc_ha-uml-", dir=roomy()) as directory:
        return kernel.why_not(Path(directory))


def roomy() -> Path:
    """Return where memory and disks of the nodes go: memory if it is large enough and lets programs run, else the temporary directory."""
    try:
        found = os.statvfs(MEMORY)
    except OSError:
        return Path(tempfile.gettempdir())
    fits = found.f_bavail * found.f_frsize > LEAST_BYTES and not found.f_flag & os.ST_NOEXEC and os.access(MEMORY, os.W_OK)
    return MEMORY if fits else Path(tempfile.gettempdir())


class Lab:
    """The nodes by name, switched on by ``boot``. Everything ends with the context, whatever ends it.

    handlers, fencing: DRBD's (docs/hooks.md). beat_seconds: after how long a silent node is dead to the cluster's stand-in.
    """

    # Of one node, in MB.
    memory = NODE_MB
    disk = DISK_MB
    # Between two questions of ``until``. Each question starts programs on a node, which costs much CPU there.
    poll_seconds = 0.05

    def __init__(
        self,
        handlers: Mapping[str, str],
        fencing: str,
        nodes: Sequence[str] = NODES,
        beat_seconds: float = 2.0,
    ) -> None:
        self.nodes: dict[str, Node] = {}
        self.names = tuple(nodes)
        self._handlers = handlers
        self._fencing = fencing
        self._beat_seconds = beat_seconds
        self._cut: set[str] = set()
        # mkdtemp takes a prefix with a directory in it; a run's own directory is known by its name to the clean-up.
        self._run = Run(f"{roomy()}/osvc_ha-uml-")
        self._hub: subprocess.Popen[bytes] | None = None

    def __enter__[LabT: Lab](self: LabT) -> LabT:
        # A node never writes there, and would compile what it imports each time.
        compileall.compile_dir(str(Path(osvc_ha.__file__).parent), quiet=2)
        absent = " ".join(missing())
        if absent:
            raise ApplyError(f"the lab needs {absent}; as root, `apt-get install --no-install-recommends {absent}`")
        self._run.__enter__()
        try:
            self._lay_out()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        for node in self.nodes.values():
            node.kill()
        if self._hub is not None:
            hub = Process("switch", self._hub.pid, None, self._hub)
            hub.kill()
            hub.close()
            assert self._hub.stdout is not None
            self._hub.stdout.close()
        self._run.__exit__(*error)

    @property
    def directory(self) -> Path:
        """The lab's own: consoles (n1.log), disks, and what is shared with the nodes."""
        return self._run.directory

    def _lay_out(self) -> None:
        tree = guest.TREE
        (self.directory / "init").write_text(guest.INIT)
        kernel.make_library(self.directory)
        for name, address in guest.addresses(self.names).items():
            etc = self.directory / "ctl" / name / "etc"
            etc.mkdir(parents=True)
            (self.directory / "var" / name).mkdir(parents=True)
            for file, text in self.files(name).items():
                (etc / file).write_text(text)
                (etc / file).chmod(0o755)
            with open(self.directory / f"{name}.img", "wb") as disk:
                disk.truncate(self.disk * 1024 * 1024)
            self.nodes[name] = Node(name, address, self._argv(name, address, tree), self.directory)
        (self.directory / "init").chmod(0o755)
        argv = [sys.executable, "-m", "osvc_ha.lab.uml.switch", str(self.directory), *self.names]
        env = {**os.environ, "PYTHONPATH": str(tree)}
        with open(self.directory / "switch.log", "ab") as sink:
            self._hub = subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=sink, start_new_session=True, cwd=self.directory, env=env
            )
        self._await_hub("ready")

    def files(self, name: str) -> dict[str, str]:
        """Return what a node finds in its /ctl/etc."""
        return guest.files(self.names, self._handlers, self._fencing)

    def more(self, name: str) -> list[str]:
        """Return more words for a node's kernel."""
        return []

    def _argv(self, name: str, address: str, tree: Path) -> list[str]:
        here = self.directory
        modules = max(MODULES.glob("*"))
        share = tree if (tree / "hooks").is_dir() else Path(sysconfig.get_path("data"), "share", "osvc-ha")
        mac = f"02:00:00:77:00:{int(address.rpartition('.')[2]):02x}"
        return [
            *(
                KERNEL,
                *kernel.OF_HOST,
                f"mem={self.memory}M",
                f"umid={name}",
                f"uml_dir={here}/uml",
            ),
            # The kernel's own /dev would hide the init script where that is in /dev/shm.
            "devtmpfs.mount=0",
            # Its benchmark takes half of a boot, and no node has a RAID.
            "initcall_blacklist=raid6_select_algo",
            *(f"init={here}/init", f"ubd0={here}/{name}.img"),
            f"vec0:transport=bess,dst={here}/{name}.sw,src={here}/{name}.me,depth=64,mac={mac}",
            *("con=null", "con0=null,fd:2", "ssl=null", "ssl0=fd:0,fd:1", "quiet"),
            *(f"node={name}", f"ip={address}", f"lab={here}", f"mods={modules}", f"tree={tree}", f"hooks={share}/hooks"),
            *self.more(name),
        ]

    def boot(self, *names: str) -> None:
        """Switch on these nodes (default: all), side by side, with the stand-ins for their agent and sshd."""
        names = names or self.names
        for name in names:
            self.nodes[name].boot()
        for name in names:
            self.nodes[name].await_ready()
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.start_daemons, names))

    def start_daemons(self, name: str) -> None:
        """Start the heartbeat and remote shell; returns when the heartbeat has written its first snapshot."""
        node = self.nodes[name]
        self.start_heart(name)
        node.must(f"{guest.python('lab.uml.remote', 'setsid')} >/run/remote.log 2>&1 & echo $! >/run/remote.pid")

    def start_heart(self, name: str) -> None:
        """Start the cluster's stand-in on one node."""
        known = " ".join(f"{node}={address}" for node, address in guest.addresses(self.names).items())
        argv = f"{guest.python('lab.uml.heartbeat', 'setsid')} {SNAPSHOT} {name} {self._beat_seconds:g} {known}"
        start = f"{argv} >/run/heart.log 2>&1 & echo $! >/run/heart.pid"
        node = self.nodes[name]
        node.must(f"rm -f {SNAPSHOT}; {start}")
        try:
            self.until(f"{name}: its first snapshot", lambda: node.read(SNAPSHOT), bool, 30.0)
        except ApplyError as error:
            raise ApplyError(f"{error}: {node.read('/run/heart.log')}") from error

    def alive_to(self, name: str) -> list[str]:
        """Return the nodes that the cluster's stand-in on this one takes for alive."""
        nodes = json.loads(self.nodes[name].read(SNAPSHOT) or "{}").get("nodes", {})
        return sorted(node for node, reported in nodes.items() if reported["alive"])

    def await_alive(self, name: str, *wanted: str, seconds: float = 15.0) -> float:
        """Wait until the cluster's stand-in there holds these, and no others, for alive."""
        return self.until(f"{name}: alive {' '.join(wanted)}", lambda: self.alive_to(name), lambda found: found == sorted(wanted), seconds)

    def until(self, what: str, ask: Callable[[], object], fits: Callable[[object], bool], seconds: float) -> float:
        """Ask until the answer fits; the seconds it took. ApplyError with the last answer when the time passes first."""
        began = time.monotonic()
        found = ask()
        while not fits(found):
            if time.monotonic() - began > seconds:
                raise ApplyError(f"{what}: not within {seconds:g} s, but {found!r}")
            time.sleep(self.poll_seconds)
            found = ask()
        return time.monotonic() - began

    def cut(self, *cables: str) -> None:
        """Cut these as well: ``n1``, ``n1:n2``, ``n1:n2:7788``. Returns when no frame passes any more."""
        self._cut |= set(cables)
        self._tell_hub()

    def heal(self, *cables: str) -> None:
        """Repair these links, or all."""
        self._cut = self._cut - set(cables) if cables else set()
        self._tell_hub()

    def _tell_hub(self) -> None:
        assert self._hub is not None and self._hub.stdin is not None
        line = " ".join(sorted(self._cut))
        os.write(self._hub.stdin.fileno(), f"{line}\n".encode())
        self._await_hub(line)

    def _await_hub(self, words: str) -> None:
        assert self._hub is not None and self._hub.stdout is not None
        answer = self._hub.stdout.readline().decode().rstrip("\n")
        if answer != words:
            log = (self.directory / "switch.log").read_text()[-500:]
            raise ApplyError(f"the switch answered {answer!r} to {words!r}: {log}")
