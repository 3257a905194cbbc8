"""The data of a container's store moves in, here from a server of another version. Both are plain processes on loopback."""

import os
import shutil
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace

import pytest
from bson import Decimal128, Int64
from pymongo import MongoClient
from redis import Redis

from osvc_ha.cluster import stores
from osvc_ha.cluster.bindings import Access, Binding
from osvc_ha.compose.client.copying import Copying
from osvc_ha.compose.client.moving import copy
from osvc_ha.compose.stores import Store
from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.psql import Login
from osvc_ha.operations import filling
from osvc_ha.planner.errors import ApplyError, UnsafePlan

VERSIONS = Path(sys.prefix, "versions")
OLD, NEW = (f"127.38.{os.getpid() % 250}.{last}" for last in (1, 2))
LACKING = os.geteuid() or not all((VERSIONS / name).exists() for name in ("postgresql-17", "redis-server-8", "mongodb-7"))
pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(LACKING), reason="needs root, and the servers of .ci/versions")]


@pytest.fixture
def serve(monkeypatch, tmp_path):
    monkeypatch.setattr(filling, "MARKS", tmp_path)
    started = {}

    def start(address, kind, script):
        folder = tempfile.mkdtemp()
        os.chmod(folder, 0o777)
        started[folder] = subprocess.Popen(["sh", "-ec", script], cwd=folder, stdout=subprocess.DEVNULL)
        wait_until(script, lambda: (address, kind.port) in Host().listening(), 120)

    yield start
    for folder, server in started.items():
        server.terminate()
        server.wait(60)
        shutil.rmtree(folder)


def move(kind, trial, user="", database="", inside=()):
    store = stores.Store("shop/svc/db", kind, (NEW, kind.port), {"n1": (NEW, kind.port)}, kind.admin, "", "admin", False, "")
    old = Store(SimpleNamespace(name="db"), "", "db", user, "", database)
    access, mark = (
        Access(Binding("shop/svc/web", "db", store.path), store, database, "shop/svc/web"),
        filling.Mark(store.path, "store", Host()),
    )
    return copy(Copying(old, inside, OLD, access, "", trial, Host()), mark)


def assert_moves_once(*arguments, **named):
    """A trial leaves nothing, an interrupted move is repeated, and data in use is never replaced."""
    assert move(*arguments, True, **named) == move(*arguments, False, **named) == (lines := move(*arguments, False, **named))
    filling.Mark.remove_all("shop/svc/db", Host())
    with pytest.raises(UnsafePlan, match="has data already"):
        move(*arguments, True, **named)
    return lines


def test_postgresql_17_with_another_superuser_and_locale(serve):
    """One trial names all obstacles."""
    newer, own = VERSIONS / "postgresql-17/bin", min(Path("/usr/lib/postgresql").glob("*/bin"))
    account = "setpriv --reuid postgres --regid postgres --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search"
    for address, programs, options in ((OLD, newer, "-U shop --locale C"), (NEW, own, "--locale C.UTF-8")):
        start = f"{account} {programs}/initdb -NE UTF8 -A trust {options} d; exec {account} {programs}/postgres -FD d -k '' -h {address}"
        serve(address, stores.POSTGRES, start)
        wait_until("PostgreSQL", lambda address=address: not Host().run([f"{own}/pg_isready", "-h", address]).code, 60)
    old = Login("psql", "shop", "")
    tables = r"""CREATE DATABASE other; CREATE DATABASE shop; ALTER DATABASE shop SET search_path = public, tools; \c other \\
        CREATE TABLE t (); \c shop \\ CREATE SCHEMA tools; CREATE EXTENSION citext SCHEMA tools;
        CREATE TABLE orders (name citext, id serial); INSERT INTO orders VALUES ('COMMENT ON EXTENSION é');
        CREATE VIEW modern AS SELECT any_value(id) FROM orders"""
    old.ask(OLD, 5432, tables, Host(), 60)
    source = {"user": "shop", "database": "shop", "inside": ("env", f"PGHOST={OLD}", f"PATH={newer}:/bin")}
    with pytest.raises(ApplyError, match=r"the database other has data too.*any_value"):
        move(stores.POSTGRES, True, **source)
    old.ask(OLD, 5432, r"DROP DATABASE other; \c shop \\ DROP VIEW modern", Host(), 60)
    assert assert_moves_once(stores.POSTGRES, **source) == [
        "gets 1 tables with 1 rows",
        "text was sorted by C, and is then sorted by C.UTF-8",
    ]
    asked = "ALTER TABLE orders ADD more citext; INSERT INTO orders VALUES ('b'); TABLE orders"
    assert Login("psql", "osvc_bind.shop.web.db.a", "", "shop").ask(NEW, 5432, asked, Host(), 60) == "COMMENT ON EXTENSION é|1|\nb|2|"


def test_redis_8_with_every_type(serve):
    """The node's Redis refuses each DUMP."""
    for address, program in ((OLD, VERSIONS / "redis-server-8/bin/redis-server"), (NEW, "redis-server")):
        serve(address, stores.REDIS, f"echo 'bind {address}' >conf; exec {program} $PWD/conf --protected-mode no")
    old, new = Redis(OLD, db=3), Redis(NEW, db=3)
    old.mset({b"\xff%d" % number: b"\0\xfe" for number in range(1200)})
    old.function_load("#!lua name=shop\nredis.register_function('seven', function() return 7 end)")
    writes = (
        "SETEX a 900 1,RPUSH b 2 1,SADD c 1,ZADD d 0.1 x,HSET e f g,XADD s 5-1 f g,XGROUP CREATE s g 0,XREADGROUP GROUP g c STREAMS s >"
    )
    for command in (*writes.split(","), "HEXPIRE e 900 FIELDS 1 f"):
        old.execute_command(*command.split())
    with pytest.raises(ApplyError, match="fields that expire"):
        move(stores.REDIS, True)
    old.hpersist("e", "f")
    assert not new.dbsize() and assert_moves_once(stores.REDIS) == ["gets 1206 keys"]
    for command in ("LRANGE b 0 9", "SMEMBERS c", "ZSCORE d x", "HGETALL e", "XRANGE s - +", "XPENDING s g", "FCALL seven 0"):
        assert new.execute_command(*command.split()) == old.execute_command(*command.split())
    assert 0 < new.ttl("a") <= 900 and new.get(b"\xff7") == b"\0\xfe"


def test_mongodb_with_indexes_views_and_a_later_validator(serve):
    """The types of values stay."""
    for address, program in ((OLD, VERSIONS / "mongodb-7/bin/mongod"), (NEW, find_mongod())):
        serve(address, stores.MONGODB, f"exec {program} --dbpath . --nounixsocket --bind_ip {address}")
    with MongoClient(OLD) as old, MongoClient(NEW) as new:
        old.wiki.pages.insert_one({"views": Int64(1), "price": Decimal128("0.10"), "at": datetime(2020, 1, 1)})
        old.wiki.pages.create_index([("title", "text")])
        old.wiki.command("collMod", "pages", validator={"title": {"$exists": True}})
        old.wiki.command("create", "long", viewOn="pages", pipeline=[{"$match": {"views": {"$type": "long"}}}])
        old.wiki.create_collection("empty")
        assert assert_moves_once(stores.MONGODB, database="wiki") == ["gets 1 documents"]
        assert list(new.wiki.long.find()) == list(old.wiki.pages.find())
        assert (new.wiki.pages.options(), new.wiki.pages.index_information()) == (
            old.wiki.pages.options(),
            old.wiki.pages.index_information(),
        )
