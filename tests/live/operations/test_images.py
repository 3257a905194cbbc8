"""Members of Redis and MongoDB that run an image in real Docker, on the data of an old container."""

import json
import shutil
import signal
import sys
from pathlib import Path

import pytest
import redis as redis_py
from pymongo import MongoClient
from pymongo.errors import OperationFailure

from osvc_ha.admin.operations.images import try_program
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.port_holders import listener
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.adoption import load_adoption
from tests.support.clusters.operated import PATIENCE, other_version
from tests.support.nodes.private_engine import why_no_engine
from tests.support.nodes.signals import send
from tests.support.stores.adopted import (  # noqa: F401
    adopt,
    engine,
    images,
    module,
    mongo_image,
    read_config,
    redis_image,
    start_old_mongod,
    start_old_server,
)

# ruff: noqa: F811
pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
FLAGS = ["--maxmemory", "50mb", "--databases", "20", "--rename-command", "FLUSHALL", "", "--notify-keyspace-events", "Ex"]
READER = ["--user", "reader", "on", ">reads", "~*", "+get"]


def kill_server(lab, node):
    pid = listener(lab.addresses[node], lab.redis_port, lab.host)
    assert f"Uid:\t{read_config(lab).user}" in Path(f"/proc/{pid}/status").read_text()
    send(pid, signal.SIGKILL)
    wait_until("the end of the server", lambda: not lab.host.alive(pid), PATIENCE)


def assert_nothing_is_left(lab, engine):
    lab.stop(*reversed(lab.nodes))
    for node in lab.nodes:
        lab.must(node, f"apply {lab.system} unprovision")
    left = [file.name for node in lab.nodes for file in Path(read_config(lab, node).directory).glob("*")]
    assert engine.must("ps", "-aq") == "" and all(name.startswith(("before-restore", "purged")) for name in left), left


def assert_redis_is_as_it_was(lab, node):
    def connect(**login):
        return redis_py.Redis(lab.addresses[node], lab.redis_port, decode_responses=True, socket_timeout=30, **login)

    owner, reader = connect(password="two words", db=17), connect(username="reader", password="reads")
    wait_until(f"{node} takes writes", lambda: owner.info().get("min_slaves_good_slaves") and owner.set("new", 1), PATIENCE)
    assert (owner.get("far"), reader.get("near"), owner.execute_command("answer")) == ("17", "0", 42)
    assert owner.config_get("maxmemory", "notify-keyspace-events") == {"maxmemory": str(50 << 20), "notify-keyspace-events": "xE"}
    for refused, words in (
        (lambda: reader.set("near", 1), "no permissions"),
        (owner.flushall, "unknown command"),
        (connect().ping, "(?i)auth"),
    ):
        with pytest.raises(redis_py.RedisError, match=words):
            refused()


def await_heir(lab):
    """Return the replica and the new master after n1's death. Either one may have the newest data."""

    def is_master(node):
        return redis_py.Redis(lab.addresses[node], lab.redis_port, password="two words", socket_timeout=30).info()["role"] == "master"

    wait_until("a new master", lambda: is_master("n2") or is_master("n3"), PATIENCE, 0.2)
    return sorted(("n2", "n3"), key=is_master)


