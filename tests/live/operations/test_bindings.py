"""Applications get their own logins in Redis and MongoDB."""

import json
import os
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from pymongo import MongoClient
from pymongo.errors import OperationFailure
from redis import AuthenticationError, Redis, RedisError
from redis.exceptions import NoPermissionError

from tests.support.sites.applications import Application, labels_of

pytestmark = pytest.mark.timeout(500)
QUEUES, JOBS = Path(sys.prefix, "versions/queues"), Path(__file__).parents[2] / "support/clients/queues"


def test_applications_share_a_redis_without_reaching_each_other(redis):
    """A member that was down gets the users, and loses those that a rotation has ended."""
    redis.give("haproxy", leader_wait=10)
    shop, wiki = Application(redis, "shop"), Application(redis, "wiki", database=2)
    assert "demo/svc/redis has failed for 1 s" in shop.do("start", "--set=ready_timeout=1").err and not shop.sec.folder.exists()
    redis.start_front_doors()
    redis.start("n1", "n2")
    shop.start()
    assert "is used by demo/svc/shop" in wiki.do("start").err
    first = shop.bind(database=1).start()
    own, other = Redis.from_url(first), Redis.from_url(wiki.start())
    assert own.set("order", 7) and other.get("order") is None and other.flushdb() and other.publish("news", 1) == 0
    for command in (
        "CONFIG GET dir",
        "FLUSHALL",
        "SELECT 1",
        "SWAPDB 1 2",
        "COPY a order DB 1",
        "ACL LIST",
        "PUBLISH __sentinel__:hello x",
    ):
        with pytest.raises(NoPermissionError):
            other.execute_command(*command.split())
    assert "has the numbers 1 to 15" in wiki.bind(database=16).do("start").err
    with pytest.raises(NoPermissionError):
        Redis.from_url(wiki.bind(database=2, read_only=True).start()).set("page", 1)

    redis.start("n3")
    assert "the user" not in redis.cli("n3", "status redis").out
    user = shop.sec.read_plain("user")
    for node in redis.nodes:
        # As an older osvc_ha has made it.
        redis.at(node).execute_command("ACL", "SETUSER", user, "resetpass", f">{shop.sec.read_plain('password')}", "-client|list")
    leader = redis.await_master()

    def has_upgraded():
        redis.cli(leader, "apply redis follow")
        return all(redis.at(node).acl_dryrun(user, "CLIENT", "LIST") == "OK" for node in redis.nodes)

    assert redis.host.wait(has_upgraded, 60) and own.client_list()
    redis.stop("n3")
    wiki.bind(database=2).start()
    redis.start("n3")
    assert redis.at("n3").acl_dryrun(wiki.sec.read_plain("user"), "SET", "page", "1") == "OK"
    redis.stop("n3")
    assert "rights: demo/svc/redis refuses them" in wiki.bind(database=2, rights="no_such").do("start").err
    assert "is used by demo/svc/shop" in wiki.bind(database=2, databases="3 1").do("start").err
    wider = Redis.from_url(wiki.bind(database=2, databases=3, rights="move slowlog|len").start())
    assert wider.set("page", 1) and wider.move("page", 3) and Redis.from_url(wiki.uri[:-1] + "3").get("page") == b"1"
    second = shop.rotate()
    assert own.get("order") == Redis.from_url(second).get("order") == b"7"
    shop.rotate("--finish")
    redis.start("n3")
    assert redis.at("n3").acl_users() == redis.at("n1").acl_users()
    assert Redis(
        redis.addresses["n3"], redis.redis_port, username=shop.sec.read_plain("user"), password=shop.sec.read_plain("password")
    ).ping()
    with pytest.raises(AuthenticationError):
        Redis.from_url(first).ping()

    master = redis.at(redis.await_master())
    master.acl_deluser(shop.sec.read_plain("user"))
    assert "refuses the login" in shop.do("status").err and shop.start() == second
    wiki.bind(database=2, databases=3, drop_on_purge=True).purge()
    shop.purge()
    assert Redis.from_url(shop.bind(database=1, drop_on_purge=True).start()).get("order") == b"7"
    shop.purge()
    assert (master.info("keyspace"), master.acl_users()) == ({}, ["default"])


