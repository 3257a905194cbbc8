"""What a folder tells `osvc-ha status`."""

from __future__ import annotations

import pytest

from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.types import Verb
from osvc_ha.systems.folder.client.report import Report, read_report
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.plan import risks
from osvc_ha.systems.folder.state import Actual, Desired, Record

CONFIG = parse({"path": "prod/svc/shop"})


@pytest.fixture
def host():
    host = FakeHost()
    host.clock = 1000.0
    return host


def list_risks(host):
    actual = Actual(Record(active=True), {}, "", False, {"n2": read_report(CONFIG, "n2", host)})
    return " ".join(risks(actual, Desired(Verb.START, CONFIG, "n1", ("n2",), ("n2",))))


def test_a_sender_that_hangs_is_named_within_15_s_and_until_its_next_copy(host):
    """It has no error to report while its packets are dropped."""
    report = Report(CONFIG, "n2", host)
    assert "the first copy has not ended" in list_risks(host)
    report.note_copy(host.monotonic(), CONFIG.interval)
    host.clock += 2 * CONFIG.interval
    assert list_risks(host) == ""
    host.clock += 7
    assert "the copy on n2 is not current: it is 11 s old" in list_risks(host)
    host.clock += 300
    report.note_copy(host.monotonic(), CONFIG.interval)
    assert list_risks(host) == ""


def test_an_error_and_writes_that_were_set_aside_are_named(host):
    """Although the copy is only a moment old."""
    report = Report(CONFIG, "n2", host)
    report.theirs = Record(aside=("/aside/1",))
    report.note_copy(host.monotonic(), CONFIG.interval)
    assert "n2 has set aside files with writes that may be lost, in /aside/1" in list_risks(host)
    report.note_failure(OSError("no space left"))
    assert "the copy on n2 is not current: no space left" in list_risks(host)
