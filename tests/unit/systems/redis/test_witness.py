"""What a Sentinel's answers say about how long a node has been silent."""

from __future__ import annotations

from osvc_ha.systems.redis.client.witness import silence_of
from osvc_ha.systems.redis.state.replies import Names

NAMES = Names({"10.0.0.1": "n1", "10.0.0.2": "n2"}, 6379, 26379)


def seen(address: str, port: str, milliseconds: int) -> list[object]:
    """An entry as Sentinel writes it, with two of its forty fields."""
    return ["ip", address, "port", port, "last-ok-ping-reply", str(milliseconds)]


def test_a_node_is_silent_when_neither_its_server_nor_its_sentinel_answers() -> None:
    """A Sentinel that answers shows that the node is there, whatever its server does."""
    others = [seen("10.0.0.1", "26379", 2300), seen("10.0.0.2", "26379", 5)]
    assert silence_of("n1", [seen("10.0.0.1", "6379", 2900), others], NAMES) == 2300
    assert silence_of("n1", [seen("10.0.0.1", "6379", 2900), [seen("10.0.0.1", "26379", 4)]], NAMES) == 4


def test_only_the_masters_node_counts_as_silent() -> None:
    """The silence of a replica's node replaces nobody."""
    assert silence_of("n2", [seen("10.0.0.1", "6379", 9), [seen("10.0.0.2", "26379", 9000)]], NAMES) == 0
    assert silence_of("n1", ["ERR No such master with that name", None], NAMES) == 0
