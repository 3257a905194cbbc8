"""A node leaves a cluster that serves, by a drain or by a power cut. Nobody loses an acknowledged write."""

from __future__ import annotations

import time

import pytest

from tests.support.clients.writers import Writers, unhurt
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import SERVICES, HaLab

pytestmark = pytest.mark.timeout(300)


def test_a_power_cut_of_the_masters_node(serving: HaLab) -> None:
    """Another becomes master; the node comes back with its disk and follows."""
    gone = serving.master()
    left = serving.others(gone)
    with Writers(serving.machines, *left) as writers:
        serving.cut_power(gone)
        serving.missed(gone)
        agree(serving, *left)
        serving.boot(gone)
        agree(serving, seconds=90)
        writers.flowing(time.time())
    unhurt(writers)


def test_a_drained_node_leaves_in_good_order(serving: HaLab) -> None:
    """Its Redis hands over, its door closes, and the others serve; thawed, it is a member again."""
    gone = serving.master()
    left = serving.others(gone)
    with Writers(serving.machines, *left) as writers:
        serving.order(gone, "drain", seconds=90)
        serving.wait(f"nothing up on {gone}", lambda: all(serving.avail(gone, path, left[0]) == "down" for path in SERVICES))
        agree(serving, *left)
        serving.order(gone, "thaw_node")
        agree(serving)
        writers.flowing(time.time())
    unhurt(writers)
