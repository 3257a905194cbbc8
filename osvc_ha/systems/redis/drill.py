"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a list of numbers, and Sentinel's log."""

from __future__ import annotations

from datetime import datetime

from osvc_ha.host import Host
from osvc_ha.planner.values import joined
from osvc_ha.plugins.drills import Drill
from osvc_ha.plugins.redis_list import RedisList
from osvc_ha.systems.redis.client.folders import sentinel_directory
from osvc_ha.systems.redis.client.peers import server_peer
from osvc_ha.systems.redis.config import Config


def _open(config: Config, address: str, port: int, seconds: float, host: Host) -> RedisList:
    return RedisList(server_peer(config, joined(address, port), host), seconds)


def _parse(line: str) -> tuple[float, str]:
    _, *when, _, text = line.split(" ", 6)
    return datetime.strptime(" ".join(when), "%d %b %Y %H:%M:%S.%f").timestamp(), f"Sentinel: {text.partition(' @')[0]}"


STAGES = {r"\+sdown master": "noticed", r"\+try-failover": "asked", r"\+failover-state-wait-promotion": "promoted", "-failover-abort": ""}
DRILL = Drill(_open, (), lambda config: sentinel_directory(config) / "sentinel.log", STAGES, _parse)
