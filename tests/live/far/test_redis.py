"""Redis between nodes that are far apart. `long` has the other systems and faults."""

import pytest

from osvc_ha.lab import far_lab
from osvc_ha.lab.far_scenes import play

pytestmark = [pytest.mark.skipif(bool(far_lab.why_not()), reason=far_lab.why_not()), pytest.mark.timeout(400)]


def test_at_200_ms_every_node_serves_through_a_move_and_a_broken_link():
    """A scene ends only when the writers of all nodes write again, and the link is still broken then."""
    move, link = play("redis", "200", ["move", "link"], print)
    assert [(one.replaced, one.returned, one.seen.lost) for one in (move, link)] == [(True, False, 0), (False, False, 0)]
