"""When a load client sends its operations, by a clock that the test moves."""

from itertools import islice
from types import SimpleNamespace

import pytest

from osvc_ha.lab import worker


def test_client_keeps_its_rate_and_never_hurries_to_catch_up(monkeypatch):
    """After a stall a client goes on at its rate: the missed operations are not sent in a burst."""
    clock = SimpleNamespace(now=0.0)

    def wait(read, write, errors, seconds):
        clock.now += seconds
        return [], [], []

    monkeypatch.setattr(worker, "time", SimpleNamespace(monotonic=lambda: clock.now))
    monkeypatch.setattr(worker, "select", SimpleNamespace(select=wait))
    sent = []
    for number in islice(worker.ticks(10, 0), 5):
        sent.append(clock.now)
        clock.now += 3.0 if number == 2 else 0.01
    assert sent == pytest.approx([0.0, 0.1, 3.1, 3.2, 3.3])
