"""A real group on loopback addresses: redis-server and Sentinel on three "nodes", driven through reconcile."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from osvc_ha.lab.processes import Run, listening, reserve
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.connections import Peer, Refusal, Silence, links
from osvc_ha.systems.redis import SYSTEM
from osvc_ha.systems.redis.client import observe_group
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan import desired
from osvc_ha.systems.redis.state import Actual
from osvc_ha.systems.redis.state.replies import parse_pairs
from tests.support.nodes.signals import send
from tests.support.stores.placed_group import PlacedGroup

PATH = "prod/svc/grp"
# Other servers than the installed ones: REDIS_SERVER=/opt/valkey/bin/valkey-server REDIS_SENTINEL=/opt/valkey/bin/valkey-sentinel
PROGRAMS = {
    "redis_server": os.environ.get("REDIS_SERVER", "redis-server"),
    "redis_sentinel": os.environ.get("REDIS_SENTINEL", "redis-sentinel"),
}


class Group(PlacedGroup):
    """Redis and a Sentinel on each of the nodes."""

    system, path = SYSTEM, PATH

    def __init__(self, directory: Path, addresses: tuple[str, ...], ports: tuple[int, ...], **keywords: str) -> None:
        super().__init__(addresses)
        self.directory = directory
        self.port, self.sentinel_port = ports[0], ports[1]
        self.spare = ports[2:]
        self.keywords = keywords

    def config(self, node: str, **keywords: str) -> Config:
        """The keywords of one node's resource: each node of this machine has a directory of its own."""
        own = {
            "path": PATH,
            "port": str(self.port),
            "sentinel_port": str(self.sentinel_port),
            "directory": str(self.directory / node),
            "down_after": "1500",
            "failover_timeout": "5000",
            "ready_timeout": "40",
            **PROGRAMS,
        }
        return SYSTEM.parse({**own, **self.keywords, **keywords})

    def let_go(self) -> None:
        """Its connections are the thread's own."""
        links().close()

    def start_fast(self) -> None:
        """START everywhere, with Sentinels that ask INFO every second instead of every ten: only for tests that begin after it."""
        hurry = threading.Thread(target=self._hurry, daemon=True)
        hurry.start()
        self.start()
        hurry.join(10)

    def _hurry(self) -> None:
        late = set(self.nodes)
        give_up = time.monotonic() + 10
        while late and time.monotonic() < give_up:
            for node in sorted(late):
                try:
                    self.sentinel(node, "SENTINEL", "DEBUG", "INFO-PERIOD", "1000")
                    late.discard(node)
                except ObserveError:
                    time.sleep(0.02)
        links().close()

    def leave_unread(self, node: str) -> None:
        """For the next seconds this Sentinel asks nobody for INFO. Before 7.0 its period cannot be set: wait until it has just asked."""
        if isinstance(self.sentinel(node, "SENTINEL", "DEBUG", "INFO-PERIOD", "60000"), Refusal):
            self.eventually(lambda: int(parse_pairs(self.sentinel(node, "SENTINEL", "MASTER", "grp"))["info-refresh"]) < 2000)

    def look(self) -> Actual:
        """The group as n1 reads it."""
        wanted = desired(self.config(self.nodes[0]), self.cluster(self.nodes[0]), Verb.FOLLOW)
        return observe_group(self.config(self.nodes[0]), self.nodes[0], wanted.addresses, self.host)

    def awake(self) -> None:
        """Wait until no Sentinel is in TILT, as after 2 s without a CPU on a busy machine: none would run a handover."""
        self.eventually(lambda: not any(sentinel.tilt for sentinel in self.look().sentinels.values()), 60)

    def healed(self) -> bool:
        """Does FOLLOW, which each node's watcher repeats, find nothing more to do, with every node ready?"""
        try:
            for node in self.nodes:
                self.reconcile(node, Verb.FOLLOW)
            return all(self.status(node).status.value == "up" for node in self.nodes)
        except HaError:
            return False

    def master(self) -> str:
        """The one node that says master; "" when that is not one."""
        masters = self.look().masters()
        return masters[0] if len(masters) == 1 else ""

    def server(self, node: str, *command: str) -> object:
        """A command to a node's redis-server."""
        return links().call(Peer(self.addresses[node], self.port), *command, seconds=2.0)

    def sentinel(self, node: str, *command: str) -> object:
        """A command to a node's Sentinel."""
        return links().call(Peer(self.addresses[node], self.sentinel_port), *command, seconds=2.0)

    def pid(self, node: str, what: str = "server") -> int:
        """The process by its pid file."""
        name = "redis.pid" if what == "server" else "sentinel.pid"
        return int((self.directory / node / what / name).read_text())

    def kill(self, node: str, what: str = "server", number: int = signal.SIGKILL) -> None:
        """A signal to one process; for SIGKILL, wait for its end."""
        pid = self.pid(node, what)
        send(pid, number)
        if number == signal.SIGKILL:
            at = f"{self.addresses[node]}:{self.port if what == 'server' else self.sentinel_port}"
            assert self.host.wait(lambda: not self.host.alive(pid) and self.refuses(at), 20)

    def refuses(self, at: str) -> bool:
        """Does nothing listen there any more? A dying process may hold its socket for a moment after its main thread."""
        address, _, port = at.rpartition(":")
        return not listening(address, int(port))

    def eventually(self, condition: Callable[[], bool], seconds: float = 20.0) -> None:
        """Wait for the condition, with a deadline."""
        assert self.host.wait(condition, seconds, 0.05), [*self.look().servers.values(), *self.look().sentinels.values()]


