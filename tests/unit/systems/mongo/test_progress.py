"""A start waits as long as its member comes nearer."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.systems.mongo.client import process
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan.start import NOWHERE, further, furthest


def test_what_is_copied_and_what_is_made_up_for_is_progress():
    """So is a copy that begins anew, from another member. The two clocks of an idle set differ by less than what counts."""
    assert not further(NOWHERE, NOWHERE)
    best = furthest((500.0, float("inf")), NOWHERE)
    assert further((501.0, float("inf")), best) and further((500.0, 90.0), best)
    assert further((10.0, float("inf")), best) and not further((0.0, float("inf")), best) and not further((500.0, float("inf")), best)
    best = furthest((0.0, 90.0), best)
    assert not further((0.0, 89.5), best) and further((0.0, 80.0), best)


def test_a_process_that_reads_on_is_waited_for(tmp_path, host: Host, monkeypatch):
    """One that does nothing any more has ready_timeout from then on, and so has none at all."""
    now, work = [0.0], [1]
    monkeypatch.setattr(host, "monotonic", lambda: now[0])
    monkeypatch.setattr(process, "has_port", lambda pid, port: False)
    monkeypatch.setattr("osvc_ha.machine.processes.transferred", lambda pid: tuple(work))
    given_up = process.patience(Config("prod/svc/db", "db", ready_timeout=10.0), host)
    for moment in range(0, 60, 6):
        now[0], work[0] = float(moment), moment
        assert not given_up(1)
    now[0] = 63.0
    assert not given_up(1)
    now[0] = 64.0
    assert given_up(1)
    assert process.patience(Config("prod/svc/db", "db", ready_timeout=0.0), host)(0)


def test_a_process_that_listens_has_nothing_left_to_read(host: Host, monkeypatch):
    """It cannot be reached all the same, so it listens elsewhere: what it reads is no reason to wait for longer."""
    now = [0.0]
    monkeypatch.setattr(host, "monotonic", lambda: now[0])
    monkeypatch.setattr(process, "has_port", lambda pid, port: True)
    monkeypatch.setattr("osvc_ha.machine.processes.transferred", lambda pid: tuple(now))
    given_up = process.patience(Config("prod/svc/db", "db", ready_timeout=10.0), host)
    answers = []
    for now[0] in (3.0, 6.0, 9.0, 10.0):
        answers.append(given_up(1))
    assert answers == [False, False, False, True]
