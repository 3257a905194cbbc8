"""A Redis client, as a program: ``python -m osvc_ha.lab.client RECORDS ADDRESS PORT KEY RATE TIMEOUT [write] [persist] [role]``."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence

import redis

from osvc_ha.admin.drill.ledger import Outcome
from osvc_ha.plugins.redis_list import RedisList
from osvc_ha.plugins.sentinel.blocking import Failure, Session
from osvc_ha.plugins.sentinel.connections import Peer

from .worker import Worker, outcome_of, work

PASSWORD_VARIABLE = "OSVC_HA_DRILL_CREDENTIALS"
OUTCOMES = {redis.ReadOnlyError: Outcome.READONLY, redis.ConnectionError: Outcome.RESET, redis.TimeoutError: Outcome.TIMEOUT}


class Wire(Session):
    """A connection to a server of a lab, which has no TLS."""

    def __init__(self, address: str, port: int, timeout: float, username: str = "", password: str = "") -> None:
        super().__init__(Peer(address, port, username, password), timeout)


class _Load(RedisList):
    """Reads unless it has the flag `write`. With `role`, each operation also asks whether a master or a replica answers."""

    def __init__(self, peer: Peer, seconds: float, key: str, flags: Sequence[str]) -> None:
        super().__init__(peer, seconds, key)
        self._flags = flags
        self.role = ""

    def write(self, number: int) -> None:
        self.role = ""
        command = ("RPUSH", self.key, str(number)) if "write" in self._flags else ("GET", "osvc_ha:drill")
        *roles, reply = self.ask([("ROLE",), command] if "role" in self._flags else [command])
        self.role = roles[0][0] if roles and isinstance(roles[0], list) else ""
        if isinstance(reply, redis.RedisError):
            raise Failure(self.peer, reply)


def _judge(error: Exception, connected: bool) -> tuple[Outcome, bool]:
    assert isinstance(error, Failure)
    if str(error.cause).startswith("NOREPLICAS"):
        return Outcome.NOREPLICAS, False
    return next((outcome for kind, outcome in OUTCOMES.items() if type(error.cause) is kind), outcome_of(error.cause)), error.sent


def main(records: str, address: str, port: str, key: str, rate: str, timeout: str, *flags: str) -> None:
    """Run the client. The login comes from the environment."""
    username, _, password = os.environ.get(PASSWORD_VARIABLE, "").partition("\n")
    peer = Peer(address, int(port), username, password)
    work(Worker(lambda: _Load(peer, float(timeout), key, flags), (Failure,), _judge, "persist" in flags), float(rate), records)


if __name__ == "__main__":
    main(*sys.argv[1:])
