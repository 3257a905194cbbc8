"""Nodes for etcd and Patroni, with what a person does on them."""

import contextlib
import json
import os
import re
import signal
from pathlib import Path

import yaml

from osvc_ha.lab.patroni_lab import PatroniLab
from osvc_ha.lab.postgres_programs import find_programs, server_account
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.programs import find_program
from osvc_ha.machine.accounts import give, own_folder, run_as
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.patroni.client.process import find
from osvc_ha.systems.patroni.config import Config
from tests.support.clusters.operated import PATIENCE, Operated
from tests.support.nodes.signals import send


def read_default(template, key):
    text = (Path(__file__).parents[3] / f"service_templates/3/{template}.conf").read_text()
    return re.search(rf"^{key} = (.*)$", text, re.MULTILINE)[1]


class Nodes(Operated, PatroniLab):
    def await_sql(self, node, statement, rows, port=0):
        def answers():
            with contextlib.suppress(ApplyError):
                return self.sql(node, statement, port) == rows

        wait_until(f"{node} answers {rows!r} to {statement}", answers, PATIENCE, 0.2)

    def advised(self, node, said):
        """Run the command of osvc-ha in a message, word for word. The snapshot gets the resource for its --service."""
        section, sections = {"type": "hapatroni"}, self.sections()
        for one in self.nodes:
            keywords = yaml.safe_load((self.directory(one) / "settings.yaml").read_text())["patroni"]
            section |= {**keywords, **{f"{name}@{one}": value for name, value in keywords.items()}}
        self.sections = lambda: {**sections, "app#1member": section}
        self.publish()
        return self.must(node, re.search("`osvc-ha ([^`]+)`", said)[1])

    def etcdctl(self, node, *words):
        folder = self.directory(node) / "etcd"
        tls = f"--cacert={folder}/ca.pem", f"--cert={folder}/member.pem", f"--key={folder}/member.pem"
        url = f"--endpoints=https://{self.addresses[node]}:{self.ports['etcd']}"
        return self.as_postgres("etcdctl", url, *tls, "--dial-timeout=30s", "--command-timeout=30s", *words)

    def require_logins(self):
        """With the values of the templates."""
        folder = self.directory("n1") / "etcd"
        self.give("etcd", logins=read_default("etcd", "logins"))
        for key in ("etcd_cert", "etcd_root"):
            self.give("patroni", **{key: folder / Path(read_default("postgres-patroni", key)).name})

    def patronictl(self, node, *words):
        return self.as_postgres(find_program("patronictl"), "-c", self.directory(node) / "pg/patroni.yml", *words)

    def as_postgres(self, *argv):
        path = f"PATH={find_programs()}:{os.environ['PATH']}"
        done = self.host.run([*run_as(server_account()), "env", path, "LC_ALL=C.UTF-8", *map(str, argv)], PATIENCE)
        assert done.code == 0, done
        return done.out

    def home(self, name):
        """A folder of PostgreSQL's account."""
        own_folder(self.run.directory / name, server_account())
        return self.run.directory / name

    def patroni(self, node):
        return find(Config(directory=str(self.directory(node) / "pg")), self.host)

    def kill(self, *pids, number=signal.SIGKILL):
        assert all(pids)
        for pid in pids:
            send(pid, number)

    def begin(self, *nodes):
        """A service on these nodes, with one etcd. Returns them, the leader first."""
        self.nodes = nodes
        self.start_etcd("n1")
        self.start(*nodes)
        leader = self.await_master()
        return sorted(nodes, key=lambda node: node != leader)

    def by_hand(self, node, **dcs):
        """A Patroni that osvc_ha neither configures nor starts."""
        home, at, tls = self.home(f"{node}/pg/postgres"), self.addresses[node], self.directory("n1") / "etcd"
        rest, own = (dict.fromkeys(("listen", "connect_address"), f"{at}:{self.ports[name]}") for name in ("rest", "postgres"))
        roles = {"superuser": "postgres", "replication": "standby"}
        etcd = f"{self.addresses['n1']}:{self.ports['etcd']}"
        settings = {
            "scope": "demo.pg",
            "name": node,
            "restapi": rest,
            "etcd3": {"hosts": etcd, "protocol": "https", "cacert": f"{tls}/ca.pem", "cert": f"{tls}/member.pem"},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"loop_wait": 2, **dcs}, "initdb": ["data-checksums", {"locale": "C.UTF-8"}]},
            "postgresql": {
                **own,
                "data_dir": str(self.data(node)),
                "bin_dir": str(find_programs()),
                "pgpass": f"{home}/pgpass",
                "basebackup": {"checkpoint": "fast"},
                "parameters": {"unix_socket_directories": str(home)},
                "pg_hba": ["host all all all md5", "host replication standby all md5"],
                "authentication": {kind: {"username": role, "password": self.password_file.read_text()} for kind, role in roles.items()},
            },
        }
        file = self.write(f"{node}/postgres.yml", json.dumps(settings), 0o600)
        give(str(file), server_account())
        return self.run.start(f"patroni {node}", [*run_as(server_account()), find_program("patroni"), str(file)])
