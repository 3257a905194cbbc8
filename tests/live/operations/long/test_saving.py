"""The data of a store that runs an image is saved at one moment, and goes back to a plain container, in real Docker."""

import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis as redis_py
from pymongo import MongoClient
from pymongo.errors import OperationFailure

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.lab.processes import listening, wait_until
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.adoption import load_adoption
from osvc_ha.plugins.saving import load_saving
from tests.support.clusters.operated import PATIENCE, other_version
from tests.support.nodes.private_engine import why_no_engine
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
pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
# A backup that has locked a member, and is slow.
LOCKING = """import sys, time
from osvc_ha.systems.mongo.client.link import Peer
from osvc_ha.systems.mongo.client.write_lock import prepare_lock
with prepare_lock(Peer(sys.argv[1], int(sys.argv[2]), "root", "weak")) as lock:
    lock.take(60, 600)
    time.sleep(600)
"""


class Layers:
    """A Saver. before, after: what the application does around its pause."""

    def __init__(self, lab, name, before=lambda: None, after=lambda: None):
        self.lab, self.before, self.after, self.pauses = lab, before, after, []
        self.scratch, self.folder = lab.run.directory / f"{name}.scratch", lab.run.directory / name
        self.scratch.mkdir(0o700)

    def add(self, folder, excluded=()):
        done = subprocess.run(["rsync", "-aI", *(f"--exclude=/{name}" for name in excluded), f"{folder}/", self.folder], check=False)
        # 24: a file has vanished.
        assert done.returncode in (0, 24)

    @contextmanager
    def moment(self):
        self.before()
        began = self.lab.host.monotonic()
        yield
        self.pauses.append(self.lab.host.monotonic() - began)
        self.after()


def read_cluster(lab, node):
    return Source(lab.snapshot, node, lab.host).read()


def choose_source(lab):
    return load_saving(lab.system).source(read_config(lab), read_cluster(lab, "n1"), lab.host)


def save(lab, layers):
    node = choose_source(lab)
    facts = load_saving(lab.system).save(read_config(lab, node), read_cluster(lab, node), layers, lab.host)
    print(f"the pause took {layers.pauses} s")
    assert len(layers.pauses) == 1
    return facts


def release(lab, image, layers, facts, parts=()):
    """Returns the sentence, and a folder of the container's account."""
    folder = lab.run.directory / "released"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(layers.folder, folder, symlinks=True)
    subprocess.run(["chown", "-R", "4711:4711", folder], check=True)
    said = load_saving(lab.system).release(image, folder, facts, parts, lab.host)
    subprocess.run(["chown", "-R", "999:999", folder], check=True)
    return said, folder


@contextmanager
def run_plain(lab, engine, image, folder, old):
    """Run the old server's command on a folder, as Compose would."""
    where = "--bind_ip" if lab.system == "mongo" else "--bind", old.at[0], "--port", old.at[1]
    engine.must("run", "--detach", "--name=old", "--network=host", "--user=999:999", f"--volume={folder}:/data", image, *old.words, *where)
    try:
        wait_until("the plain container", lambda: listening(*old.at), PATIENCE)
        yield
    except Exception:
        print(engine.attempt("logs", "--tail=40", "old"))
        raise
    finally:
        engine.attempt("rm", "--force", "old")


def adopt_again(lab, engine, old):
    """The service begins anew on its first node, with the data of the plain container."""
    lab.stop(*reversed(lab.nodes))
    for node in lab.nodes:
        lab.must(node, f"apply {lab.system} unprovision")
    adopt(lab, engine, old)
    lab.start(*lab.nodes)


