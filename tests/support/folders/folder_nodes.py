"""A folder on three nodes with real ssh and rsync, and no agent. Run as a program, this writes to SQLite until it is killed."""

import json
import re
import shutil
import sqlite3
import sys
import time
from contextlib import closing
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import namespaces

WHY_NOT = namespaces.why_not() or next((f"no {name}" for name in ("rsync", "/usr/sbin/sshd") if not shutil.which(name)), "")
HOME = "/var/lib/osvc_ha/folders/prod.files"
DATA = f"{HOME}/data"
LISTING = r"find . -printf '%p %y %m %U:%G %l\n' -type f -printf '%p %T@\n' -exec md5sum {} + | cat -v | sort"


class Nodes:
    def __init__(self, *keywords, machines=None):
        self.machines, self.keywords = machines or namespaces.Machines(3), keywords
        self.names, self.sh = self.machines.names, self.machines.shell
        self.boot(*self.names)

    def boot(self, *names):
        for name in names:
            self.machines.boot(name, namespaces.Contents(links={PROGRAM: str(Path(sys.executable).with_name("osvc-ha"))}))
            self.prepare(name)
        for name in self.alive():
            self.sh(name, "ip neigh flush all")
        self.machines.open_ssh(self.alive())

    def prepare(self, name):
        """For other kinds of nodes."""

    def alive(self):
        return [name for name in self.names if self.machines.running(name)]

    def file(self, name, path):
        return Path(f"/proc/{self.machines.process(name)}/root{path}")

    def attempt(self, name, verb, *keywords, lost=(), instances=None, rid="", config=None, service="files", last_heard=None):
        """lost: nodes that have power, and that this node's agent misses. rid: the resource, as an agent names it.

        last_heard: dead node -> listener -> time.
        """
        nodes = {node: {"alive": node in self.alive() and node not in lost} for node in self.names}
        for node, times in (last_heard or {}).items():
            nodes[node]["last_heard"] = times
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": name, "cluster": {"id": "lab", "name": "lab"}}
        objects = {f"prod/svc/{service}": {"scope": self.names, "instances": instances or {}, "config": config or {}}}
        self.file(name, "/run/cluster.json").write_text(json.dumps({**head, "nodes": nodes, "objects": objects}))
        words = ["resource", "folder", verb, f"--service=prod/svc/{service}", "--snapshot=/run/cluster.json"]
        variables = ["env", f"OPENSVC_RID={rid}"] if rid else []
        return self.machines.run(name, [*variables, PROGRAM, *words, *(f"--set={pair}" for pair in (*self.keywords, *keywords))], 300)

    def do(self, name, verb, *keywords, **view):
        done = self.attempt(name, verb, *keywords, **view)
        assert done.code == 0, done
        return done.out + done.err

    def write(self, name, script):
        return self.sh(name, f"set -e; cd {DATA}; {script}")

    def listing(self, name):
        return self.machines.run(name, ["sh", "-c", f"cd {DATA} && {LISTING}"]).out

    def copied(self, active, *standbys, seconds=90):
        """Wait until the senders say that these nodes have everything that was written until now."""
        now = time.monotonic()
        for node in standbys or set(self.alive()) - {active}:
            report = self.file(active, f"/run/osvc_ha/folders/prod.files/{node}.report")
            assert Host().wait(lambda report=report: (json.loads(report.read_text())["current"] or 0) > now, seconds), report.read_text()

    def warns(self, name, words):
        wait_until(f"{name} says: {words}", lambda: words in self.attempt(name, "status").err, 90)

    def cut_under_sqlite(self, active, heir, mode, after):
        """Cut the power some seconds into a copy's interval. Return the seconds of lost commits, and those that the status had shown."""
        writer = self.machines.spawn(active, [sys.executable, __file__, mode])
        told = self.file(active, "/run/committed")
        wait_until("a commit", lambda: told.exists() and told.stat().st_size > 0, 60)
        self.copied(active)
        with told.open() as commits:
            until = time.monotonic() + after
            wait_until("later commits", lambda: float(told.read_text().split()[-1]) > until, 60)
            shown = int(re.search(rf"copy on {heir}: at most (\d+) s", self.do(active, "status"))[1])
            assert writer.poll() is None, "the copies have disturbed the writer"
            self.machines.kill(active)
            last = float(commits.read().split()[-1])
        writer.wait(30)
        self.do(heir, "start")
        check, balance, newest = json.loads(self.sh(heir, f"{sys.executable} {__file__} check"))
        assert (check, balance) == ("ok", 0)
        self.boot(active)
        return last - newest, shown


def write(database, mode):
    """Each transaction changes pages all over the file, and keeps the sum at zero."""
    database.executescript(f"""PRAGMA journal_mode = {mode}; CREATE TABLE IF NOT EXISTS account AS
        WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 2000) SELECT 0 money, 0.0 at, randomblob(500) filler FROM n;
        CREATE INDEX IF NOT EXISTS fillers ON account (filler)""")
    with open("/run/committed", "w", buffering=1) as told:
        while now := time.monotonic():
            with database:
                for money in (1, -1) * 3:
                    row = 1 + time.monotonic_ns() % 1999
                    database.execute(
                        "UPDATE account SET money = money + ?, at = ?, filler = randomblob(500) WHERE rowid = ?", (money, now, row)
                    )
            print(now, file=told)
            time.sleep(0.005)


if __name__ == "__main__":
    with closing(sqlite3.connect(f"{DATA}/app.db", timeout=30)) as opened:
        if sys.argv[1] != "check":
            write(opened, sys.argv[1])
        print(json.dumps(opened.execute("SELECT (SELECT * FROM pragma_integrity_check), sum(money), max(at) FROM account").fetchone()))
