"""Keys move from Redis 8 to the node's server, and to another Redis 8."""

import pytest
from redis import Redis

from osvc_ha.cluster.stores import KINDS
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.apply import redis_data
from osvc_ha.project.apply.redis_values import list_writes
from tests.support.stores.store_moves import MARKS, NEW, OLD, VERSIONS, Project, serving, writing

pytestmark = MARKS
SAME = f"{NEW}0"
WRITES = """SETEX a 900 1,SADD c 1 x,ZADD d 0.1 x -inf y,HSET e f g h i,PFADD p 1 2,XGROUP CREATE empty g 0 MKSTREAM,XADD s 5-1 f g f h
    ,XADD s 10-1 f g,XADD s 11-0 f g,XGROUP CREATE s g 0,XREADGROUP GROUP g c COUNT 2 STREAMS s >,XDEL s 10-1,XGROUP CREATECONSUMER s g d"""
READS = "LRANGE b 0 -1,SORT c ALPHA,ZSCORE d x,HGETALL e,PFCOUNT p,XRANGE s - +,XPENDING s g,TYPE empty,FCALL seven 0"


@pytest.fixture
def old():
    newer = VERSIONS / "redis-server-8/bin/redis-server"
    programs = {OLD: newer, NEW: "redis-server", SAME: newer}
    with serving(
        KINDS["redis"], {at: f"echo 'bind {at}' >conf; exec {program} $PWD/conf --protected-mode no" for at, program in programs.items()}
    ):
        yield Redis(OLD, db=3)


@pytest.mark.parametrize("target", ["older", "same"])
def test_every_type_moves_by_its_value(old, target):
    """The new server gets no payload of the container, and the trial names what stays behind."""
    at = SAME if target == "same" else NEW
    project, new = Project(KINDS["redis"], new=at), Redis(at, db=3)
    old.mset({b"\xff%d" % number: b"\0\xfe" for number in range(1200)})
    old.rpush("b", *range(10_001))
    old.function_load("#!lua name=shop\nredis.register_function('seven', function() return 7 end)")
    for command in (*WRITES.split(","), "CONFIG SET notify-keyspace-events Ex", "ACL SETUSER reports"):
        old.execute_command(*command.split())
    project.rehearse()
    assert not new.dbsize() and not new.function_list()
    notes = project.assert_moves_once("1208 keys")
    assert "notify-keyspace-events was 'xE'" in notes and "do not move: reports" in notes
    for command in READS.split(","):
        assert new.execute_command(*command.split()) == old.execute_command(*command.split())
    assert new.xinfo_groups("s") == old.xinfo_groups("s")
    assert 0 < new.ttl("a") <= 900 and new.get(b"\xff7") == b"\0\xfe"
    assert "cmdstat_restore" not in new.info("commandstats")


def test_what_would_be_lost_is_an_obstacle(old):
    """Fields that expire need a server that has them. Keys that expire may not be evicted either."""
    old.hset("e", mapping={"f": 1, "g": 2})
    old.hexpire("e", 900, "f")
    for number in range(40):
        old.set(number, "x" * 100_000, ex=900)
    Redis(NEW).config_set("maxmemory", "3mb", "maxmemory-policy", "volatile-lru")
    found = Project(KINDS["redis"]).find_obstacles()
    assert "fields that expire" in found and "has evicted" in found
    Project(KINDS["redis"], new=SAME).move()
    assert [life > 0 for life in Redis(SAME, db=3).httl("e", "f", "g")] == [True, False]


def test_writes_do_not_disturb_the_trial(old):
    """Keys come, go, expire and change their type."""

    def write(number):
        old.pipeline(transaction=False).set(number % 50, 1, px=5).delete(number % 31).xadd(number % 31, {"f": number}).execute()

    with writing(write):
        for _ in range(5):
            Project(KINDS["redis"]).rehearse()


def follow_writes(monkeypatch, follow):
    """Call a function when a key has been read and is not yet written. The new server gets the commands that it returns too."""
    monkeypatch.setattr(redis_data, "list_writes", lambda value, counts: [*list_writes(value, counts), *follow(value.key)])


def test_a_changed_copy_is_an_obstacle(old, monkeypatch):
    """The value differs, the key is gone, or it would live for ever. A key's name may be a token, so none is shown."""
    changes = {b"token1": ("APPEND", "token1", "x"), b"token2": ("DEL", "token2"), b"token3": ("PERSIST", "token3")}
    old.pipeline().set("token1", 1).rpush("token2", 1).sadd("token3", 1).expire("token3", 900).hset("same", "f", 1).execute()
    follow_writes(monkeypatch, lambda key: [changes.get(key, ("PING",))])
    found = Project(KINDS["redis"]).find_obstacles()
    assert set(found.split("; ")) == {f"a {kind} is missing or different in the copy" for kind in ("string", "list", "set")}


def test_writes_stop_the_real_move(old, monkeypatch):
    """After the application has stopped, such a write would be lost. Only keys that expire may come and go."""

    def move_during(command):
        old.pipeline().flushall().set("a", 1).execute()

        def write(key):
            old.execute_command(*command.split())
            return []

        follow_writes(monkeypatch, write)
        return Project(KINDS["redis"]).move()

    assert move_during("SETEX late 900 1").amount == "1 keys"
    for command, name, before, after in (
        ("SET late 1", "db3", 2, 1),
        ("COPY a late DB 4", "db4", 1, 0),
        ("EXPIRE a 900", "db3", 0, 1),
        ("DEL a", "db3", 0, 1),
    ):
        with pytest.raises(ApplyError, match=f"{name} has {before} keys that do not expire, and its copy has {after}; stop"):
            move_during(command)
