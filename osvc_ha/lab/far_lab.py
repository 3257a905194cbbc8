"""The labs with nodes that are far apart, and with the templates' time-outs. Make them in a network namespace of their own (apart.py)."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from osvc_ha.admin.drill import delay_line
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError

from . import apart
from .load import Client, importable, start_module, survivors
from .mongo_lab import MongoLab
from .patroni_lab import PatroniLab
from .processes import Reserved, Run, wait_until
from .redis_lab import Lab

NODES = ("n1", "n2", "n3")
NETWORK = "10.0.0"
MTU = 1280
NEAR_MS = 2
FAR_MS = 150
PATIENCE = 120.0
# The other labs shorten these.
SHORTENED = ("down_after", "failover_timeout", "check_interval", "check_timeout", "election_timeout")
# Where a template differs from the keyword's default.
TEMPLATES = {"haproxy": {"leader_wait": "10"}, "patroni": {"node_silence": "auto"}}


def why_not() -> str:
    """Return why no such lab can be made here; empty when it can."""
    return apart.why_not() or ("" if os.access(delay_line.DEVICE, os.R_OK | os.W_OK) else f"{delay_line.DEVICE} cannot be used")


def trips_of(profile: str) -> tuple[dict[tuple[str, str], float], float]:
    """Return the seconds of each direction's round trip, and the share of packets that it loses.

    100: milliseconds between all nodes. 100+1: with 1 % loss. far3: n3 is 150 ms from the others.
    """
    found = re.fullmatch(r"(?:(\d+)|far([123]))(?:\+(\d+))?", profile)
    if not found:
        raise ConfigError(f"profile {profile}: use milliseconds (100), with per cent of loss (100+1), or one far node (far3)")
    even, far, loss = found.groups()
    trips = {way: int(even or (FAR_MS if f"n{far}" in way else NEAR_MS)) / 1000 for way in itertools.permutations(NODES, 2)}
    return trips, int(loss or 0) / 100


class Network:
    """A namespace for each node, joined by the delay line. This process reaches all of them without delay."""

    def __init__(self, run: Run, profile: str) -> None:
        self.trips, self._loss = trips_of(profile)
        argv = [sys.executable, "-m", delay_line.__name__, str(len(NODES) + 1)]
        self._line = subprocess.Popen(argv, stdin=subprocess.PIPE, text=True, bufsize=1, env={**os.environ, **importable()})
        self._homes = {node: run.start(f"network {node}", ["unshare", "--net", "sleep", "infinity"]).pid for node in NODES}
        wait_until("the delay line", lambda: f"far{len(NODES)}" in dict(socket.if_nameindex()).values(), PATIENCE)
        _plug((), "far0", delay_line.OBSERVER)
        ours = os.readlink("/proc/self/ns/net")
        wait_until("the nodes' networks", lambda: ours not in (os.readlink(f"/proc/{pid}/ns/net") for pid in self._homes.values()))
        for number, node in enumerate(NODES, 1):
            _ip((), f"link set far{number} netns {self._homes[node]}")
            _plug(self.inside(node), f"far{number}", number)
        self.heal()

    def inside(self, node: str) -> list[str]:
        """Return what stands before a command of that node."""
        return ["nsenter", "--net", f"--target={self._homes[node]}", "--"]

    def heal(self) -> None:
        """Set every link as the profile has it."""
        for (source, target), trip in self.trips.items():
            self._set(source, target, trip / 2, self._loss)

    def drop(self, *ways: tuple[str, str]) -> None:
        """Lose all packets in these directions, without a word to the sender."""
        for source, target in ways:
            self._set(source, target, 0.0, 1.0)

    def close(self) -> None:
        """End the delay line."""
        self._line.communicate()

    def _set(self, source: str, target: str, seconds: float, loss: float) -> None:
        print(NODES.index(source) + 1, NODES.index(target) + 1, seconds, loss, file=self._line.stdin)


def _plug(inside: Sequence[str], device: str, number: int) -> None:
    _ip(inside, "link set lo up", f"address add {NETWORK}.{number}/24 dev {device}", f"link set {device} mtu {MTU} txqueuelen 5000 up")


def _ip(inside: Sequence[str], *lines: str) -> None:
    done = Host().run([*inside, "ip", "-batch", "-"], text="".join(f"{line}\n" for line in lines))
    if done.code:
        raise ApplyError(f"ip {'; '.join(lines)}: {done.words}")


class FarLab(Lab):
    """Redis."""

    # New connections a second from each node. They cost the other servers so much CPU that more would be measured instead.
    most_connections = 20.0

    def __init__(self, run: Run, network: Network) -> None:
        self.network = network
        addresses = tuple(f"{NETWORK}.{number}" for number in range(1, len(NODES) + 1))
        super().__init__(run, Reserved(addresses, tuple(range(21000, 21016)), socket.socket()))

    def inside(self, node: str) -> list[str]:
        """Return the prefix that runs a command in the node's own network."""
        return self.network.inside(node)

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        found = {**Lab._settings(self, node, {}, {}), **super()._settings(node, {}, {})}
        kept = {system: {name: value for name, value in words.items() if name not in SHORTENED} for system, words in found.items()}
        return {system: {**words, **TEMPLATES.get(system, {})} for system, words in kept.items()}

    def labels(self) -> Mapping[str, str]:
        """Declare only the listener for writers, as in the templates."""
        return {name: value for name, value in super().labels().items() if not name.startswith("osvc.l4.read")}

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Run all servers and HAProxies while the context lasts."""
        self.start_front_doors()
        self.start(*self.nodes)
        yield

    def await_whole(self) -> None:
        """Wait until the next fault would be the only one."""
        self.await_settled(PATIENCE)
        wait_until("two replicas", lambda: sorted(map(self.role, self.nodes)) == ["master", "slave", "slave"], PATIENCE)

    def writers(self, tag: str, node: str, rate: float) -> tuple[Client, ...]:
        """Start two writers on a node, through its HAProxy: one that keeps its connection, and one that connects for each write and waits
        10 s."""
        reconnecting = self._writer(f"{tag}-{node}-anew", node, min(rate, self.most_connections), True)
        return self._writer(f"{tag}-{node}", node, rate, False), replace(reconnecting, persistent=False)

    def _writer(self, name: str, node: str, rate: float, reconnects: bool) -> Client:
        words = (self.addresses[node], str(self.write_port), name, str(rate), "10", "write", *(() if reconnects else ("persist",)))
        return start_module(self.run, name, "osvc_ha.lab.client", words, self.inside(node))

    def written(self, client: Client) -> frozenset[int]:
        """Return the writer's numbers that the leader has."""
        return survivors([client], self.addresses[self.await_master()], self.redis_port)[client.name]

    def kill(self, node: str) -> None:
        """Send SIGKILL for a node's server."""
        self.server(node).kill()


