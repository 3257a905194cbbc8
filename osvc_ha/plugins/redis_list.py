"""Keeps the numbers of a load client in a list of Redis."""

from __future__ import annotations

from collections.abc import Iterable

from osvc_ha.plugins.drills import SCRATCH
from osvc_ha.plugins.sentinel.blocking import Session
from osvc_ha.plugins.sentinel.connections import Peer


class RedisList(Session):
    """The Store for Redis."""

    def __init__(self, peer: Peer, seconds: float, key: str = SCRATCH) -> None:
        super().__init__(peer, seconds)
        self.key = key

    def prepare(self) -> None:
        """Do nothing: the first write makes the list."""

    def write(self, number: int) -> None:
        """Append the number."""
        self.call("RPUSH", self.key, str(number))

    def newest(self, count: int) -> Iterable[int]:
        """Read the last numbers; all of them for a count of 0."""
        return map(int, self.call("LRANGE", self.key, str(-count), "-1"))

    def drop(self) -> None:
        """Delete the list."""
        self.call("DEL", self.key)
