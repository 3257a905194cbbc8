"""`redis.<directive>` and `mongod.<parameter>` in a service's [env]."""

import pymongo
import pytest

pytestmark = pytest.mark.timeout(300)
# The least that Redis takes for a module.
MODULE = """int RedisModule_OnLoad(void **context) {
    void (*name)(void *, char *, int, int);
    ((int (*)(char *, void *))context[0])("RedisModule_SetModuleAttribs", &name);
    name(context, "own", 1, 1);
    return 0;
}"""


def test_redis_loads_a_module_at_its_next_start_and_a_typo_keeps_it_from_none(redis):
    """Also after it has written the module into its own file."""
    redis.nodes, module = ("n1",), redis.run.directory / "own.so"
    assert redis.host.run(["tcc", "-shared", "-nostdlib", "-o", str(module), "-"], 60, MODULE).code == 0
    redis.set_env({"redis.loadmodule": f"{module}x"})
    redis.start("n1")
    assert "only at its start" in redis.must("n1", "apply redis follow")
    for databases in ("3", "4"):
        redis.set_env({"redis.loadmodule": f"{module} an argument", "redis.databases": databases})
        redis.stop("n1")
        redis.start("n1")
        server = redis.at("n1")
        assert "refused" not in redis.must("n1", "apply redis follow")
        assert "own" in str(server.module_list()) and server.config_get("databases") == {"databases": databases}
        server.config_rewrite()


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
    assert "maxmemory differs between the members" in redis.must("n1", "apply redis follow")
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


def test_appendfsync_holds_from_the_first_start_and_can_be_changed(redis):
    """The new value outlives a restart."""
    redis.nodes = ("n1",)
    redis.give("redis", appendfsync="always")
    redis.start("n1")
    assert redis.at("n1").config_get("appendfsync") == {"appendfsync": "always"}
    redis.give("redis", appendfsync="no")
    redis.must("n1", "apply redis follow")
    assert "appendfsync no" in (redis.directory("n1") / "redis/server/redis.conf").read_text()
    assert "is not always, everysec or no" in redis.cli("n1", "plan redis --set appendfsync=often").err
