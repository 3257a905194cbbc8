"""No test gets a node that the test before it has damaged."""

from __future__ import annotations

import pytest

pytestmark = pytest.mark.timeout(300)


def test_a_changed_file_a_stopped_process_and_a_wrong_clock_each_need_a_boot(lab) -> None:
    """A node with such a trace is not handed to the next test."""
    assert lab.undamaged() == ["n1", "n2", "n3"]
    lab.nodes["n1"].must("echo >>/etc/drbd.d/r0.res")
    lab.nodes["n2"].must("kill -STOP $(cat /run/remote.pid)")
    lab.nodes["n3"].must("date -s '+1 hour'")
    assert lab.undamaged() == []