@pytest.mark.long
def test_a_redis_goes_on_with_its_users_flags_and_modules(redis, engine, redis_image, module, agent_keys):
    """The old server kept nothing on its disk. The members are killed, given a wrong image and a new password, restored, and purged."""
    flags = "--save", "", "--requirepass", "two words", "--loadmodule", module, "argument", *FLAGS, *READER
    old = start_old_server(redis, engine, redis_image, "redis-server", *flags)
    for database, key in ((0, "near"), (17, "far")):
        redis_py.Redis(*old.at, database, "two words").set(key, database)
    adopt(redis, engine, old)
    redis.start("n1")
    redis.start("n2", "n3")
    assert_redis_is_as_it_was(redis, "n1")
    assert not [said for node in redis.nodes if "! " in (said := redis.must(node, "plan redis start"))]

    kill_server(redis, "n1")
    replica, heir = await_heir(redis)
    assert_redis_is_as_it_was(redis, heir)
    redis.give("redis", "n1", image="redis:lab")
    assert f"is a tag, which may mean another image on each node; write its id, which here is {redis_image}" in (
        redis.cli("n1", "apply redis start").err
    )
    redis.give("redis", image=f"sha256:{'0' * 64}")
    redis.await_said("n2", f"this member runs {redis_image} in place of sha256:000")
    redis.give("redis", image=redis_image)
    redis.start("n1")

    assert redis.rotate("n3w", "--finish").code == 0
    assert_redis_is_as_it_was(redis, heir)
    backups = redis.run.directory / "backups"
    taken = json.loads(redis.must("n3", f"backup {redis.path} --to {backups} --format json", redis.via()))
    assert "3 keys" in redis.must("n3", f"backup {redis.path} --to {backups} --verify", redis.via())
    redis.stop(replica, "n1", heir)
    redis.must("n1", f"restore {redis.path} {taken['backup']} --yes", redis.via())
    redis.start(*redis.nodes)
    assert_redis_is_as_it_was(redis, "n1")
    assert_nothing_is_left(redis, engine)


def test_a_valkey_without_a_password_needs_none(redis, engine):
    """Its image has no program of Redis' name, and its data is in an append-only file."""
    image = engine.make_bare_image("valkey:lab", other_version("valkey-server-9") / "valkey-server")
    redis.nodes = redis.scope = ("n1",)
    old = start_old_server(redis, engine, image, "valkey-server", "--appendonly", "yes", "--appenddirname", "log", "--protected-mode", "no")
    adopt(redis, engine, old, lambda: redis_py.Redis(*old.at).set("last", 1))
    redis.start("n1")
    assert redis.at("n1").get("last") == "1" and "! " not in redis.must("n1", "plan redis start")


def test_an_image_without_the_server_is_refused_before_a_service_is_made(engine, redis_image):
    """`create` would otherwise leave a service whose provision has failed."""
    try_program(engine.program, redis_image, "redis_server", shutil.which("redis-server"), Host())
    with pytest.raises(ConfigError, match=r"mongod does not run in the image .* `--env mongod=PATH`: .*not found"):
        try_program(engine.program, redis_image, "mongod", "mongod", Host())


def test_another_major_version_of_redis_is_named(redis, engine, redis_image):
    """The import takes neither direction by itself. A member that cannot read the data says why, and harms nothing."""
    newer = engine.make_bare_image("redis:new", other_version("redis-server-8") / "redis-server")
    redis.nodes = redis.scope = ("n1",)
    for image, other, words in (
        (redis_image, newer, "`osvc-ha restart demo/svc/redis --yes`"),
        (newer, redis_image, "may not read the data"),
    ):
        redis.give("redis", image=image, engine=engine.program)
        assert words in load_adoption("redis").judge_image(read_config(redis), other, None, redis.host)
    redis.start("n1")
    redis.at("n1").set("kept", 1)
    redis.stop("n1")
    redis.give("redis", image=redis_image)
    assert "is from a newer or different server" in redis.cli("n1", "apply redis start").err
    redis.give("redis", image=newer)
    redis.start("n1")
    assert redis.at("n1").get("kept") == "1"


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (["--rename-command", "KEYS", "hidden"], "has renamed the command keys"),
        (["--rename-command", "CONFIG", ""], "no login in its command, variables or files may run CONFIG"),
        (["--replicaof", "127.0.0.1", "1"], "a replication of its own"),
        (["--user", "osvc_ha", "off"], "has a user osvc_ha"),
    ],
)
def test_a_redis_that_would_change_is_refused(redis, engine, redis_image, flags, words):
    """Before anything is stopped."""
    old = start_old_server(redis, engine, redis_image, "redis-server", "--protected-mode", "no", *flags)
    with pytest.raises(ConfigError, match=words):
        load_adoption("redis").survey(read_config(redis), old, redis.host)


