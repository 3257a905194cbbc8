"""The Mover of Redis and Valkey. The binding's login writes each key by its value.

RESTORE is not used. It does not check its payload, so a container could damage the memory of the node's server.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, ContextManager, Dict, List

import redis

from osvc_ha.cluster.stores import Endpoint
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ApplyError

from .copying import Copied, Copying, describe_change, note_users, refuse
from .redis_values import READS, Command, Value, list_writes, pair_up

SECONDS = 60.0
BATCH = 500
# The settings that an application notices.
SETTINGS = ("databases", "maxmemory", "maxmemory-policy", "notify-keyspace-events", "proto-max-bulk-len", "timeout")


@contextmanager
def _connect(at: Endpoint, user: str, password: str, database: int = 0) -> Iterator[Any]:
    options: Any = {"db": database, "socket_timeout": distance.allow(SECONDS, 4, at[0]), "retry": None, "protocol": 2}
    try:
        with redis.Redis(*at, username=user or None, password=password or None, **options) as client:
            # The library's parsers lose a stream's repeated fields.
            for command in set(client.response_callbacks) - {"INFO", "SCAN"}:
                del client.response_callbacks[command]
            yield client
    except redis.RedisError as error:
        raise ApplyError(str(error)) from error


def _connect_old(copying: Copying, database: int = 0) -> ContextManager[Any]:
    return _connect((copying.address, copying.access.store.kind.clients.port), "", copying.old.password, database)


def _connect_as_admin(copying: Copying) -> ContextManager[Any]:
    return _connect(copying.access.store.at, copying.access.store.admin, copying.admin)


def _ask_all(server: Any, commands: Iterable[Command]) -> List[Any]:
    """Return the replies, after one round trip. A refusal is among them as an exception."""
    pipeline = server.pipeline(transaction=False)
    for command in commands:
        pipeline.execute_command(*command)
    return list(pipeline.execute(raise_on_error=False))


def _ask_list(server: Any, *command: str) -> List[Any]:
    """Return the reply to a command that not every server has."""
    [reply] = _ask_all(server, [command])
    return [] if isinstance(reply, Exception) else list(reply)


def has_data(copying: Copying) -> bool:
    """Has any database a key?"""
    with _connect_as_admin(copying) as admin:
        return bool(admin.info("keyspace"))


def copy(copying: Copying, user: str, password: str) -> Copied:
    """Copy and compare every database, and the functions."""
    with _connect_old(copying) as old, _connect_as_admin(copying) as admin:
        obstacles = [f"the search index {_decode(name)} would not move; {copying.keep}" for name in _ask_list(old, "FT._LIST")]
        obstacles += _copy_functions(old, admin, copying)
        notes = list(_note_changes(old, admin)) if copying.trial else []
        empty = admin.info()
        counts_entries = not str(empty["redis_version"]).startswith("6.")
        for name, sizes in old.info("keyspace").items():
            number = int(name.removeprefix("db"))
            with _connect_old(copying, number) as source, _connect(copying.access.store.at, user, password, number) as new:
                fields_expire = bool(sizes.get("subexpiry") or sizes.get("keys_with_volatile_items"))
                obstacles += _copy_database(source, new, fields_expire, counts_entries, copying)
        before = old.info("keyspace")
        after = admin.info("keyspace")
        if evicted := admin.info("stats")["evicted_keys"] - empty["evicted_keys"]:
            obstacles.insert(0, f"the new server has evicted {evicted} keys; raise redis.maxmemory in its [env]")
    refuse(obstacles)
    refuse(() if copying.trial else _compare_sizes(before, after))
    return Copied(f"{sum(sizes['keys'] for sizes in after.values())} keys", notes)


def _copy_database(old: Any, new: Any, fields_expire: bool, counts_entries: bool, copying: Copying) -> Iterator[str]:
    """Copy the keys in batches, and yield the obstacles. A trial reads each batch back."""
    cursor = None
    while cursor != 0:
        copying.host.sleep(0)
        cursor, keys = old.scan(cursor or 0, count=BATCH)
        kinds = dict(zip(keys, _ask_all(old, (("TYPE", key) for key in keys))))
        for kind in set(kinds.values()) - {b"none", *READS}:
            yield f"a key has the type {_decode(kind)}, which cannot be copied; {copying.keep}"
        values = _read_values(old, kinds)
        writes = (write for value in values for write in list_writes(value, counts_entries))
        yield from {f"the new server refuses a key: {reply}" for reply in _ask_all(new, writes) if isinstance(reply, Exception)}
        if copying.trial:
            yield from _compare_values(values, _read_values(new, kinds))
        if fields_expire and any(isinstance(reply, Exception) for reply in _ask_all(new, _list_field_expiries(old, values))):
            yield "a key has fields that expire; install the old server's version on the nodes"


def _read_values(server: Any, kinds: Mapping[bytes, bytes]) -> List[Value]:
    """Return the keys that still exist with these types."""
    known = {key: kind for key, kind in kinds.items() if kind in READS}
    # In a transaction, the type, the value and the time to live are of one moment.
    reads = server.pipeline()
    for key, kind in known.items():
        before, after = READS[kind]
        reads.type(key).execute_command(*before, key, *after).pttl(key)
    replies = reads.execute(raise_on_error=False)
    found = map(Value, known, replies[::3], replies[1::3], replies[2::3])
    values = [value for value in found if value.kind == known[value.key] and value.life not in (0, -2)]
    refuse(f"a {_decode(value.kind)} cannot be read: {value.reply}" for value in values if isinstance(value.reply, Exception))
    return values


def _list_field_expiries(old: Any, values: Sequence[Value]) -> Iterator[Command]:
    hashes = {value.key: value.reply[::2] for value in values if value.kind == b"hash"}
    replies = _ask_all(old, (("HPTTL", key, "FIELDS", len(fields), *fields) for key, fields in hashes.items()))
    for (key, fields), lives in zip(hashes.items(), replies):
        # The key may have another type by now. A field that has expired meanwhile has -2.
        if isinstance(lives, list):
            yield from (("HPEXPIRE", key, max(life, 0), "FIELDS", 1, field) for field, life in zip(fields, lives) if life != -1)


def _compare_values(written: Sequence[Value], read: Sequence[Value]) -> Iterator[str]:
    """Yield the differences. They name no key, because that may be a session's token."""
    copies = {value.key: (value.content, value.life > 0) for value in read}
    for value in written:
        has_expired = value.life > 0 and value.key not in copies
        if not has_expired and copies.get(value.key) != (value.content, value.life > 0):
            yield f"a {_decode(value.kind)} is missing or different in the copy"


