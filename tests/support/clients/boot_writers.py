"""A client of each data service on nodes that boot. It writes rising numbers through the listener of any node that takes them."""

from __future__ import annotations

import contextlib
import itertools
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.drills import LONG, load_drill
from tests.support.clusters.boot_lab import BootLab

# System -> its service, its listener, and its keywords beside the password.
SERVICES = {
    "redis": ("redis", 6379, {}),
    "mongo": ("mongo", 17017, {"username": "admin", "keyfile": "/unread"}),
    "patroni": ("pg", 15432, {}),
}
PAUSE, SECONDS = 0.1, 2
# The seconds of writes that a power cut may cost Redis with `appendfsync = everysec` (docs/boot.md).
UNSYNCED = 2.0


class Writer:
    """acknowledged: number -> (when it was sent, when it was acknowledged), by time.monotonic."""

    def __init__(self, lab: BootLab, system: str, folder: Path) -> None:
        name, self._port, keywords = SERVICES[system]
        self.acknowledged: dict[int, tuple[float, float]] = {}
        self._lab, self._drill, self._ended, self._numbers = lab, load_drill(system), threading.Event(), itertools.count(1)
        Host().replace(folder / name, lab.shell(lab.alive()[0], f"osvc-ha password prod/svc/{name}"), 0o600)
        self._config = load_system(system).parse({"path": f"prod/svc/{name}", "password_file": str(folder / name), **keywords})
        self._ask(lambda store: (store.drop(), store.prepare()))
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def first_after(self, moment: float) -> float:
        """Waits for a write that was sent after this moment. The seconds until it was acknowledged."""

        def later() -> list[float]:
            return [ended for sent, ended in self.acknowledged.copy().values() if sent > moment]

        self._lab.wait(f"a write at port {self._port}", lambda: bool(later()))
        return min(later()) - moment

    def gap(self, since: float) -> float:
        """The longest time between two acknowledgements."""
        times = sorted(ended for _, ended in self.acknowledged.copy().values() if ended > since)
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def lost(self, unsynced: float = 0.0) -> list[int]:
        """The acknowledged writes that have vanished since the last call, except those within ``unsynced`` seconds of a power cut."""
        due = self.acknowledged.copy()
        gone = sorted(due.keys() - self._ask(lambda store: set(store.newest(2**30))))
        for number in gone:
            del self.acknowledged[number]
        return [number for number in gone if all(abs(due[number][1] - cut) >= unsynced for cut in self._lab.power_cuts)]

    def end(self) -> None:
        """Write no more."""
        self._ended.set()
        self._thread.join()

    def _ask(self, question: Callable[[Any], Any]) -> Any:
        answers = []

        def answered() -> bool:
            for node in self._lab.alive():
                with contextlib.suppress(HaError, *self._drill.errors), self._opened(node, LONG) as store:
                    answers.append(question(store))
                    return True
            return False

        with ThreadPoolExecutor(1, initializer=self._lab.machines.join_network) as pool:
            self._lab.wait(f"an answer at port {self._port}", lambda: pool.submit(answered).result())
        return answers[0]

    def _write(self) -> None:
        self._lab.machines.join_network()
        for node in itertools.cycle(self._lab.machines.names):
            if self._ended.wait(PAUSE):
                return
            if self._lab.machines.running(node):
                with contextlib.suppress(HaError, *self._drill.errors), self._opened(node, SECONDS) as store:
                    while not self._ended.wait(PAUSE):
                        number, sent = next(self._numbers), time.monotonic()
                        store.write(number)
                        self.acknowledged[number] = sent, time.monotonic()

    def _opened(self, node: str, seconds: float) -> Any:
        return contextlib.closing(self._drill.store(self._config, self._lab.machines.addresses[node], self._port, seconds, Host()))


@contextlib.contextmanager
def writing(lab: BootLab) -> Iterator[dict[str, Writer]]:
    """System -> its writer, for each service that the cluster has. Each has written when the body begins."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as ends:
        writers = {}
        deployed = lab.cluster(lab.alive()[0]).objects
        for system in (system for system, (name, _, _) in SERVICES.items() if f"prod/svc/{name}" in deployed):
            writers[system] = Writer(lab, system, Path(folder))
            ends.callback(writers[system].end)
            writers[system].first_after(0.0)
        yield writers


def all_write(writers: dict[str, Writer]) -> float:
    """Waits until each has written again. The seconds that the last one needed."""
    now = time.monotonic()
    return max(one.first_after(now) for one in writers.values())


def durable_losses(writers: dict[str, Writer]) -> list[tuple[str, int]]:
    """The lost writes that must outlast a power cut, each with its system."""
    return [(system, number) for system, writer in writers.items() for number in writer.lost(UNSYNCED if system == "redis" else 0.0)]