@pytest.mark.long
def test_a_mongod_goes_on_as_a_replica_set_with_its_users(mongo, engine, mongo_image):
    """A driver has the URL of a single server. The image's own tools take and verify the backup, because the node has none."""
    mongo.nodes = mongo.scope = ("n1", "n2")
    old = start_old_mongod(mongo, engine, mongo_image, "--auth", "--directoryperdb", "--slowms=77", login=("root", "weak"))
    with MongoClient(*old.at) as first:
        first.admin.command("createUser", "root", pwd="weak", roles=["root"])
    with MongoClient(*old.at, username="root", password="weak") as root:
        root.shop.command("createUser", "reader", pwd="reads", roles=["read"])
        root.shop.orders.insert_one({"_id": 7})
    adopt(mongo, engine, old)
    mongo.start("n1")
    mongo.start("n2")
    assert not [said for node in mongo.nodes if "wait" in (said := mongo.must(node, "plan mongo start"))]
    mongo.stop("n1")
    mongo.start("n1")
    # One of two members is no majority, so either may have won the election. The URL names the other one.
    with MongoClient(mongo.addresses["n1"], mongo.port) as anyone:
        primary = anyone.admin.command("hello")["me"]
    (seed,) = {f"{mongo.addresses[node]}:{mongo.port}" for node in mongo.nodes} - {primary}
    with MongoClient(f"mongodb://reader:reads@{seed}/shop") as reader, MongoClient(f"mongodb://{seed}") as nobody:
        assert reader.shop.orders.find_one() == {"_id": 7} and "{}:{}".format(*reader.primary) == primary
        for refused in (lambda: reader.shop.orders.drop(), nobody.shop.orders.find_one):
            with pytest.raises(OperationFailure, match="auth"):
                refused()
    with MongoClient(f"mongodb://root:weak@{seed}") as root:
        assert root.shop.command("profile", -1)["slowms"] == 77

    hidden = "import shutil, sys; shutil.which = lambda *_, **__: None; from osvc_ha.cli import main; sys.exit(main())"
    mongo.program = lambda node: [sys.executable, "-c", hidden]
    backups = mongo.run.directory / "backups"
    # As a schedule does it: the turn is the primary's, which may be either node.
    for node in mongo.nodes:
        mongo.must(node, f"backup {mongo.path} --here --to {backups}")
    verdicts = [mongo.must(node, f"backup {mongo.path} --here --to {backups} --verify") for node in mongo.nodes]
    assert any("1 documents" in verdict for verdict in verdicts), verdicts


def test_a_killed_replica_set_without_logins_keeps_its_name_and_its_last_write(mongo, engine, mongo_image):
    """That write is only in the oplog."""
    mongo.nodes = mongo.scope = ("n1",)
    old = start_old_mongod(mongo, engine, mongo_image, "--replSet=rs0")
    with MongoClient(*old.at, directConnection=True) as client:
        client.admin.command("replSetInitiate")
        wait_until("the primary", lambda: client.admin.command("hello")["isWritablePrimary"], PATIENCE)
        client.shop.orders.insert_one({"_id": 6})
        adopt(mongo, engine, old, lambda: client.shop.command("insert", "orders", documents=[{"_id": 7}], writeConcern={"j": True}))
    mongo.start("n1")
    kill_server(mongo, "n1")
    mongo.start("n1")
    with MongoClient(f"mongodb://{mongo.addresses['n1']}:{mongo.port}/?replicaSet=rs0") as client:
        assert client.shop.orders.distinct("_id") == [6, 7]
    assert_nothing_is_left(mongo, engine)
