"""Turns a value of Redis into the commands that make it. The replies are those of RESP2, unparsed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Dict, NamedTuple, Tuple

Command = Tuple[Any, ...]
# Type -> the words before and after the key that read a whole value.
READS: Dict[bytes, Tuple[Command, Command]] = {
    b"string": (("GET",), ()),
    b"list": (("LRANGE",), (0, -1)),
    b"set": (("SMEMBERS",), ()),
    b"zset": (("ZRANGE",), (0, -1, "WITHSCORES")),
    b"hash": (("HGETALL",), ()),
    b"stream": (("XINFO", "STREAM"), ("FULL", "COUNT", 0)),
}
WRITES = {b"list": "RPUSH", b"set": "SADD", b"zset": "ZADD", b"hash": "HSET"}
# Of one command. It is even, so no pair is parted.
MOST_WORDS = 10_000


class Value(NamedTuple):
    """Holds one key. reply: to the command in READS. life: in milliseconds, or -1."""

    key: bytes
    kind: bytes
    reply: Any
    life: int

    @property
    def content(self) -> object:
        """What is equal on two servers, however they order or print it."""
        if self.kind == b"set":
            return set(self.reply)
        if self.kind == b"hash":
            return pair_up(self.reply)
        if self.kind == b"zset":
            return {member: float(score) for member, score in pair_up(self.reply).items()}
        if self.kind == b"stream":
            stream = pair_up(self.reply)
            groups = [(group[b"name"], group[b"last-delivered-id"], group[b"pel-count"]) for group in map(pair_up, stream[b"groups"])]
            return stream[b"entries"], stream[b"last-generated-id"], groups
        return self.reply


def pair_up(words: Sequence[Any]) -> Dict[bytes, Any]:
    """Return a reply of names and values as a mapping."""
    return dict(zip(words[::2], words[1::2]))


def list_writes(value: Value, counts_entries: bool) -> Iterator[Command]:
    """Yield the commands that make a key. counts_entries: the server knows a stream's counters, as Redis 7 does."""
    key, kind, reply, life = value
    if kind == b"string":
        yield "SET", key, reply
    else:
        # SCAN may return a key twice.
        yield "DEL", key
    if kind == b"stream":
        yield from _list_stream_writes(key, pair_up(reply), counts_entries)
    elif kind in WRITES:
        # ZADD takes a score before its member.
        words = reply[::-1] if kind == b"zset" else reply
        yield from ((WRITES[kind], key, *words[first : first + MOST_WORDS]) for first in range(0, len(words), MOST_WORDS))
    if life > 0:
        yield "PEXPIRE", key, life


def _list_stream_writes(key: bytes, stream: Dict[bytes, Any], counts_entries: bool) -> Iterator[Command]:
    entries = dict(stream[b"entries"])
    groups = list(map(pair_up, stream[b"groups"]))
    # A deleted entry may still be pending, and only one that exists can be claimed.
    deleted = {pending[0] for group in groups for pending in group[b"pending"]} - entries.keys()
    # Nothing else makes an empty stream.
    yield "XGROUP", "CREATE", key, "new", 0, "MKSTREAM"
    yield "XGROUP", "DESTROY", key, "new"
    for entry in sorted((*entries, *deleted), key=lambda entry: tuple(map(int, entry.split(b"-")))):
        yield "XADD", key, entry, *entries.get(entry, ("", ""))
    for group in groups:
        name = group[b"name"]
        read = group.get(b"entries-read")
        yield "XGROUP", "CREATE", key, name, group[b"last-delivered-id"], *(("ENTRIESREAD", read) if counts_entries and read else ())
        yield from (("XGROUP", "CREATECONSUMER", key, name, pair_up(consumer)[b"name"]) for consumer in group[b"consumers"])
        for entry, consumer, time, count, *_ in group[b"pending"]:
            yield "XCLAIM", key, name, consumer, 0, entry, "TIME", time, "RETRYCOUNT", count, "FORCE", "JUSTID"
    yield from (("XDEL", key, entry) for entry in deleted)
    counters = "ENTRIESADDED", stream.get(b"entries-added"), "MAXDELETEDID", stream.get(b"max-deleted-entry-id")
    yield "XSETID", key, stream[b"last-generated-id"], *(counters if counts_entries and b"entries-added" in stream else ())
