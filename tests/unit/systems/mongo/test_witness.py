"""What a member's replSetGetStatus says about how long the primary has been silent."""

from __future__ import annotations

import pytest

from osvc_ha.systems.mongo.client.witness import is_unheard

DOWN = "(not reachable/healthy)"


def status(state: str, *heard: float, interval: int = 2000, n2: str = "SECONDARY") -> dict[str, object]:
    """At second 100, with heartbeats asked and received so many seconds ago."""
    member = {"name": "n1:27017", "stateStr": state, "lastHeartbeat": 100 - heard[0], "lastHeartbeatRecv": 100 - heard[1]}
    members = [{"name": "n2:27017", "stateStr": n2, "health": 1.0}, {**member, "health": float(state != DOWN)}]
    return {"date": 100.0, "heartbeatIntervalMillis": interval, "members": members}


@pytest.mark.parametrize(
    ("said", "unheard"),
    [
        (status("PRIMARY", 2.6, 3.1), True),
        (status("PRIMARY", 2.6, 0.3), False),
        # It may hear all heartbeats, and the next is due.
        (status("PRIMARY", 2.1, 2.2), False),
        (status("PRIMARY", 2.1, 2.2, interval=1000), True),
        (status("SECONDARY", 9.0, 9.0), True),
        # Given up: the last heartbeat is one that failed.
        (status(DOWN, 0.1, 2.6), True),
        (status(DOWN, 0.1, 0.3), False),
        (status(DOWN, 0.1, 9.0, n2="PRIMARY"), True),
        ({}, False),
    ],
)
def test_a_member_has_heard_nothing_from_another(said: dict[str, object], unheard: bool) -> None:
    """For 2 s, and for longer than between two heartbeats. Connections to a silent secondary are ended, too."""
    assert is_unheard(said, "n1:27017", 2.0) is unheard
