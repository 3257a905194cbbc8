"""`redis.<directive>` and `mongod.<parameter>` in a service's [env]."""

import pymongo
import pytest

pytestmark = [pytest.mark.live, pytest.mark.timeout(300)]


def test_redis_takes_its_settings_on_every_node(redis):
    """A typo changes nothing, a change by hand is shown and stays, and a setting that is taken out gets its old value."""
    redis.nodes = ("n1", "n2")
    redis.start(*redis.nodes)
    redis.set_env({"redis.maxmemory": "1GB", "redis.save": '""', "redis.requirepass": "hunter2"})
    for node in redis.nodes:
        said = redis.must(node, "apply redis follow")
        assert redis.at(node).config_get("maxmemory", "save") == {"maxmemory": str(2**30), "save": ""}
        assert "redis.requirepass is ignored" in said and "hunter2" not in said
    assert "maxmemory" not in redis.must("n2", "apply redis follow")

    redis.at("n2").config_set("save", "60 1")
    redis.set_env({"redis.maxmemory": "1 giga", "redis.save": "", "redis.maxmemroy": "1", "redis.databases": "3"})
    said = redis.must("n2", "apply redis follow")
    assert all(words in said for words in ("1 giga is refused", "by hand to '60 1'", "check its spelling", "databases=3 is refused")), said
    assert redis.at("n2").config_get("maxmemory", "save") == {"maxmemory": str(2**30), "save": "60 1"}
    redis.set_env({})
    assert "redis." not in redis.must("n2", "apply redis follow").rpartition("any more")[2]
    assert redis.at("n2").config_get("maxmemory") == {"maxmemory": "0"}


def test_mongod_gets_its_parameters_again_after_a_restart(mongo):
    """It forgets them by itself."""

    def parameters():
        with pymongo.MongoClient(mongo.uri) as client:
            return [client.admin.command("getParameter", "*")[name] for name in ("cursorTimeoutMillis", "notablescan")]

    mongo.nodes = ("n1",)
    mongo.set_env({"mongod.cursorTimeoutMillis": "70000", "mongod.notablescan": "no"})
    for _ in range(2):
        mongo.stop("n1")
        mongo.start("n1")
        assert "write true or false" in mongo.must("n1", "apply mongo follow")
        assert parameters() == [70000, False]
    mongo.set_env({})
    mongo.must("n1", "apply mongo follow")
    assert parameters() == [600000, False]
