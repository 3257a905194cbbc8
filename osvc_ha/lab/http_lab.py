"""The local cluster with a Traefik on each node, and a small web service.

The service is a process. The lab stands in for the container engine, too: a file tells a node's Traefik of the instance there.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from typing import Any

from osvc_ha.admin.drill.ledger import Outcome
from osvc_ha.machine import processes

from .http_client import Visitor
from .http_programs import DOMAIN, find_traefik, make_certificate
from .load import Client, start_module
from .process import Process
from .processes import listening, wait_until
from .redis_lab import Lab

NAME = f"shop.{DOMAIN}"
RULE = f"Host(`{NAME}`)"
PATIENCE = 30.0
# From an instance's state "stopping" to the end of its container: the agent starts its own command, and that the engine's.
STOPPING_SECONDS = 0.5


class HttpLab(Lab):
    """Nodes n1..n3. Visitors come to ``write_port`` of any of them."""

    path = "demo/svc/shop"
    system = "traefik"

    def __init__(self, *given: Any) -> None:
        self.servers: dict[str, Process] = {}
        super().__init__(*given)
        self.certificate, _ = make_certificate(self.run.directory)
        self._journal = self.run.directory / "journal"

    def sections(self) -> Mapping[str, Mapping[str, str]]:
        """Return a container with Traefik's labels."""
        return {"container#1": {"type": "docker", "run_args": f'-l "traefik.http.routers.shop.rule={RULE}"'}}

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        here = self.directory(node)
        certificate = str(self.run.directory / "cert.pem")
        both = {"domain": DOMAIN, "port": str(self.write_port), "api": f"{self.addresses[node]}:{self.read_port}"}
        server = {"traefik": find_traefik(), "directory": str(here), "bind": self.addresses[node], "http_port": "0", "engine": "none"}
        return {
            "traefikd": {**both, **server, "tls_cert": certificate, "tls_key": str(self.run.directory / "key.pem")},
            "traefik": {**both, "dynamic_dir": str(here / "dynamic"), "ca": certificate},
        }

    def bring_up(self, first: str = "") -> None:
        """Start Traefik, its file and its follower on every node; the service runs nowhere yet."""
        self.boot(*self.nodes)

    def boot(self, *nodes: str) -> None:
        """Start what http-traefik.conf runs on these nodes."""
        for system in ("traefikd", "traefik"):
            self.finish([self.driver(node, system, "start") for node in nodes])
        for node in nodes:
            self.start_member_watch(node)
        self.await_followed()

    def lose(self, node: str) -> None:
        """Kill everything on a node. OpenSVC has not noticed yet."""
        settings = str(self.directory(node) / "traefik.yml")
        for found in processes.search(lambda process: process.has(settings, "--configFile"), self.host):
            Process(f"traefik {node}", found.pid).kill()
        self.member_watchers.pop(node).kill()
        self.kill(node)

    def start(self, *nodes: str) -> None:
        """OpenSVC starts the service on these nodes."""
        for node in nodes:
            self._serve(node)
        self._set(nodes, avail="up", state="idle")

    def _serve(self, node: str) -> None:
        address = self.addresses[node]
        port = self.spare_ports[0]
        self._ran += 1
        argv = [*self.inside(node), sys.executable, "-m", "osvc_ha.lab.http_server", address, str(port), str(self._journal)]
        self.servers[node] = self.run.start(f"{self._ran}-{node}-shop", argv).await_ready(lambda: listening(address, port), PATIENCE)
        service = {"loadBalancer": {"servers": [{"url": f"http://{address}:{port}"}]}}
        self._tell_traefik(node, {"http": {"routers": {"shop": {"rule": RULE, "service": "shop"}}, "services": {"shop": service}}})

    def stop(self, *nodes: str) -> None:
        """OpenSVC stops the service on these nodes."""
        for node in nodes:
            self._set((node,), state="stopping")
            self.host.sleep(STOPPING_SECONDS)
            self.kill(node)
            self._set((node,), avail="down", state="idle")

    def kill(self, node: str) -> None:
        """The instance ends, and only its own node's Traefik hears of it."""
        self.servers.pop(node).kill()
        self._tell_traefik(node, {})

    def _tell_traefik(self, node: str, document: Mapping[str, Any]) -> None:
        self.host.replace(self.directory(node) / "dynamic" / "engine.yml", json.dumps(document), through=self.directory(node))

    def place(self, *nodes: str) -> None:
        """Have the service run on exactly these nodes, and wait until every node answers accordingly."""
        self.start(*(node for node in nodes if node not in self.servers))
        self.stop(*(node for node in self.servers if node not in nodes))
        self._set((node for node in self.nodes if node not in nodes), avail="down")
        wanted = Outcome.OK if nodes else Outcome.UNAVAILABLE
        visitors = [self.visitor(node) for node in self.nodes]
        wait_until("an answer through every node", lambda: all(visitor.operate(0).outcome is wanted for visitor in visitors * 2), PATIENCE)

    def visitor(self, node: str) -> Visitor:
        """Return a client for single requests to a node."""
        return Visitor(self.addresses[node], self.write_port, NAME, str(self.certificate))

    def client(self, name: str, node: str, rate: float) -> Client:
        """Start visitors who POST numbers through one node."""
        words = (self.addresses[node], str(self.write_port), NAME, str(self.certificate), str(rate), "POST", f"/{name}")
        return start_module(self.run, name, "osvc_ha.lab.http_client", words)

    def kept(self, client: Client) -> frozenset[int]:
        """Return the client's numbers that an instance has handled."""
        posts = (line.partition("?") for line in (self.host.read(self._journal) or "").splitlines())
        return frozenset(int(number) for path, _, number in posts if path == f"/{client.key}")
