"""What a folder by snapshots costs.

Three nodes in namespaces have their disks in files of this machine's disk. A bank transfer in MariaDB comes every 10 ms. The lag is the
age of a standby's snapshot just before the next one is whole. The pause is the longest time in each round for which a process in the
container did not run. Commits are those of one client without a rest, against the same server on the node's ext4.

The 100,000 files have 2 kB each. The idle cost is that of the sender and its ssh for 30 s, and the writes are those to all three disks.
A move is the stop on one node and the start on the next, after 100 files have changed. The memory is the proportional set size of the
senders, the receivers and their ssh on all nodes.
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from stage import Say

from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.report import Case
from tests.support.folders.folder_nodes import DATA
from tests.support.folders.snapshot_nodes import BANK, FOLDERS, Nodes
from tests.support.nodes.far_machines import FarMachines

LEAST_RUNS = 10
NEAR = Case("snapshots under MariaDB: lag at 0 ms", "s", (), 3.0)
FAR = Case("snapshots under MariaDB: lag at 100 ms with 1 % loss", "s", (), 5.0)
PAUSE = Case("snapshots under MariaDB: the container's pause", "ms", (), 30.0)
COMMIT = Case("snapshots under MariaDB: a synced commit, against ext4", "ms", ())
IDLE = Case("snapshots of 100,000 files: idle, share of a core", "%", (), 0.5)
WRITES = Case("snapshots of 100,000 files: idle, written to the disks", "kB", (), 0)
CHANGE = Case("snapshots of 100,000 files: from a write until a standby has it", "s", (), None, 3.0)
MOVE = Case("snapshots of 100,000 files: stop and start of a planned move", "s", (), 3.0)
MEMORY = Case("snapshots: memory with 20 idle folders, against one", "MB", (), 3.0)
FIGURES = (NEAR, FAR, PAUSE, COMMIT, IDLE, WRITES, CHANGE, MOVE, MEMORY)
FILL = f"mkdir -p {DATA}; cd {DATA}; for d in $(seq 1000); do mkdir $d; head -c 200000 /dev/urandom | split -b 2000 - $d/; done"
IDLE_SECONDS = 30
TICKER = """
import sys, time
with open("/run/pauses", "w") as pauses:
    for _ in range(int(sys.argv[1])):
        longest, last = 0.0, (began := time.monotonic())
        while last < began + 2:
            time.sleep(0.001)
            longest, last = max(longest, (now := time.monotonic()) - last), now
        print(1000 * longest, file=pauses)
"""


def measure(runs: int, say: Say) -> list[Case]:
    """Each part has new nodes."""
    with _start_nodes() as nodes:
        say("near nodes")
        cases = _measure_bank(nodes, runs)
    with _start_nodes(FarMachines(3, 0.1, loss=0.01)) as nodes:
        say("distant nodes")
        nodes.do("n1", "start")
        nodes.open_bank("n1")
        cases.append(replace(FAR, runs=_measure_lags(nodes, 2 * runs)))
    with _start_nodes() as nodes:
        say("100,000 files")
        cases += _measure_files(nodes, runs)
        say("20 folders")
        return [*cases, _measure_memory(nodes, "n1")]


@contextmanager
def _start_nodes(machines: FarMachines | None = None) -> Iterator[Nodes]:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as disks:
        nodes = Nodes(machines=machines, size="16G", disks=Path(disks))
        with closing(nodes.machines):
            yield nodes


def _measure_bank(nodes: Nodes, runs: int) -> list[Case]:
    nodes.do("n1", "start")
    bank, _ = nodes.open_bank("n1")
    nodes.copied("n1")
    ticker = nodes.contain("n1", sys.executable, "-c", TICKER, str(runs))
    lags = _measure_lags(nodes, runs)
    ticker.wait(60)
    pauses = tuple(map(float, nodes.sh("n1", "cat /run/pauses").split()))
    nodes.end_container("n1", bank)
    nodes.sh("n1", f"mkdir {FOLDERS}/ext4")
    commits = {DATA: (), f"{FOLDERS}/ext4": ()}
    for folder in [*commits] * 3:
        assert nodes.contain("n1", sys.executable, BANK, "time", folder=folder).wait(120) == 0
        commits[folder] += (float(nodes.sh("n1", "cat /run/commit-ms")),)
    own, plain = commits.values()
    return [replace(NEAR, runs=lags), replace(PAUSE, runs=pauses), replace(COMMIT, runs=own, baseline=plain)]


def _measure_lags(nodes: Nodes, runs: int) -> tuple[float, ...]:
    """A snapshot's name ends with the nanosecond of its start, and the nodes have one clock."""
    nodes.copied("n1", seconds=600)
    nodes.copied("n1")
    lags = []
    for _ in range(runs):
        last = nodes.newest("n2")
        wait_until("the next snapshot", lambda last=last: nodes.newest("n2") != last, 120, 0.02)
        lags.append(time.monotonic() - int(last.rpartition(".")[2]) / 1e9)
    return tuple(lags)