def test_redis_goes_back_to_its_container_as_it_was_at_the_moment(redis, engine, redis_image, module):
    """The old server has a module, 20 databases and its own name for the dump. A save across a failover fails."""
    flags = "--requirepass", "weak", "--loadmodule", module, "argument", "--databases", "20", "--dbfilename", "own"
    old = start_old_server(redis, engine, redis_image, "redis-server", *flags)
    adopt(redis, engine, old)
    redis.start("n1")
    redis.start("n2", "n3")
    client = redis_py.Redis(redis.addresses["n1"], redis.redis_port, 17, "weak")
    wait_until("the replicas", lambda: client.info().get("min_slaves_good_slaves") == 2, PATIENCE)
    layers = Layers(redis, "saved", lambda: client.set("before", 1), lambda: client.set("after", 1))
    facts = save(redis, layers)
    for name in ("before", "after"):
        redis.await_whole()
        with pytest.raises(HaError, match=r"not the master any more|failed over"):
            save(redis, Layers(redis, name, **{name: lambda: redis.switch_over("n1", "--yes")}))

    for parts, appendonly in ((["own"], "no"), ([], "no"), ([], "yes"), (["appendonly.aof"], "yes"), (["appendonlydir"], "yes")):
        said, folder = release(redis, redis_image, layers, facts, parts)
        plain = old._replace(words=(*old.words, "--appendonly", appendonly))
        with run_plain(redis, engine, redis_image, folder, plain):
            owner = redis_py.Redis(*old.at, 17, "weak")
            assert (said, owner.keys(), owner.acl_users()) == ("1 keys", [b"before"], ["default"])
            if parts == ["appendonlydir"]:
                owner.set("later", 1)
                adopt_again(redis, engine, plain)
    assert sorted(client.keys()) == [b"before", b"later"]

    dump = layers.folder / "dump.rdb"
    dump.write_bytes(dump.read_bytes().replace(b"before", b"broken"))
    with pytest.raises(HaError, match=r"(?i)checksum|CRC"):
        release(redis, redis_image, layers, facts, ["own"])
    dump.rename(dump.with_name("elsewhere"))
    dump.symlink_to(dump.with_name("elsewhere"))
    with pytest.raises(HaError, match="is a link"):
        release(redis, redis_image, layers, facts)


@pytest.mark.parametrize("version", ["redis-server-8", "valkey-server-9"])
def test_newer_servers_load_the_append_only_file(redis, engine, version):
    """The old server has its own name for that file."""
    program = version.rpartition("-")[0]
    image = engine.make_bare_image("other:lab", other_version(version) / program)
    redis.nodes = redis.scope = ("n1",)
    old = start_old_server(redis, engine, image, program, "--appendonly", "yes", "--appendfilename", "log", "--protected-mode", "no")
    redis.give("redis", redis_server=program)
    parts = load_adoption("redis").survey(read_config(redis), old, redis.host).parts
    adopt(redis, engine, old)
    redis.start("n1")
    layers = Layers(redis, "saved", lambda: redis.at("n1").set("before", 1), lambda: redis.at("n1").set("after", 1))
    _, folder = release(redis, image, layers, save(redis, layers), parts)
    with run_plain(redis, engine, image, folder, old):
        assert redis_py.Redis(*old.at).keys() == [b"before"]


