"""A process that ends is reported at once and once, whenever its watch began, and whatever the kernel offers."""

from __future__ import annotations

import queue
import signal
import threading
import time

import psutil
import pytest

from osvc_ha.host import Host
from osvc_ha.machine.deaths import Deaths


@pytest.fixture(params=["pidfd", "proc"])
def deaths(request, monkeypatch):
    """Deaths with a queue of what it has reported."""
    if request.param == "proc":
        monkeypatch.setattr("osvc_ha.machine.deaths.open_pidfd", lambda _: None)
    reported = queue.Queue()
    with Deaths(lambda owner, pid: reported.put((owner, pid, time.monotonic())), Host()) as found:
        found.reported = reported
        yield found


def test_a_death_is_reported_at_once(deaths, child, request):
    """A death is reported at once."""
    assert deaths.watch("redis", [child.pid], time.monotonic())
    killed = time.monotonic()
    child.send_signal(signal.SIGKILL)
    owner, pid, told = deaths.reported.get(timeout=5)
    assert (owner, pid) == ("redis", child.pid)
    assert told - killed < (0.1 if "pidfd" in request.node.name else 1.0)


def test_a_process_that_ended_before_its_watch_counts_as_dead(deaths, child):
    """A process that ended before its watch counts as dead."""
    looked = time.monotonic()
    child.kill()
    child.wait()
    deaths.watch("redis", [child.pid], looked)
    assert deaths.reported.get(timeout=5)[:2] == ("redis", child.pid)


def test_a_death_is_reported_once_although_later_looks_still_name_the_process(deaths, child):
    """A death is reported once although later looks still name the process."""
    deaths.watch("redis", [child.pid], time.monotonic())
    child.kill()
    deaths.reported.get(timeout=5)
    for _ in range(3):
        deaths.watch("redis", [child.pid], time.monotonic())
    assert deaths.reported.empty()


def test_a_process_stays_watched_when_a_look_does_not_name_it(deaths, child):
    """A process stays watched when a look does not name it."""
    deaths.watch("redis", [child.pid], time.monotonic())
    deaths.watch("redis", [], time.monotonic())
    child.kill()
    assert deaths.reported.get(timeout=5)[:2] == ("redis", child.pid)


def test_a_process_that_is_younger_than_the_look_is_not_the_one_that_the_look_named(deaths, child):
    """A process that is younger than the look is not the one that the look named."""
    assert not deaths.watch("redis", [child.pid], time.monotonic() - 10)
    assert deaths.watch("redis", [child.pid], time.monotonic())


def test_waiting_costs_no_cpu(child):
    """The thread sleeps in the kernel, and does not poll."""
    with Deaths(lambda owner, pid: None, Host()) as deaths:
        deaths.watch("redis", [child.pid], time.monotonic())
        [thread] = (one for one in threading.enumerate() if one.name == "deaths")
        time.sleep(1)
        switches = psutil.Process(thread.native_id).num_ctx_switches()
        assert switches.voluntary < 10 and psutil.Process(thread.native_id).status() == psutil.STATUS_SLEEPING
