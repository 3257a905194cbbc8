"""The Mover of Redis and Valkey. A server refuses the DUMP of a newer one, and such a key is then copied by its value."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, List

import redis

from osvc_ha.cluster.stores import REDIS
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ApplyError

from .copying import Copying, refuse

SECONDS = 60.0
BATCH = 500


@contextmanager
def _clients(copying: Copying, number: int = 0) -> Iterator[Any]:
    store = copying.access.store
    options: Any = {"db": number, "socket_timeout": distance.allow(SECONDS, 4, store.at[0]), "retry": None, "protocol": 2}
    try:
        with redis.Redis(copying.address, REDIS.port, password=copying.old.password or None, **options) as old:  # noqa: SIM117
            with redis.Redis(*store.at, username=store.admin or None, password=copying.admin, **options) as new:
                yield old, new
    except redis.RedisError as error:
        raise ApplyError(str(error).rpartition("caused error: ")[2]) from error


def has_data(copying: Copying) -> bool:
    """Has any database a key?"""
    with _clients(copying) as (_, new):
        return bool(new.info("keyspace"))


def copy(copying: Copying, user: str, password: str) -> List[str]:
    """Copy every database, and the functions."""
    obstacles, libraries, total = [], [], 0
    with _clients(copying) as (old, new):
        databases = list(old.info("keyspace"))
        # Redis 6 has no functions.
        with suppress(redis.ResponseError):
            libraries = old.execute_command("FUNCTION", "LIST", "WITHCODE")
        for library in libraries:
            new.function_load(library[-1], replace=True)
    for name in databases:
        with _clients(copying, int(name[2:])) as (old, new):
            cursor = None
            while cursor != 0:
                copying.host.sleep(0)
                cursor, keys = old.scan(cursor or 0, count=BATCH)
                obstacles += list(_copy_keys(keys, old, new))
            before, after = (server.info("keyspace").get(name, {"keys": 0, "expires": 0}) for server in (old, new))
            total += after["keys"]
            if not copying.trial and before["keys"] - before["expires"] != after["keys"] - after["expires"]:
                obstacles.append(f"{name} has {before['keys']} keys, and its copy has {after['keys']}")
    refuse(obstacles)
    return [f"gets {total} keys"]


def _copy_keys(keys: List[bytes], old: Any, new: Any) -> Iterator[str]:
    reads, writes = old.pipeline(), new.pipeline(transaction=False)
    for key in keys:
        reads.dump(key).pttl(key)
    answers = reads.execute()
    found = [(key, dump, life) for key, dump, life in zip(keys, answers[::2], answers[1::2]) if dump and life not in (0, -2)]
    for key, dump, life in found:
        writes.restore(key, max(life, 0), dump, replace=True)
    for (key, _, life), answer in zip(found, writes.execute(raise_on_error=False)):
        if isinstance(answer, Exception):
            yield from (
                f"a key has {what}; install the old server's version on the nodes" for what in _by_value(key, old, writes.delete(key))
            )
            if life > 0:
                writes.pexpire(key, life)
    writes.execute()


def _by_value(key: bytes, old: Any, writes: Any) -> Iterator[str]:
    """Yield what cannot be copied. During a trial a key may disappear at any time."""
    kind = old.type(key).decode()
    if kind == "string":
        writes.set(key, old.get(key) or b"")
    elif kind == "list" and (items := old.lrange(key, 0, -1)):
        writes.rpush(key, *items)
    elif kind == "set" and (items := old.smembers(key)):
        writes.sadd(key, *items)
    elif kind == "zset" and (items := old.zrange(key, 0, -1, withscores=True)):
        writes.zadd(key, dict(items))
    elif kind == "hash" and (items := old.hgetall(key)):
        writes.hset(key, mapping=items)
        with suppress(redis.ResponseError):
            yield from ["fields that expire"] * (max(old.execute_command("HPTTL", key, "FIELDS", len(items), *items)) >= 0)
    elif kind == "stream":
        _stream(key, old, writes)
    elif old.exists(key):
        yield f"the type {kind}"


def _stream(key: bytes, old: Any, writes: Any) -> None:
    # Nothing else makes an empty stream.
    writes.xgroup_create(key, "new", mkstream=True).xgroup_destroy(key, "new")
    for entry, fields in old.xrange(key):
        writes.xadd(key, fields, entry)
    writes.execute_command("XSETID", key, old.xinfo_stream(key)["last-generated-id"])
    for group in old.xinfo_groups(key):
        writes.xgroup_create(key, group["name"], group["last-delivered-id"])
        for sent in old.xpending_range(key, group["name"], "-", "+", group["pending"] + 1):
            writes.xclaim(key, group["name"], sent["consumer"], 0, [sent["message_id"]], retrycount=sent["times_delivered"], force=True)
