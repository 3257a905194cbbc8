"""The drill's local clusters with a network for each node, whose cable can be pulled: ``CableLab`` and ``MongoCableLab``.

Nodes are network namespaces on one bridge. The lab belongs to a process in a namespace of its own (``apart``): nothing outlives it or meets
another run. What that process does itself, it does from the bridge.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping

from osvc_ha.host import Host
from osvc_ha.lab.apart import apart, why_not
from osvc_ha.lab.mongo_lab import MongoLab
from osvc_ha.lab.processes import Reserved, Run, listening, wait_until
from osvc_ha.lab.redis_lab import Lab
from osvc_ha.planner.errors import ApplyError

NETWORK = "10.0.0"
PORTS = tuple(range(21000, 21016))
__all__ = ["CableLab", "MongoCableLab", "apart", "why_not"]


class CableLab(Lab):
    """Redis, Sentinel and HAProxy on n1, n2 and n3."""

    def __init__(self, run: Run, redis: Mapping[str, str] | None = None, haproxy: Mapping[str, str] | None = None) -> None:
        self._machine = Host()
        names = ("n1", "n2", "n3")
        self._ip("link", "set", "lo", "up")
        self._ip("link", "add", "bridge0", "type", "bridge")
        self._ip("address", "add", f"{NETWORK}.254/24", "dev", "bridge0")
        self._ip("link", "set", "bridge0", "up")
        self._homes = {node: self._home(run, node, f"{NETWORK}.{number}") for number, node in enumerate(names, 1)}
        held = Reserved(tuple(f"{NETWORK}.{number}" for number in range(1, 4)), PORTS, socket.socket())
        super().__init__(run, held, redis=redis, haproxy=haproxy)

    def cut(self, node: str) -> None:
        """Pull its cable."""
        self._ip("link", "set", node, "down")

    def heal(self, node: str) -> None:
        """Plug it in again."""
        self._ip("link", "set", node, "up")

    def freeze(self, node: str) -> None:
        """What it sends and what it is sent is lost, though its cable is in: so it is answered again as soon as ``thaw`` ends this."""
        self._must("bridge", "link", "set", "dev", node, "state", "0")

    def thaw(self, node: str) -> None:
        """The end of ``freeze``."""
        self._must("bridge", "link", "set", "dev", node, "state", "3")

    def part(self, node: str, other: str) -> None:
        """What these two send each other is lost from now on. Everybody else reaches both."""
        for here, there in ((node, other), (other, node)):
            self._must(*self.inside(here), "ip", "route", "add", "blackhole", f"{self.addresses[there]}/32")

    def join(self, node: str, other: str) -> None:
        """The end of ``part``."""
        for here, there in ((node, other), (other, node)):
            self._must(*self.inside(here), "ip", "route", "del", "blackhole", f"{self.addresses[there]}/32")

    def inside(self, node: str) -> list[str]:
        """In the node's own network."""
        return ["nsenter", "--net", f"--target={self._homes[node]}", "--"]

    def _home(self, run: Run, node: str, address: str) -> int:
        """A namespace that lives as long as the process in it."""
        pid = run.start(f"network {node}", ["unshare", "--net", "sleep", "infinity"]).pid
        ours = os.readlink("/proc/self/ns/net")
        wait_until(f"a network for {node}", lambda: os.readlink(f"/proc/{pid}/ns/net") != ours)
        self._ip("link", "add", node, "type", "veth", "peer", "name", "eth0", "netns", str(pid))
        self._ip("link", "set", node, "master", "bridge0", "up")
        for words in (["link", "set", "lo", "up"], ["address", "add", f"{address}/24", "dev", "eth0"], ["link", "set", "eth0", "up"]):
            self._must("nsenter", "--net", f"--target={pid}", "--", "ip", *words)
        return pid

    def _ip(self, *words: str) -> None:
        self._must("ip", *words)

    def _must(self, *argv: str) -> None:
        done = self._machine.run(argv)
        if done.code:
            raise ApplyError(f"{' '.join(argv)}: {done.words}")


class MongoCableLab(CableLab, MongoLab):
    """A mongod and an HAProxy on n1, n2 and n3. keywords: of the mongo system."""

    def __init__(self, run: Run, **keywords: str) -> None:
        self._keywords = keywords
        super().__init__(run)

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        usual = super()._settings(node, redis, haproxy)
        return {"mongo": {**usual["mongo"], **self._keywords}, "haproxy": Lab._settings(self, node, redis, haproxy)["haproxy"]}

    def labels(self) -> Mapping[str, str]:
        """The primary, on each node's write port."""
        port = {"osvc.l4.port": str(self.write_port), "osvc.l4.target_port": str(self.port)}
        return {"osvc.l4.enable": "true", "osvc.l4.check": "mongo-primary", **port}

    def bring_up(self, first: str = "") -> None:
        """Start everything on every node, and wait for the set and for each HAProxy."""
        self.start_front_doors()
        self.start(*self.nodes)
        self.await_complete()
        wait_until("HAProxy on every node", lambda: all(listening(at, self.write_port) for at in self.addresses.values()))
