"""A cluster on one machine: three nodes on loopback addresses with real servers, and a snapshot file in place of OpenSVC.

The lab only does what OpenSVC does: it writes the cluster's state into the snapshot, and starts and stops instances by calling the
drivers, each in its own process.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.last_check import parse_seen
from osvc_ha.plugins.sentinel.blocking import Failure, call
from osvc_ha.plugins.sentinel.connections import Peer

from .process import Process
from .processes import Reserved, Run, wait_until

PATH = "demo/svc/redis"
GROUP = "demo"
# With less, a second failover may follow the first one: docs/systems/redis.md.
DOWN_AFTER = 1500
DRIVER_SECONDS = 60.0


class Lab:
    """Nodes n1..n3 and the Redis service of the demo.

    ports: redis, Sentinel, write port, read port. addresses: by node. scope: the service's nodes, where those are not all.
    """

    path = PATH
    system = "redis"

    def __init__(
        self, run: Run, reserved: Reserved, redis: Mapping[str, str] | None = None, haproxy: Mapping[str, str] | None = None
    ) -> None:
        self.run = run
        self.host = Host()
        self.addresses = {f"n{number}": address for number, address in enumerate(reserved.addresses, 1)}
        self.nodes = tuple(self.addresses)
        self.scope: tuple[str, ...] = ()
        self.redis_port, self.sentinel_port, self.write_port, self.read_port, *self.spare_ports = reserved.ports
        self.snapshot = run.directory / "cluster.json"
        self.instances: dict[str, dict[str, object]] = {node: {"avail": "down", "state": "idle"} for node in self.nodes}
        self.others: dict[str, Mapping[str, Any]] = {}
        self.watchers: dict[str, Process] = {}
        self.member_watchers: dict[str, Process] = {}
        self._ran = 0
        for node in self.nodes:
            self.host.replace(self.directory(node) / "settings.yaml", yaml.safe_dump(self._settings(node, redis or {}, haproxy or {})))
        self.publish()

    def directory(self, node: str) -> Path:
        """Return a node's directory."""
        return self.run.directory / node

    def runtime_socket(self, node: str) -> Path:
        """Return the runtime API of a node's HAProxy."""
        return self.directory(node) / "run" / "haproxy.sock"

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        here = self.directory(node)
        return {
            "redis": {
                "path": PATH,
                "group": GROUP,
                "port": str(self.redis_port),
                "sentinel_port": str(self.sentinel_port),
                "directory": str(here / "redis"),
                "down_after": str(DOWN_AFTER),
                "failover_timeout": "5000",
                "haproxy_socket": str(self.runtime_socket(node)),
                **redis,
            },
            "haproxy": {
                "config_file": str(here / "haproxy.cfg"),
                "runtime_dir": str(here / "run"),
                "credentials_dir": str(here / "credentials"),
                "bind": self.addresses[node],
                "check_interval": "100",
                "check_timeout": "500",
                # Between loopback addresses no link can break.
                **({} if is_loopback(self.addresses[node]) else {"relay_port": str(self.spare_ports[-1])}),
                **haproxy,
            },
        }

    def labels(self) -> Mapping[str, str]:
        """Return the [env] section of the service."""
        labels = {
            "osvc.l4.enable": "true",
            "osvc.l4.port": str(self.write_port),
            "osvc.l4.check": "redis",
            "osvc.l4.read.port": str(self.read_port),
            "osvc.l4.read.check": "redis-replica",
        }
        for prefix in ("osvc.l4", "osvc.l4.read"):
            labels[f"{prefix}.target_port"] = str(self.redis_port)
            labels[f"{prefix}.sentinel_port"] = str(self.sentinel_port)
            labels[f"{prefix}.group"] = GROUP
        return labels

    def sections(self) -> Mapping[str, Mapping[str, str]]:
        """Return the config of the service."""
        return {"env": self.labels()}

    def publish(self) -> None:
        """Write the current state to the snapshot."""
        service = {"scope": list(self.scope or self.nodes), "topology": "flex", "orchestrate": "ha", "config": self.sections()}
        document = {
            "format": "osvc-ha-snapshot",
            "version": 1,
            "agent": "2.1",
            "local": self.nodes[0],
            "cluster": {"id": "demo", "name": "demo", "quorum": True},
            "nodes": {node: {"alive": True, "frozen": False, "labels": {"osvc_ha_address": self.addresses[node]}} for node in self.nodes},
            "objects": {self.path: {**service, "instances": self._instances()}, **self.others},
        }
        self.host.replace(self.snapshot, json.dumps(document, indent=1))

    def _instances(self) -> Mapping[str, Mapping[str, object]]:
        own = {node: self.instances[node] for node in self.scope or self.instances}
        return {node: {"overall": reported["avail"], "frozen": False, "provisioned": True, **reported} for node, reported in own.items()}

    def program(self, node: str) -> list[str]:
        """Return the command line of ``osvc-ha`` on a node."""
        return [*self.inside(node), sys.executable, "-m", "osvc_ha.cli"]

    def inside(self, node: str) -> list[str]:
        """Return what stands before a command of a node, in labs with a network per node."""
        return []

    def driver(self, node: str, system: str, verb: str) -> Process:
        """Call a driver as the agent would, without waiting."""
        self._ran += 1
        argv = [*self.program(node), "apply", system, "--verb", verb, *self.source(node)]
        return self.run.start(f"{self._ran}-{node}-{system}-{verb}", argv)

    def finish(self, processes: Iterable[Process], seconds: float = DRIVER_SECONDS) -> None:
        """Wait for drivers. ApplyError contains the message of a failed one."""
        for process in processes:
            if not process.wait(seconds):
                process.terminate()
                raise ApplyError(f"{process.name}: still running after {seconds:g} s: {process.words()}")
            if process.returncode:
                raise ApplyError(f"{process.name}: {process.words()}")

    def start(self, *nodes: str) -> None:
        """OpenSVC starts the instance on these nodes, at the same time."""
        self._set(nodes, avail="down", state="starting")
        self.finish([self.driver(node, self.system, "start") for node in nodes])
        self._set(nodes, avail="up", state="idle")

    def stop(self, *nodes: str) -> None:
        """OpenSVC stops the instance on these nodes, one after the other."""
        for node in nodes:
            self._set((node,), avail="up", state="stopping")
            self.finish([self.driver(node, self.system, "stop")])
            self._set((node,), avail="down", state="idle")

    def _set(self, nodes: Iterable[str], **reported: object) -> None:
        for node in nodes:
            self.instances[node].update(reported)
        self.publish()

    def bring_up(self, first: str = "") -> None:
        """Start everything on every node, and wait until clients can connect. first: start this node first, so that it becomes master."""
        self.start_front_doors()
        if first:
            self.start(first)
        self.start(*(node for node in self.nodes if node != first))
        self.await_master()
        self.await_listeners()

    def start_front_doors(self) -> None:
        """Start HAProxy and the follower on every node, as the ingress service does."""
        self.finish([self.driver(node, "haproxy", "start") for node in self.nodes])
        for node in self.nodes:
            self.start_watch(node)

    def start_watch(self, node: str) -> None:
        """Start the follower of one node's ingress."""
        self.watchers[node] = self._watch(node, "haproxy")

    def start_member_watch(self, node: str) -> None:
        """Start the follower of one node's instance, as its service has it."""
        self.member_watchers[node] = self._watch(node, self.system, "--runtime-dir", str(self._followed(node)))

    def await_followed(self, seconds: float = 30.0) -> None:
        """Wait until these followers have checked once: from then on they know the server that may die."""

        def looked(node: str) -> bool:
            seen = parse_seen(self.host.read(self._followed(node) / "watch.json"))
            return seen.pid == self.member_watchers[node].pid and seen.looked_at > 0

        wait_until("the followers' first check", lambda: all(map(looked, self.member_watchers)), seconds)

    def _followed(self, node: str) -> Path:
        return self.directory(node) / "followed"

    def _watch(self, node: str, system: str, *options: str) -> Process:
        self._ran += 1
        argv = [*self.program(node), "watch", system, "--poll", "0.1", "--resync", "10", *options, *self.source(node)]
        return self.run.start(f"{self._ran}-{node}-watch-{system}", argv)

    def source(self, node: str) -> list[str]:
        """Return the options by which a command is on this node."""
        return ["--snapshot", str(self.snapshot), "--node", node, "--settings", str(self.directory(node) / "settings.yaml")]

    def server(self, node: str) -> Process:
        """Return the redis-server process of one node."""
        return self.run.adopt(f"redis {node}", self.directory(node) / "redis" / "server" / "redis.pid")

    def named_master(self) -> str:
        """Return the node that a majority of the Sentinels names and that calls itself master; "" without one."""
        names = [self._named(node) for node in self.nodes]
        for node in self.nodes:
            if 2 * names.count(self.addresses[node]) > len(names) and self.role(node) == "master":
                return node
        return ""

    def leaders(self) -> list[str]:
        """Return the nodes whose server says that it takes writes."""
        return [node for node in self.nodes if self.role(node) == "master"]

    def _named(self, node: str) -> str:
        answer = self._ask(node, self.sentinel_port, ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP))
        return str(answer[0]) if isinstance(answer, list) else ""

    def role(self, node: str, port: int | None = None) -> str:
        """Return master, slave, or "" without an answer. port: the port of the node's HAProxy, to see where it leads."""
        answer = self._ask(node, port or self.redis_port, ("ROLE",))
        return str(answer[0]) if isinstance(answer, list) else ""

    def _ask(self, node: str, port: int, command: tuple[str, ...]) -> object:
        try:
            return call(Peer(self.addresses[node], port), 0.3, *command)
        except Failure:
            return None

    def await_master(self, other_than: str = "", seconds: float = 30.0) -> str:
        """Wait for a master other than the given one, and return it."""
        named = [""]

        def found() -> bool:
            # Kept, because a busy server may not answer a second question in time.
            named[0] = self.named_master()
            return named[0] not in ("", other_than)

        wait_until("a new master", found, seconds)
        return named[0]

    def await_settled(self, seconds: float = 30.0) -> None:
        """Wait until all Sentinels have known the master for ``failover_timeout``. Before that its death would count as a crash loop."""
        wait_until("a settled master", lambda: all(self._settled(node) for node in self.nodes), seconds)

    def _settled(self, node: str) -> bool:
        answer = self._ask(node, self.sentinel_port, ("SENTINEL", "MASTER", GROUP))
        facts = dict(zip(answer[::2], answer[1::2])) if isinstance(answer, list) else {}
        return int(facts.get("role-reported-time", 0)) > int(facts.get("failover-timeout", 0))

    def await_listeners(self, seconds: float = 30.0) -> None:
        """Wait until every node accepts writers and readers. START waits for the group, but not for every HAProxy."""
        ports = [(node, port, role) for node in self.nodes for port, role in ((self.write_port, "master"), (self.read_port, "slave"))]
        wait_until("the listener of every node", lambda: all(self.role(node, port) == role for node, port, role in ports), seconds)