class FarMongoLab(FarLab, MongoLab):
    """MongoDB."""

    most_connections = 4.0

    def labels(self) -> Mapping[str, str]:
        """Return the primary, on each node's write port."""
        ports = {"osvc.l4.port": str(self.write_port), "osvc.l4.target_port": str(self.port)}
        return {"osvc.l4.enable": "true", "osvc.l4.check": "mongo-primary", **ports}

    def await_whole(self) -> None:
        """Wait until the next fault would be the only one."""
        self.await_complete()
        self.await_settled(PATIENCE)

    def _writer(self, name: str, node: str, rate: float, reconnects: bool) -> Client:
        uri = f"mongodb://{self.addresses[node]}:{self.write_port}/?directConnection=true&w=majority"
        words = (f"{uri}&serverSelectionTimeoutMS=10000", name, str(rate), "each") if reconnects else (uri, name, str(rate))
        return start_module(self.run, name, "osvc_ha.lab.mongo_client", words, self.inside(node))

    def written(self, client: Client) -> frozenset[int]:
        """Return the writer's numbers that a majority has."""
        return self.kept(client)


class FarPatroniLab(FarLab, PatroniLab):
    """PostgreSQL."""

    most_connections = 4.0

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        found = super()._settings(node, redis, haproxy)
        # The lab's own questions come from an address that is no node's.
        return {**found, "patroni": {**found["patroni"], "clients": f"{NETWORK}.0/24"}}

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Run all servers and HAProxies while the context lasts."""
        with self.opened():
            self.start_etcd(*self.nodes)
            with super().serving():
                self.sql(self.await_master(), "CREATE TABLE drill (client text, number int)")
                yield

    def kill(self, node: str) -> None:
        """Send SIGKILL for a node's PostgreSQL and Patroni."""
        self.kill_both(node)

    def await_whole(self) -> None:
        """pg_rewind over a long way may take more than one wait."""
        with contextlib.suppress(ApplyError):
            self.await_complete()
        self.await_complete()

    def _writer(self, name: str, node: str, rate: float, reconnects: bool) -> Client:
        return self.client(name, node, rate, 0, "each" if reconnects else "")

    def written(self, client: Client) -> frozenset[int]:
        """Return the writer's numbers that the leader has."""
        return self.kept(client)


LABS = {lab.system: lab for lab in (FarLab, FarMongoLab, FarPatroniLab)}
