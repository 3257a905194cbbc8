"""Backups and restores, from nothing to a group that serves."""

import json
import os
import shlex
import shutil
import subprocess
import tarfile
from pathlib import Path

import pymongo
import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.programs import why_missing
from tests.support.calls.pasted import lines

pytestmark = [pytest.mark.timeout(400), pytest.mark.usefixtures("agent_keys")]


def backups(lab, *more):
    """The schedule runs on every node: node -> its backup."""
    words = f"backup {lab.path} --here --format json --to {lab.run.directory}/saved"
    told = [json.loads(lab.must(node, words, *more)) for node in lab.nodes]
    return {one["node"]: Path(one["backup"]) for one in told if one["backup"]}


def cut_off(file):
    half = file.with_name("half")
    half.write_bytes(file.read_bytes()[:-10] + bytes(9))
    return half


@pytest.mark.long
def test_redis_is_restored_from_the_backup_of_a_replica(redis):
    """Not of one that still copies. A group that serves is not overwritten, and the old data is kept."""
    redis.start(*redis.nodes)
    master = redis.at("n1")
    master.config_set("repl-diskless-sync-delay", 300)
    redis.at("n3").pipeline().execute_command("REPLICAOF NO ONE").replicaof(redis.addresses["n1"], redis.redis_port).execute()
    master.set("order", "7")
    wait_until("the key on n2", lambda: redis.at("n2").get("order"), 30)
    (node, file), *others = backups(redis, "--command", f"cp -t {redis.run.directory}").items()
    assert not list(file.parent.parent.glob("*.rdb"))
    file = redis.run.directory / file.name
    assert (node, others, file.stat().st_mode & 0o777) == ("n2", [], 0o600)
    master.set("order", "spoilt")
    assert "stop demo/svc/redis on all nodes" in redis.cli("n1", f"restore {redis.path} --here --yes", file).err

    redis.give("redis", allow_stop_without_handover=True)
    redis.stop("n3", "n2", "n1")
    assert "is cut off" in redis.cli("n1", f"restore {redis.path} --here --yes", cut_off(file)).err
    assert "its data moves to" in redis.must("n2", f"restore {redis.path} --here", file)
    assert not list(redis.run.directory.glob("n*/redis/before-restore-*"))
    shutil.rmtree(redis.directory("n1") / "redis")
    for node in redis.nodes:
        redis.must(node, f"restore {redis.path} --here --yes", file if node == "n1" else "--empty")
    redis.start(*redis.nodes)
    assert [redis.at(node).get("order") for node in redis.nodes] == ["7"] * 3
    assert any(b"spoilt" in one.read_bytes() for one in redis.directory("n2").glob("redis/before-restore-*/**/*.aof"))


def test_a_backup_that_fails_costs_no_older_one(redis):
    """A full disk and a failed upload are errors. A backup from the future is still the oldest, and other files stay."""
    redis.nodes = ("n1",)
    redis.start("n1")
    future, theirs = (redis.write(f"saved/demo.redis-{name}.rdb", "old") for name in ("000001-29990101T000000Z", "monday"))
    redis.at("n1").set("large", os.urandom(100_000))
    words = f"backup {redis.path} --here --keep 1 --to {future.parent}"
    redis.inside = lambda node: ["prlimit", "--fsize=50000", "env", "PYTHONDONTWRITEBYTECODE=1"]
    assert "the older backups stay" in redis.cli("n1", words).err
    del redis.inside
    assert {one for one in future.parent.iterdir() if one.suffix != ".lock"} == {future, theirs}
    assert "is saved, but --command has failed" in redis.cli("n1", words, "--command", "false").err
    newest = backups(redis, "--keep", "1")["n1"]
    listed = json.loads(redis.must("n1", words, "--list", "--format=json"))["backups"]
    assert [Path(one["backup"]) for one in listed] == [newest] and list(future.parent.glob("*.rdb")) == [theirs]


def test_any_node_takes_lists_and_verifies_and_the_status_knows(redis):
    """The status warns of a backup that has failed, hangs or does not restore, and its advice ends the warning."""
    redis.nodes = ("n1", "n2")
    redis.start(*redis.nodes)
    folder, via = redis.run.directory, redis.via()
    redis.set_env({"backup_dir": f"{folder}/{{nodename}}/saved"})
    redis.at("n1").set("order", "seven")
    wait_until("the key on n2", lambda: redis.at("n2").get("order"), 30)

    def status():
        return json.loads(redis.cli("n2", "status redis --format json").out)["systems"]["redis"]

    def advice():
        (line,) = (one for one in status()["messages"] if "osvc-ha backup" in one)
        return line.split("`")[-2].removeprefix("osvc-ha ")

    backup = f"backup {redis.path}"
    assert "has not ended within 1 s" in redis.cli("n2", backup, "--within=1", "--command=sleep 600 #").err
    assert "on n2 is complete" in redis.must("n1", advice(), via)
    assert "none was taken here" in redis.must("n1", backup, "--here")
    assert "did not take" in redis.must("n1", backup, "--here", "--verify")
    newest = json.loads(redis.must("n1", backup, via, "--list", "--format=json"))["backups"][-1]
    assert newest["node"] == "n2" and newest["backup"] in dict(status()["facts"])["last good backup"]

    repository = Path(newest["backup"]).parent
    for pack in repository.glob("data/*/*"):
        pack.write_bytes(bytes(20) + pack.read_bytes()[20:])
    assert "was not restored" in redis.cli("n1", backup, via, "--verify", f"--scratch={folder}").err
    shutil.rmtree(repository)
    held = f"--command=touch {folder}/held; sleep 600 #"
    hanging = redis.run.start("backup", [*redis.program("n2"), *backup.split(), held, *redis.source("n2")])
    wait_until("the upload", (folder / "held").exists, 60)
    assert "running backup" in dict(status()["facts"]) and f"`kill {hanging.pid}`" in redis.cli("n2", backup).err
    hanging.terminate(60)
    assert "was ended by a signal" in "".join(status()["messages"])
    redis.must("n2", backup)
    assert "restores: 1 keys" in redis.must("n1", advice(), via)
    assert "backup" not in "".join(status()["messages"]) and not list(folder.glob("osvc-ha-verify*"))