def _measure_files(nodes: Nodes, runs: int) -> list[Case]:
    changes, moves = [], []
    nodes.do("n1", "start")
    nodes.sh("n1", FILL)
    for run in range(3 * max(1, runs // 5)):
        active, heir = f"n{run % 3 + 1}", f"n{(run + 1) % 3 + 1}"
        nodes.copied(active, seconds=600)
        nodes.write(active, f"touch 2/new{run}")
        arrived = lambda heir=heir, run=run: nodes.file(heir, f"{nodes.newest(heir)}/2/new{run}").exists()  # noqa: E731
        changes.append(wait_until("the new file", arrived, 60))
        nodes.write(active, "for file in 1/*; do date >>$file; done")
        began = time.perf_counter()
        nodes.do(active, "stop")
        nodes.do(heir, "start")
        moves.append(time.perf_counter() - began)
    _await_rest(nodes, heir)
    cpu, written = _read_cpu(nodes, heir), _read_written(nodes)
    time.sleep(IDLE_SECONDS)
    idle = replace(IDLE, runs=(100 * (_read_cpu(nodes, heir) - cpu) / IDLE_SECONDS,))
    return [idle, replace(WRITES, runs=(_read_written(nodes) - written,)), replace(CHANGE, runs=(*changes,)), replace(MOVE, runs=(*moves,))]


def _await_rest(nodes: Nodes, active: str) -> None:
    """btrfs frees deleted snapshots in the background."""
    for _ in range(3):
        nodes.copied(active)
    for name in nodes.names:
        nodes.sh(name, f"for disk in {FOLDERS}/*/btrfs; do btrfs -q subvolume sync $disk; sync -f $disk; done; sync -f {FOLDERS}")


def _list_processes(nodes: Nodes, name: str, file: str) -> str:
    return nodes.sh(name, f"for pid in $(pgrep -f 'snapshots[.]sender|osvc-ha [r]eceive|^sshd: root'); do cat /proc/$pid/{file}; done")


def _read_cpu(nodes: Nodes, name: str) -> float:
    return sum(int(line.split()[0]) for line in _list_processes(nodes, name, "task/*/schedstat").splitlines()) / 1e9


def _read_written(nodes: Nodes) -> float:
    return sum(int(Path("/sys/block", Path(device).name, "stat").read_text().split()[6]) for device in nodes.devices.values()) / 2


def _read_memory(nodes: Nodes) -> float:
    lines = "".join(_list_processes(nodes, name, "smaps_rollup") for name in nodes.names).splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def _measure_memory(nodes: Nodes, active: str) -> Case:
    one = _read_memory(nodes)
    for number in range(19):
        nodes.do(active, "start", service=f"more{number}")
    reports = "cat /run/osvc_ha/folders/*/*.report"
    wait_until("all copies", lambda: '"current": null' not in nodes.sh(active, reports), 120, 1.0)
    return replace(MEMORY, runs=(_read_memory(nodes),), baseline=(one,))
