"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a collection of numbers, and mongod's log."""

from __future__ import annotations

import json
from datetime import datetime
from pathlib import Path

from pymongo.errors import PyMongoError

from osvc_ha.host import Host
from osvc_ha.planner.values import joined
from osvc_ha.plugins.collection import Collection
from osvc_ha.plugins.drills import Drill
from osvc_ha.systems.mongo.client.link import options_of
from osvc_ha.systems.mongo.client.peers import peer_at
from osvc_ha.systems.mongo.config import Config


def _open(config: Config, address: str, port: int, seconds: float, host: Host) -> Collection:
    peer = peer_at(config, joined(address, port), host)
    # The certificate names a member, and the listener leads to any.
    options = {**options_of(peer, seconds, True), **({"tlsAllowInvalidHostnames": True} if peer.tls else {})}
    return Collection(str(peer), w="majority", **options)


def _parse(line: str) -> tuple[float, str]:
    said = json.loads(line)
    return datetime.strptime(said["t"]["$date"], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp(), f"mongod: {said['msg']}"


STAGES = {
    '"msg":"Starting an election, since': "noticed",
    '"msg":"Starting an election': "asked",
    '"msg":"Transition to primary complete': "promoted",
    '"msg":"(Attempting to step|Stepping) down': "",
}
DRILL = Drill(_open, (PyMongoError,), lambda config: Path(config.log), STAGES, _parse)