def test_a_redis_is_one_application_s_own_until_it_names_another(redis):
    """No number is chosen for it: a client that takes only host and port uses database 0, which no ACL can close."""
    redis.nodes = ("n1",)
    redis.start_front_doors()
    redis.start("n1")
    shop, worker = Application(redis, "shop"), Application(redis, "worker")
    assert Redis.from_url(shop.start()).set("order", 7)
    for options in ({}, {"database": 1}):
        assert "is used by demo/svc/shop" in worker.bind(**options).do("start").err
        assert not [user for user in redis.at("n1").acl_users() if "worker" in user]
    shop.bind(share="worker")
    assert Redis.from_url(worker.bind().start()).get("order") == b"7"


def test_a_removed_binding_loses_its_login_at_the_next_start(redis):
    """Not while the application runs, not for a wrong label, and not at the cost of a start. Its data stays."""
    redis.nodes = ("n1",)
    redis.start_front_doors()
    redis.start("n1")
    shop = Application(redis, "shop")
    first = shop.start()
    assert Redis.from_url(first).set("order", 7)
    for wrong in (labels_of("db", "rdeis"), {"osvc.bind.db.share": "worker"}):
        shop.label(wrong).restart()
        assert Redis.from_url(first).ping()

    assert shop.label({}).do("start").code == 0
    assert Redis.from_url(first).ping()
    redis.stop("n1")
    shop.restart()
    assert "osvc.bind.db no longer names demo/svc/redis" in shop.do("status").err
    redis.start("n1")
    assert redis.host.wait(lambda: is_answering(first), 60)
    shop.restart()
    with pytest.raises(AuthenticationError):
        Redis.from_url(first).ping()
    assert "no longer" not in shop.do("status").err

    second = shop.bind().start()
    assert second != first
    assert Redis.from_url(second).get("order") == b"7"
    # As an earlier version has written it.
    record = json.loads(shop.sec.read_plain("osvc_ha"))
    del record["stores"]
    shop.sec.put("osvc_ha", json.dumps(record))
    shop.label({}).purge()
    with pytest.raises(AuthenticationError):
        Redis.from_url(second).ping()


