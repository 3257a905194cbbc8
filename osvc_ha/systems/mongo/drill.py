"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a collection of numbers, and mongod's log."""

from __future__ import annotations

import json
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Any, Tuple

import pymongo
from pymongo.errors import PyMongoError

from osvc_ha.drill.live.parts import SCRATCH, Drill
from osvc_ha.host import Host
from osvc_ha.planner.values import joined
from osvc_ha.systems.mongo.client.link import options_of
from osvc_ha.systems.mongo.client.peers import peer_at
from osvc_ha.systems.mongo.config import Config


class _Numbers:
    def __init__(self, config: Config, address: str, port: int, seconds: float, host: Host) -> None:
        peer = peer_at(config, joined(address, port), host)
        # The certificate names a member, and the listener leads to any.
        options = {**options_of(peer, seconds, True), **({"tlsAllowInvalidHostnames": True} if peer.tls else {})}
        self._client: Any = pymongo.MongoClient(str(peer), w="majority", **options)
        self._numbers = self._client[SCRATCH].numbers

    def prepare(self) -> None:
        self._client[SCRATCH].create_collection("numbers")

    def write(self, number: int) -> None:
        self._numbers.insert_one({"_id": number})

    def newest(self, count: int) -> Iterable[int]:
        return [one["_id"] for one in self._numbers.find().sort("_id", -1).limit(count)]

    def drop(self) -> None:
        self._numbers.drop()

    def close(self) -> None:
        self._client.close()


def _parse(line: str) -> Tuple[float, str]:
    said = json.loads(line)
    return datetime.strptime(said["t"]["$date"], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp(), f"mongod: {said['msg']}"


STAGES = {
    '"msg":"Starting an election, since': "noticed",
    '"msg":"Starting an election': "asked",
    '"msg":"Transition to primary complete': "promoted",
    '"msg":"(Attempting to step|Stepping) down': "",
}
DRILL = Drill(_Numbers, (PyMongoError,), lambda config: Path(config.log), STAGES, _parse)