def test_a_file_of_an_earlier_release_is_listed_verified_and_restored(redis):
    """Beside newer backups in the repository, which the manual's commands turn into files. A changed byte in a file is noticed."""
    redis.nodes = redis.scope = ("n1",)
    redis.give("redis", allow_stop_without_handover=True)
    redis.start("n1")
    folder = redis.run.directory / "saved"
    redis.set_env({"backup_dir": str(folder)})
    redis.at("n1").set("order", "seven")
    redis.at("n1").save()
    folder.mkdir()
    old = Path(shutil.copy(next(redis.directory("n1").rglob("dump.rdb")), folder / "demo.redis-000004-20260102T030405Z.rdb"))
    backup = f"backup {redis.path}"
    assert f"{old} on n1 restores: 1 keys" in redis.must("n1", backup, "--verify")
    content = old.read_bytes()
    old.write_bytes(content.replace(b"seven", b"eight"))
    assert "checksum" in redis.cli("n1", backup, "--verify").err
    old.write_bytes(content)

    redis.at("n1").set("order", "the ninth")
    assert f"`osvc-ha password {redis.path} --backups`" in redis.must("n1", backup)
    first, new = (Path(one["backup"]) for one in json.loads(redis.must("n1", backup, "--list", "--format=json"))["backups"])
    assert first == old and not any(b"the ninth" in file.read_bytes() for file in folder.rglob("*") if file.is_file())
    script = "\n".join(lines("backups", "Restore")[:2]).replace("prod/svc/redis", redis.path).replace("BACKUP", str(new))
    script = script.replace("osvc-ha", shlex.join(redis.program("n1"))).replace("/root/", f"{redis.run.directory}/")
    subprocess.run(["sh", "-ec", script], env={**os.environ, "XDG_CACHE_HOME": str(redis.run.directory)}, check=True)
    for file, value in ((old, "seven"), (redis.run.directory / "backup", "the ninth")):
        redis.stop("n1")
        redis.must("n1", f"restore {redis.path} --here --yes", file)
        redis.start("n1")
        assert redis.at("n1").get("order") == value


@pytest.mark.long
def test_mongo_is_restored_into_a_new_service_with_another_password(mongo):
    """With the application's user. A set that has databases is refused."""
    if why := why_missing("mongodump"):
        pytest.skip(why)

    def begin(password, *nodes):
        files = {name: mongo.write(name, password, 0o600) for name in ("keyfile", "password_file")}
        mongo.nodes = nodes
        mongo.give("mongo", username="admin", election_timeout=5200, **files)
        mongo.start(*nodes)

    begin("thefirst", "n1", "n2")
    with pymongo.MongoClient(mongo.uri, username="admin", password="thefirst") as client:
        client.shop.command("createUser", "shop", pwd="own", roles=["readWrite"])
        client.shop.orders.with_options(write_concern=pymongo.WriteConcern(2)).insert_one({"_id": 7})
    ((node, file),) = backups(mongo, "--command", f"cp -t {mongo.run.directory}").items()
    assert node == "n2" and "has databases (shop)" in mongo.cli("n1", f"restore {mongo.path} --here --yes", file).err
    assert "restores: 1 documents in 1 collections" in mongo.must("n2", f"backup {mongo.path} --here --verify")
    for node in mongo.nodes:
        mongo.server(node).kill()
    begin("thesecond", "n3")
    assert "is cut off" in mongo.cli("n3", f"restore {mongo.path} --here --yes", cut_off(mongo.run.directory / file.name)).err
    assert "nothing was changed" in mongo.must("n3", f"restore {mongo.path} --here", file)
    mongo.must("n3", f"restore {mongo.path} --yes", file)
    with pymongo.MongoClient(mongo.uri, username="shop", password="own", authSource="shop") as client:
        assert list(client.shop.orders.find()) == [{"_id": 7}]
    mongo.must("n3", "apply mongo start")


def test_the_survivor_of_a_lost_majority_is_backed_up(redis, agent_keys):
    """By the usual command while its server runs, and as a tar file when that is stopped."""
    redis.start(*redis.nodes)
    redis.at("n1").set("order", "7")
    wait_until("the key on n3", lambda: redis.at("n3").get("order"), 30)
    for node, port in ((node, port) for port in (redis.sentinel_port, redis.redis_port) for node in ("n2", "n1")):
        redis.at(node, port).shutdown(nosave=port == redis.redis_port)
    words = f"backup {redis.path} --to {redis.run.directory}/saved --format json"
    assert b"order" in agent_keys.read_backup(json.loads(redis.must("n3", words))["backup"])
    assert "stop it first" in redis.cli("n3", words, "--cold").out
    redis.give("redis", allow_stop_without_handover=True)
    redis.stop("n3")
    with tarfile.open(json.loads(redis.must("n3", words, "--cold"))["backup"]) as packed:
        assert any(b"order" in packed.extractfile(one).read() for one in packed if one.name.endswith(".aof"))