class Writer:
    """One client that writes a counter to whoever is the master, and remembers what was acknowledged.

    replicas: by how many of them, too (WAIT).
    """

    def __init__(self, group: Group, replicas: int = 0) -> None:
        self.group = group
        self.replicas = replicas
        self.acknowledged: list[int] = []
        self.failed = 0
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Writer:
        self._thread.start()
        assert self.group.host.wait(lambda: len(self.acknowledged) > 20, 20)
        return self

    def __exit__(self, *error: object) -> None:
        self._end.set()
        self._thread.join(20)

    def progress(self, seconds: float = 30.0) -> None:
        """Wait until writes are taken again."""
        have = len(self.acknowledged)
        assert self.group.host.wait(lambda: len(self.acknowledged) > have + 20, seconds), "no write is taken any more"

    def _run(self) -> None:
        number, order = 0, list(self.group.nodes)
        while not self._end.is_set():
            number += 1
            if not self._write(order[0], number):
                self.failed += 1
                order.append(order.pop(0))
                time.sleep(0.002)
                continue
            self.acknowledged.append(number)
        links().close()

    def _write(self, node: str, number: int) -> bool:
        peer = Peer(self.group.addresses[node], self.group.port)
        commands = [("SADD", "written", str(number)), *([("WAIT", str(self.replicas), "1000")] if self.replicas else [])]
        answer = links().ask({peer: commands}, 6.0)[peer]
        if isinstance(answer, Silence) or any(isinstance(reply, Refusal) for reply in answer):
            return False
        return not self.replicas or int(answer[1]) >= self.replicas

    def lost(self) -> set[int]:
        """Acknowledged and not there."""
        kept = self.group.server(self.group.master(), "SMEMBERS", "written")
        assert isinstance(kept, list)
        return set(self.acknowledged) - {int(word) for word in kept}


MakeGroup = Callable[..., Group]


@contextlib.contextmanager
def groups() -> Iterator[MakeGroup]:
    """Make groups whose processes all end with the context."""
    for program in PROGRAMS.values():
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed: apt-get install redis-server redis-sentinel")
    with Run("osvc_ha-redis-") as run:
        reserved = []

        def make(nodes: int = 3, **keywords: str) -> Group:
            place = reserve(nodes, 4)
            reserved.append(place)
            return Group(run.directory / f"g{len(reserved)}", place.addresses, place.ports, **keywords)

        yield make
        links().close()
    for place in reserved:
        place.close()


@pytest.fixture
def make_group() -> Iterator[MakeGroup]:
    """Make groups whose processes all end with the test."""
    with groups() as make:
        yield make


@pytest.fixture(scope="module")
def group_of_the_file() -> Iterator[Group]:
    """Three nodes for all tests of a file. No Sentinel takes a busy machine for a dead master."""
    with groups() as make:
        group = make(down_after="60000")
        group.start_fast()
        yield group


@pytest.fixture
def shared(group_of_the_file: Group) -> Group:
    """As ``running``, for tests that leave nothing that a START cannot repair."""
    group_of_the_file.restore()
    group_of_the_file.eventually(group_of_the_file.healed)
    return group_of_the_file


@pytest.fixture
def group(make_group: MakeGroup) -> Group:
    """Three nodes, nothing started yet."""
    return make_group()


@pytest.fixture
def running(group: Group) -> Group:
    """Three nodes, started and ready, with some data."""
    group.start_fast()
    group.eventually(lambda: group.server(group.master(), "SET", "seed", "1") == "OK")
    return group


@pytest.fixture
def settled(make_group: MakeGroup) -> Group:
    """A group whose master has been one for longer than failover_timeout. Sentinel alone would take it for down after a minute."""
    group = make_group(down_after="60000")
    group.start_fast()
    group.eventually(lambda: group.server("n1", "SET", "seed", "1") == "OK")
    group.eventually(lambda: all(sentinel.settled_for > 5000 for sentinel in group.look().sentinels.values()))
    group.awake()
    return group


@pytest.fixture
def writer() -> Callable[[Group], Writer]:
    """Make a writer for a group."""
    return Writer
