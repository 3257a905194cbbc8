"""The runbooks of docs/upgrade.md for Redis and MongoDB, under a writer."""

import pymongo
import pytest

from osvc_ha.lab.load import start_client, survivors
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.scenes import run_under
from tests.support.clusters.operated import other_version

pytestmark = pytest.mark.timeout(500)


@pytest.mark.parametrize(("name", "major"), [("redis", "8"), ("valkey", "9")])
def test_redis_7_is_replaced_and_no_write_is_lost(redis, name, major):
    """The master comes last. A program that does not start costs one replica, and no more."""
    programs, command = other_version(f"{name}-server-{major}"), f"restart {redis.path}"
    redis.bring_up("n1")
    redis.await_whole()
    assert "would restart n3, then n2, then n1" in redis.must("n2", command)
    redis.give("redis", redis_server="/bin/false")
    assert "n3: om " in redis.cli("n2", command, "--yes", redis.via()).err
    assert "is degraded" in redis.cli("n2", command, "--yes", redis.via()).err
    redis.give("redis", redis_server=programs / f"{name}-server", redis_sentinel=programs / f"{name}-sentinel")
    redis.start("n3")
    redis.await_whole()
    client = start_client(redis.run, "writer", redis.addresses["n2"], redis.write_port, rate=20)
    [ledger] = run_under([client], lambda: redis.must("n2", command, "--yes", redis.via()))
    assert ledger.acked <= set(survivors([client], redis.addresses[redis.await_master()], redis.redis_port)[client.name])
    ports = redis.redis_port, redis.sentinel_port
    assert {redis.at(node, port).info()[f"{name}_version"][0] for node in redis.nodes for port in ports} == {major}


def test_mongodb_7_becomes_8_and_no_write_is_lost(mongo):
    """The upgrade is not finished while a member runs 7."""
    mongo.give("mongo", mongod=other_version("mongodb-7") / "mongod", election_timeout=5200)
    if "version v8.0" not in mongo.host.run([find_mongod(), "--version"], 60).out:
        pytest.skip("this machine's mongod is not 8.0")
    mongo.give("mongo", "n3", mongod=find_mongod())
    mongo.start(*mongo.nodes)
    mongo.await_whole()
    assert "runs 7.0" in mongo.cli("n1", f"upgrade {mongo.path} --finish --yes").err
    mongo.give("mongo", mongod=find_mongod())
    client = mongo.client("writer", 20)
    [ledger] = run_under([client], lambda: mongo.must("n2", f"upgrade {mongo.path} --yes", mongo.via()))
    assert "from 7.0 to 8.0" in mongo.must("n2", f"upgrade {mongo.path} --finish")
    mongo.must("n2", f"upgrade {mongo.path} --finish --yes")
    with pymongo.MongoClient(mongo.uri) as admin:
        assert admin.admin.command("getParameter", featureCompatibilityVersion=1)["featureCompatibilityVersion"] == {"version": "8.0"}
    assert ledger.acked <= mongo.kept(client)
