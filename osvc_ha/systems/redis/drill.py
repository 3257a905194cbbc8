"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a list of numbers, and Sentinel's log."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Tuple

from osvc_ha.drill.live.parts import SCRATCH, Drill
from osvc_ha.host import Host
from osvc_ha.planner.values import joined
from osvc_ha.sentinel.connections import links
from osvc_ha.systems.redis.client.folders import sentinel_directory
from osvc_ha.systems.redis.client.peers import server_peer, tell
from osvc_ha.systems.redis.config import Config


class _Numbers:
    def __init__(self, config: Config, address: str, port: int, seconds: float, host: Host) -> None:
        self._peer, self._seconds = server_peer(config, joined(address, port), host), seconds

    def prepare(self) -> None:
        """The first write makes the list."""

    def write(self, number: int) -> None:
        tell(self._peer, ("RPUSH", SCRATCH, str(number)), seconds=self._seconds)

    def newest(self, count: int) -> Iterable[int]:
        return map(int, tell(self._peer, ("LRANGE", SCRATCH, str(-count), "-1"), seconds=self._seconds)[0])

    def drop(self) -> None:
        tell(self._peer, ("DEL", SCRATCH), seconds=self._seconds)

    def close(self) -> None:
        links().drop(self._peer)


def _parse(line: str) -> Tuple[float, str]:
    _, *when, _, text = line.split(" ", 6)
    return datetime.strptime(" ".join(when), "%d %b %Y %H:%M:%S.%f").timestamp(), f"Sentinel: {text.partition(' @')[0]}"


STAGES = {r"\+sdown master": "noticed", r"\+try-failover": "asked", r"\+failover-state-wait-promotion": "promoted", "-failover-abort": ""}
DRILL = Drill(_Numbers, (), lambda config: sentinel_directory(config) / "sentinel.log", STAGES, _parse)