def _compare_sizes(before: Mapping[str, Any], after: Mapping[str, Any]) -> Iterator[str]:
    """Yield the differences. A server does not list an empty database, so the names of both count."""
    for name in {**before, **after}:
        old, new = (sizes[name]["keys"] - sizes[name]["expires"] if name in sizes else 0 for sizes in (before, after))
        if old != new:
            yield f"{name} has {old} keys that do not expire, and its copy has {new}; stop whatever else writes to it"


def _list_libraries(server: Any) -> Dict[bytes, bytes]:
    return {found[b"library_name"]: found[b"library_code"] for found in map(pair_up, _ask_list(server, "FUNCTION", "LIST", "WITHCODE"))}


def _copy_functions(old: Any, admin: Any, copying: Copying) -> Iterator[str]:
    """Load the libraries, and yield the obstacles. None is replaced. Loading runs no command, and a function has its caller's rights."""
    libraries = _list_libraries(old)
    for name, code in libraries.items() - _list_libraries(admin).items() if libraries else ():
        [loaded] = _ask_all(admin, [("FUNCTION", "LOAD", code)])
        if isinstance(loaded, Exception):
            yield f"the library {_decode(name)}: {loaded}; remove it from one of the servers with FUNCTION DELETE"
        elif copying.trial:
            admin.function_delete(loaded)


def _note_changes(old: Any, admin: Any) -> Iterator[str]:
    yield from note_users(set(map(_decode, _ask_list(old, "ACL", "USERS"))) - {"default"})
    before, after = (_ask_all(server, (("CONFIG", "GET", name) for name in SETTINGS)) for server in (old, admin))
    if any(isinstance(reply, Exception) for reply in (*before, *after)):
        yield "the settings were not compared, because a server refuses CONFIG GET"
        return
    for name, was, then in zip(SETTINGS, before, after):
        if was and then and was != then:
            yield f"{describe_change(name, _decode(was[1]), _decode(then[1]))}; to keep it, set redis.{name} in the store's [env]"


def _decode(word: bytes) -> str:
    return word.decode(errors="replace")