def test_a_binding_that_gets_another_store_loses_its_login_in_the_first(redis):
    """The second store is a plain server at the port of its listener."""
    redis.nodes = ("n1",)
    redis.start_front_doors()
    redis.start("n1")
    shop = Application(redis, "shop")
    first = shop.start()
    address, port = redis.addresses["n1"], redis.spare_ports[0]
    settings = redis.write("other.conf", f"bind {address}\nport {port}\nprotected-mode no\nsave ''\ndir {redis.run.directory}\n")
    redis.run.start("other", ["redis-server", str(settings)])
    labels = {**redis.labels(), "osvc.l4.port": str(port), "osvc.l4.target_port": str(port)}
    labels = {key: value for key, value in labels.items() if key.count(".") == 2}
    redis.others["demo/svc/other"] = {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": {"env": labels}}
    shop.label(labels_of("db", "other")).restart()
    assert shop.uri != first
    assert Redis.from_url(shop.uri).ping()
    with pytest.raises(AuthenticationError):
        Redis.from_url(first).ping()
    assert "no longer" not in shop.do("status").err


def is_answering(uri):
    with suppress(RedisError):
        return Redis.from_url(uri).ping()
    return False


@pytest.mark.skipif(not (QUEUES / "installed").exists(), reason="`make queues` installs RQ, Celery and BullMQ")
def test_job_queues_work_with_the_default_rights(redis):
    """Each runs a job and finds its worker. Redis denies nothing, not even a command whose error a library hides."""
    redis.nodes = ("n1",)
    redis.start_front_doors()
    redis.start("n1")
    shop = Application(redis, "shop")
    assert Redis.from_url(shop.start()).client_list()
    variables = {**os.environ, "REDIS_URL": shop.bind(database=1).start(), "NODE_PATH": str(QUEUES / "node_modules")}
    for script in ("with_rq.py", "with_celery.py", "with_bullmq.js"):
        done = redis.host.run([str(QUEUES / "bin/python") if script.endswith(".py") else "node", str(JOBS / script)], 150, "", variables)
        assert (done.code, done.out.strip()) == (0, "result 7, workers 1"), done
    cache = Redis.from_url(shop.uri)
    with cache.lock("page"):
        assert cache.set("page:1", 1, ex=600) and cache.keys("page:*") == list(cache.scan_iter("page:*")) and cache.role()
    assert cache.flushdb() and redis.at("n1").acl_log() == []


def test_an_application_with_a_login_starts_while_its_store_is_down(redis):
    """Both may have lost the same node."""
    redis.nodes = ("n1",)
    redis.start_front_doors()
    redis.start("n1")
    shop = Application(redis, "shop")
    uri = shop.start()
    assert shop.do("stop").code == 0 and shop.do("status").code == 1
    redis.stop("n1")
    assert shop.start() == uri
    status = shop.do("status")
    assert status.code == 0 and "demo/svc/redis does not answer" in status.err


def test_each_application_has_its_own_database_in_mongodb(mongo):
    """From its start, through a rotation, to its purge."""
    mongo.nodes = ("n1",)
    mongo.own_passwords("admins")
    mongo.give("mongo", username="admin", keyfile=mongo.write("key", "c2VjcmV0", 0o600))
    mongo.start_front_doors()
    mongo.start("n1")

    def ask(uri, database, *command, **fields):
        with MongoClient(uri) as client:
            try:
                return client[database].command(*command, **fields)["n"]
            except OperationFailure as error:
                return error.details["codeName"]

    shop, wiki = Application(mongo, "shop", share="report"), Application(mongo, "wiki")
    first, admin = shop.start(), f"mongodb://admin:admins@{mongo.addresses['n1']}:{mongo.port}/?directConnection=true"
    assert ask(first, "shop", "insert", "orders", documents=[{}]) == ask(admin, "mine", "insert", "notes", documents=[{}]) == 1
    assert ask(wiki.start(), "shop", "count", "orders") == "Unauthorized"
    assert "is used by demo/svc/shop" in wiki.bind(database="shop").do("start").err
    assert "was not made by a binding" in wiki.bind(database="mine", drop_on_purge=True).do("start").err
    wiki.purge()
    report = Application(mongo, "report", database="shop", read_only=True)
    assert (ask(report.start(), "shop", "count", "orders"), ask(report.uri, "shop", "drop", "orders")) == (1, "Unauthorized")
    report.purge()
    assert "is used by demo/svc/wiki" in shop.bind(databases="stats wiki").do("start").err
    assert "has no role clusterMonitor" in shop.bind(rights="clusterMonitor").do("start").err
    with MongoClient(shop.bind(databases="stats", rights="dbAdmin clusterMonitor@admin").start()) as client:
        assert client.stats.hours.insert_one({}) and client.stats.command("collMod", "hours") and client.admin.command("serverStatus")
    assert ask(shop.bind().start(), "stats", "count", "hours") == "Unauthorized"
    second = shop.rotate()
    assert ask(first, "shop", "count", "orders") == 1
    shop.rotate("--finish")
    assert [ask(uri, "shop", "count", "orders") for uri in (first, second)] == ["AuthenticationFailed", 1]
    renamed = shop.bind(database="stats").start()
    assert ask(second, "shop", "count", "orders") == "AuthenticationFailed"
    shop.label({}).restart()
    assert ask(renamed, "stats", "count", "hours") == "AuthenticationFailed"
    shop.purge()
    assert ask(shop.bind(databases="stats", drop_on_purge=True).start(), "shop", "count", "orders") == 1
    shop.purge()
    assert (ask(admin, "shop", "count", "orders"), ask(admin, "mine", "count", "notes")) == (0, 1)
    assert ask(admin, "stats", "count", "hours") == 0
