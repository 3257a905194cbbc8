"""Keys move from Redis 8 to the node's server, and to another Redis 8."""

import pytest
from redis import Redis
from store_moves import MARKS, NEW, OLD, VERSIONS, Project, serving, writing

from osvc_ha.cluster.stores import REDIS

pytestmark = MARKS
SAME = f"{NEW}0"
WRITES = """SETEX a 900 1,SADD c 1 x,ZADD d 0.1 x -inf y,HSET e f g h i,PFADD p 1 2,XGROUP CREATE empty g 0 MKSTREAM,XADD s 5-1 f g f h
    ,XADD s 10-1 f g,XADD s 11-0 f g,XGROUP CREATE s g 0,XREADGROUP GROUP g c COUNT 2 STREAMS s >,XDEL s 10-1,XGROUP CREATECONSUMER s g d"""
READS = "LRANGE b 0 -1,SORT c ALPHA,ZSCORE d x,HGETALL e,PFCOUNT p,XRANGE s - +,XPENDING s g,TYPE empty,FCALL seven 0"


@pytest.fixture
def old():
    newer = VERSIONS / "redis-server-8/bin/redis-server"
    programs = {OLD: newer, NEW: "redis-server", SAME: newer}
    with serving(REDIS, {at: f"echo 'bind {at}' >conf; exec {program} $PWD/conf --protected-mode no" for at, program in programs.items()}):
        yield Redis(OLD, db=3)


@pytest.mark.parametrize("target", ["older", "same"])
def test_every_type_moves_by_its_value(old, target):
    """The new server gets no payload of the container, and the trial names what stays behind."""
    at = SAME if target == "same" else NEW
    project, new = Project(REDIS, new=at), Redis(at, db=3)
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
    found = Project(REDIS).find_obstacles()
    assert "fields that expire" in found and "has evicted" in found
    Project(REDIS, new=SAME).move()
    assert [life > 0 for life in Redis(SAME, db=3).httl("e", "f", "g")] == [True, False]


def test_writes_do_not_disturb_the_trial(old):
    """Keys come, go, expire and change their type."""

    def write(number):
        old.pipeline(transaction=False).set(number % 50, 1, px=5).delete(number % 31).xadd(number % 31, {"f": number}).execute()

    with writing(write):
        for _ in range(5):
            Project(REDIS).rehearse()
