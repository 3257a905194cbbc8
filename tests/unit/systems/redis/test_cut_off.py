"""When the writes of a Redis master that may be cut off are held."""

import pytest

from osvc_ha.node.follower.silence import Hearing
from osvc_ha.systems.redis.client.cut_off import holds, is_cut_off

HEARD, SILENT, NEVER = Hearing(known=True), Hearing(silence=0.2, known=True), Hearing()


@pytest.mark.parametrize(
    ("others", "needed", "cut_off"),
    [
        ((SILENT, SILENT), 1, True),
        ((SILENT, NEVER), 1, True),
        ((SILENT, HEARD), 1, False),
        ((SILENT, HEARD), 2, True),
        ((NEVER, NEVER), 1, False),
    ],
)
def test_it_is_cut_off_when_too_few_nodes_answer(others, needed, cut_off):
    """The loss of one replica of two holds up nobody."""
    assert is_cut_off(others, needed) is cut_off


@pytest.mark.parametrize(
    ("good", "lag", "cut_off", "held"), [(1, 0, True, True), (1, 2, False, True), (1, 0, False, False), (0, 4, True, False)]
)
def test_writes_wait_until_a_replica_confirms_or_redis_refuses_them(good, lag, cut_off, held):
    """A node that answers again may have another master by now."""
    info = {"role": "master", "min_slaves_good_slaves": str(good), "slave0": f"ip=10.0.0.2,port=6379,state=online,offset=1,lag={lag}"}
    assert holds(info, 1, cut_off) is held
