"""An old store and a new one as plain processes on loopback, and the import's steps between them."""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.filling import Mark
from osvc_ha.cluster import stores
from osvc_ha.cluster.bindings import Access, Binding
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.project.apply.copying import Copying
from osvc_ha.project.apply.moving import StoreMove
from osvc_ha.project.translate.stores import Store

VERSIONS = Path(sys.prefix, "versions")
OLD, NEW = (f"127.38.{os.getpid() % 250}.{last}" for last in (1, 2))
AS_POSTGRES = "setpriv --reuid postgres --regid postgres --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search"
LACKING = os.geteuid() or not all((VERSIONS / name).exists() for name in ("postgresql-17", "redis-server-8", "mongodb-7"))
MARKS = [pytest.mark.timeout(300), pytest.mark.skipif(bool(LACKING), reason="needs root, and the servers of .ci/versions")]


@contextmanager
def serving(kind, scripts):
    """Run a server at each address. Its script has an empty folder, and mounts of its own."""
    started = {}
    try:
        for script in scripts.values():
            folder = tempfile.mkdtemp()
            os.chmod(folder, 0o777)
            started[folder] = subprocess.Popen(["unshare", "--mount", "sh", "-ec", script], cwd=folder, stdout=subprocess.DEVNULL)
        wait_until("the servers", lambda: {(address, kind.clients.port) for address in scripts} <= Host().listening(), 120)
        yield
    finally:
        for folder, server in started.items():
            server.terminate()
            server.wait(60)
            shutil.rmtree(folder)


@contextmanager
def writing(write):
    """Call a function with 0, 1, 2 and so on, while the body runs."""
    ended = threading.Event()

    def repeat():
        for number in count():
            if ended.is_set():
                return
            write(number)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
            writer.result()


class Project:
    """Has one store. Its methods do what the trial and the cutover do."""

    def __init__(self, kind, database="", user="", inside=(), admin=("", ""), new=NEW):
        at = (new, kind.clients.port)
        store = stores.Store("shop/svc/db", kind, at, {"n1": at}, admin[0] or kind.clients.admin, "", "admin", False, "")
        self.access = Access(Binding("shop/svc/web", "db", store.path), store, database, "shop/svc/web")
        old = Store(SimpleNamespace(name="db", words=()), "", "db", user, "", database)
        self.copying, self.stored = Copying(old, inside, OLD, self.access, admin[1], False, Host()), {}

    def plan(self, trial=False):
        orders = SimpleNamespace(say=print, store=self.stored.__setitem__)
        return StoreMove(self.copying._replace(trial=trial), [self.access.binding], orders)

    def rehearse(self):
        return self.plan(trial=True).rehearse()

    def find_obstacles(self):
        with pytest.raises(ApplyError) as refusal:
            self.rehearse()
        return str(refusal.value)

    def move(self):
        move = self.plan()
        move.clear()
        return move.copy()

    def assert_moves_once(self, amount):
        """A trial leaves nothing, an interrupted move is repeated, and data in use is never replaced. Returns the trial's notes."""
        tried = self.rehearse()
        assert tried.amount == self.move().amount == self.move().amount == amount
        Mark.remove_all("shop/svc/db", Host())
        with pytest.raises(UnsafePlan, match="has data already"):
            self.rehearse()
        Mark("shop/svc/db", "store", Host()).write()
        return "\n".join(tried.notes)
