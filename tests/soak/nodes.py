"""The power of the lab's nodes. A node that reboots only ends, because it is a container. So it is booted again here, as by a firmware."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.soak.witness import plug_witness
from tests.support.clusters.held_lab import NODES, HeldLab


class Nodes:
    """Boots the nodes that are off, and gives each one its cable to the witness."""

    def __init__(self, lab: HeldLab) -> None:
        self._rebooted: list[str] = []
        self._lab = lab
        self._lock = threading.Lock()
        # Process 1 of each node that should have power.
        self._processes: dict[str, int] = {}
        for node in NODES:
            self._boot(node)
        self._closed = threading.Event()
        self._watcher = threading.Thread(target=self._watch, daemon=True)
        self._watcher.start()

    def close(self) -> None:
        """Boot no more nodes, so that the lab can end."""
        self._closed.set()
        self._watcher.join()

    def locate_file(self, node: str, path: str) -> Path:
        return Path(f"/proc/{self._processes[node]}/root{path}")

    def locate_cgroup(self, node: str) -> Path:
        """Return the cgroup v2 that has all processes of a node."""
        name = self._lab.order("machines.cgroup", node)
        inner = Path(f"/proc/{self._processes[node]}/cgroup").read_text().rpartition("0::")[2]
        mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
        top = next(target for _, target, kind, *_ in mounts if kind == "cgroup2")
        return Path(top + inner.partition(name)[0] + name)

    def are_on(self) -> bool:
        return all(node in self._processes and self._is_on(node) for node in NODES)

    def take_reboots(self) -> list[str]:
        """Return the nodes that have ended by themselves since the last call."""
        with self._lock:
            rebooted = self._rebooted
            self._rebooted = []
        return rebooted

    @contextmanager
    def switched_off(self, node: str, order: str) -> Iterator[None]:
        """Keep a node off meanwhile. order: the lab's, `cut_power` or `shut_down`."""
        with self._lock:
            del self._processes[node]
        try:
            self._lab.order(order, node)
            yield
        finally:
            self._boot(node)

    def _is_on(self, node: str) -> bool:
        return self.locate_file(node, "/run").exists()

    def _boot(self, node: str) -> None:
        if not self._lab.order("machines.running", node):
            self._lab.order("boot", node)
        process = self._lab.order("machines.process", node)
        plug_witness(self._lab, node, process)
        self._processes[node] = process

    def _watch(self) -> None:
        while not self._closed.wait(0.5):
            with self._lock:
                for node in list(self._processes):
                    if not self._is_on(node) and not self._lab.order("machines.running", node):
                        self._rebooted.append(node)
                        self._boot(node)
