"""The local cluster with etcd, and with PostgreSQL under Patroni as its service."""

from __future__ import annotations

import contextlib
import ctypes
import os
import secrets
import signal
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path

from osvc_ha.machine.http_api import get_json
from osvc_ha.machine.processes import pid_in
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.values import joined

from .load import Client, start_module
from .postgres_programs import find_programs, server_account
from .process import residents
from .processes import wait_until
from .redis_lab import Lab

ETCD = "demo/svc/etcd"
PR_SET_CHILD_SUBREAPER = 36
SECONDS = 60.0


class PatroniLab(Lab):
    """Nodes n1..n3, each with etcd, Patroni, PostgreSQL and HAProxy, and the templates' defaults."""

    path = "demo/svc/pg"
    system = "patroni"

    @property
    def ports(self) -> Mapping[str, int]:
        """By server."""
        return dict(zip(("postgres", "rest", "etcd", "peer", "pooler"), self.spare_ports))

    @property
    def password_file(self) -> Path:
        """Of all servers."""
        return self.run.directory / "password"

    def data(self, node: str) -> Path:
        """Return a node's data directory."""
        return self.directory(node) / "pg/postgres/data"

    def labels(self) -> Mapping[str, str]:
        """Return the leader on the write port, the replicas on the read port."""
        found = {"osvc.l4.enable": "true"}
        for prefix, port, check in (("osvc.l4", self.write_port, "patroni"), ("osvc.l4.read", self.read_port, "patroni-replica")):
            values = {"port": port, "check": check, "target_port": self.ports["postgres"], "check_port": self.ports["rest"]}
            found.update({f"{prefix}.{name}": str(value) for name, value in values.items()})
        return found

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        here = self.directory(node)
        ports = self.ports
        own: Mapping[str, Mapping[str, object]] = {
            "etcd": {"path": ETCD, "port": ports["etcd"], "peer_port": ports["peer"], "directory": here / "etcd"},
            "pgbouncer": {"port": ports["pooler"], "server_port": self.write_port, "directory": here / "pooler"},
            "patroni": {
                "port": ports["postgres"],
                "rest_port": ports["rest"],
                "etcd_port": ports["etcd"],
                "directory": here / "pg",
                "socket_dir": here / "socket",
                "programs": find_programs(),
                "etcd_ca": self.directory("n1") / "etcd/ca.pem",
                "etcd_cert": self.directory("n1") / "etcd/member.pem",
            },
        }
        shared = {"path": self.path, "password_file": self.password_file, "user": server_account()}
        found = {system: {name: str(value) for name, value in {**shared, **keywords}.items()} for system, keywords in own.items()}
        return {**found, "haproxy": super()._settings(node, redis, {"check_interval": "", "check_timeout": "", **haproxy})["haproxy"]}

    @contextlib.contextmanager
    def opened(self) -> Iterator[None]:
        """While it lasts, the servers can run, and this process reaps a PostgreSQL that has ended, as a node's init does.

        Patroni takes a zombie for a running server, and the init of a container may reap late or never.
        """
        self.run.directory.chmod(0o755)
        self.host.replace(self.password_file, secrets.token_hex(20), 0o600)
        ended = threading.Event()
        libc = ctypes.CDLL(None)
        reaper = threading.Thread(target=self._reap, args=(ended,), name="reaper")
        libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        reaper.start()
        try:
            yield
        finally:
            libc.prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
            ended.set()
            reaper.join()

    def _reap(self, ended: threading.Event) -> None:
        known: set[int] = set()
        while not ended.wait(0.02):
            known |= {self.postmaster(node) for node in self.nodes} - {0}
            for pid in tuple(known):
                with contextlib.suppress(ChildProcessError):
                    known.discard(os.waitpid(pid, os.WNOHANG)[0])

    def postmaster(self, node: str) -> int:
        """Return the pid in a node's postmaster.pid; 0 without one."""
        return pid_in(self.data(node) / "postmaster.pid", self.host)

    def kill_both(self, node: str) -> None:
        """Send SIGKILL for a node's PostgreSQL and Patroni."""
        # PostgreSQL first: while PostgreSQL lives, the follower only starts Patroni again. One pass, which spares that new Patroni.
        postmaster = self.postmaster(node)
        for pid in sorted(residents(self.directory(node) / "pg"), key=lambda pid: pid != postmaster):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def start_etcd(self, *nodes: str) -> None:
        """OpenSVC starts the service of etcd, which has these nodes."""
        self.others[ETCD] = {"scope": list(nodes), "instances": {node: {"avail": "up"} for node in nodes}}
        self.publish()
        self.finish([self.driver(node, "etcd", "start") for node in nodes])

    def bring_up(self, first: str = "") -> None:
        """Start everything, and wait until clients can write. first: the only node with etcd."""
        self.start_etcd(*([first] if first else self.nodes))
        self.start(*self.nodes)
        self.sql(self.await_master(), "CREATE TABLE drill (client text, number int)")
        self.start_front_doors()
        self.await_listeners()

    def sql(self, node: str, statement: str, port: int = 0) -> str:
        """Return the rows. port: of a listener; by default the node's own server is asked. ApplyError with the server's words."""
        login = Login(str(find_programs() / "psql"), "postgres", self.password_file.read_text("utf-8"))
        return login.ask(self.addresses[node], port or self.ports["postgres"], statement, self.host, SECONDS)

    def says(self, node: str, route: str) -> bool:
        """Does a node's Patroni answer with 200?"""
        return get_json(joined(self.addresses[node], self.ports["rest"]), route, self.host) is not None

    def role(self, node: str, port: int | None = None) -> str:
        """Return master, slave, or "" without an answer."""
        with contextlib.suppress(ApplyError):
            return "slave" if self.sql(node, "SELECT pg_is_in_recovery()", port or 0) == "t" else "master"
        return ""

    def named_master(self) -> str:
        """Return the node that holds the leader key and takes writes; "" without one."""
        return next((node for node in self.nodes if self.says(node, "/primary") and self.role(node) == "master"), "")

    def await_complete(self) -> None:
        """Wait for a leader whose commits any of the others may confirm."""

        def complete() -> bool:
            with contextlib.suppress(ApplyError):
                leader = self.named_master() if sum(self.says(node, "/quorum") for node in self.nodes) == len(self.nodes) - 1 else ""
                asked = "SELECT count(*) + 1 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
                return bool(leader) and self.sql(leader, asked) == str(len(self.nodes))
            return False

        wait_until("a leader with all its standbys", complete, SECONDS, 0.2)

    def client(self, name: str, node: str, rate: float, port: int = 0, *flags: str) -> Client:
        """Return a writer on a node, at its listener or at another of its ports."""
        words = (self.addresses[node], port or self.write_port, name, rate, self.password_file, *flags)
        return start_module(self.run, name, "osvc_ha.lab.postgres_client", tuple(map(str, words)), self.inside(node))

    def kept(self, client: Client) -> frozenset[int]:
        """Return the writer's numbers that the leader has."""
        return frozenset(map(int, self.sql(self.await_master(), f"SELECT number FROM drill WHERE client = '{client.name}'").split()))