def test_a_mongod_goes_back_to_its_container_as_it_was_at_the_moment(mongo, engine, mongo_image):
    """While a secondary is locked, a majority takes writes and no status warns. No lock outlasts a killed backup or an election."""
    mongo.give("mongo", replica_set=mongo.path.rpartition("/")[2])
    old = start_old_mongod(mongo, engine, mongo_image, "--auth", "--directoryperdb", login=("root", "weak"))
    login = {"username": "root", "password": "weak"}
    with MongoClient(*old.at) as first:
        first.admin.command("createUser", "root", pwd="weak", roles=["root"])
    with MongoClient(*old.at, **login) as root:
        root.still.notes.insert_one({"_id": "unchanged"})
        root.gone.notes.insert_one({})
    adopt(mongo, engine, old)
    mongo.start("n1")
    mongo.start("n2", "n3")
    mongo.await_whole()
    node = choose_source(mongo)
    member = MongoClient(mongo.addresses[node], mongo.port, directConnection=True, **login)

    def is_locked():
        return member.admin.command("currentOp").get("fsyncLock", False)

    with member, MongoClient(mongo.addresses["n1"], mongo.port, w="majority", wTimeoutMS=30_000, **login) as client:

        def write_before():
            client.drop_database("gone")
            client.shop.command("insert", "bulk", documents=[{"text": "x" * 2000} for _ in range(5000)], writeConcern={"w": 1})
            client.shop.command("insert", "orders", documents=[{"_id": "before"}], writeConcern={"w": 1})

        def write_after():
            client.shop.orders.insert_one({"_id": "after"})
            assert is_locked() and "! " not in mongo.must(node, "plan mongo start") + mongo.must("n1", "plan mongo start")

        layers = Layers(mongo, "saved", write_before, write_after)
        facts = save(mongo, layers)
        assert not is_locked() and not (layers.scratch / "still").exists()

        backup = mongo.run.start("locking", [sys.executable, "-c", LOCKING, mongo.addresses[node], str(mongo.port)])
        wait_until("the lock", is_locked, PATIENCE)
        backup.kill()
        wait_until("the end of the lock", lambda: not is_locked(), PATIENCE)

        def fail_over():
            client.admin.command("replSetStepDown", 5, secondaryCatchUpPeriodSecs=3)
            wait_until("the end of the lock", lambda: not is_locked(), PATIENCE)

        with pytest.raises(HaError, match="a member has changed its state"):
            save(mongo, Layers(mongo, "failed", after=fail_over))

    said, folder = release(mongo, mongo_image, layers, facts)
    assert said == "5002 documents in 3 collections" and not [*folder.glob("osvc_ha*"), *folder.glob("gone/*")]
    with run_plain(mongo, engine, mongo_image, folder, old), MongoClient(*old.at, **login) as root, MongoClient(*old.at) as nobody:
        assert root.shop.orders.distinct("_id") == ["before"] and root.still.notes.distinct("_id") == ["unchanged"]
        assert [user["user"] for user in root.admin.command("usersInfo")["users"]] == ["root"]
        assert root.local.list_collection_names() == ["startup_log"]
        with pytest.raises(OperationFailure, match="auth"):
            nobody.shop.orders.find_one()

    next(layers.folder.glob("still/collection*")).unlink()
    with pytest.raises(HaError, match=r"still/collection.* is missing"):
        release(mongo, mongo_image, layers, facts)


def test_a_replica_set_of_one_member_comes_back_initiated(mongo, engine, mongo_image):
    """The only member saves, and refuses a link in its data. The plain container takes writes, and can be adopted again."""
    mongo.nodes = mongo.scope = ("n1",)
    old = start_old_mongod(mongo, engine, mongo_image, "--replSet=rs0")
    with MongoClient(*old.at, directConnection=True) as client:
        client.admin.command("replSetInitiate")
        wait_until("the primary", lambda: client.admin.command("hello")["isWritablePrimary"], PATIENCE)
    adopt(mongo, engine, old)
    mongo.start("n1")
    with MongoClient(mongo.addresses["n1"], mongo.port, w=1) as client:
        layers = Layers(mongo, "saved", lambda: client.shop.orders.insert_one({"_id": "before"}))
        facts = save(mongo, layers)
        client.shop.orders.insert_one({"_id": "after"})
    Path(read_config(mongo).data, "link").symlink_to(layers.folder)
    with pytest.raises(HaError, match="'link' is a symbolic link"):
        save(mongo, Layers(mongo, "linked"))

    said, folder = release(mongo, mongo_image, layers, facts)
    assert said == "1 documents in 1 collections"
    with run_plain(mongo, engine, mongo_image, folder, old), MongoClient(*old.at, replicaSet="rs0", w="majority") as client:
        client.shop.orders.insert_one({"_id": "later"})
        assert not [name for name in client.admin.list_collection_names() if "osvc_ha" in name]
        adopt_again(mongo, engine, old)
    with MongoClient(mongo.addresses["n1"], mongo.port, replicaSet="rs0") as client:
        assert client.shop.orders.distinct("_id") == ["before", "later"]
