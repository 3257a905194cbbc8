"""A crash recovery that takes longer than a start is told to wait: as long as it gets on, nobody ends it."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Status
from osvc_ha.systems.postgres import config as keywords
from osvc_ha.systems.postgres.client.machine import running as found_of

REST_SECONDS = 0.3


@pytest.fixture
def crashed(running):
    """Much was written after the last checkpoint; then the server was killed."""
    running.ask("alter system set checkpoint_timeout = '1h'")
    running.ask("alter system set max_wal_size = '2GB'")
    running.ask("select pg_reload_conf()")
    running.ask("checkpoint")
    running.ask("create table big as select n, repeat('x', 200) as t from generate_series(1, 400000) as n")
    running.await_gone(running.kill())
    return running


def startup_of(server) -> int:
    """The process that recovers; 0 when there is none."""
    children = found_of(server.config, server.host).children
    return next((one.pid for one in children if "startup" in one.command[0]), 0)


def ticks_of(pid: int) -> int:
    """The time of a processor that it has had, in hundredths of a second."""
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))


@contextlib.contextmanager
def slow_disk(server, rest: float = REST_SECONDS) -> Iterator[None]:
    """The process that recovers works for 10 ms of its own time, however busy the machine is, and rests; until the body ends."""
    over = threading.Event()

    def hold_up() -> None:
        while not over.wait(0.005):
            pid = startup_of(server)
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                if pid:
                    enough = ticks_of(pid) + 1
                    while ticks_of(pid) < enough and not over.wait(0.005):
                        pass
                    os.kill(pid, signal.SIGSTOP)
                    over.wait(rest)
                    os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=hold_up)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def test_a_start_waits_for_a_recovery_that_gets_on(crashed) -> None:
    """Longer than ready_timeout, and at the end everything is there."""
    # Not less: on a busy machine the process is stopped for longer than the test means to.
    crashed.keywords["ready_timeout"] = "3"
    with slow_disk(crashed):
        crashed.start()
    assert crashed.health().status is Status.UP
    assert crashed.ask("select count(*) from big") == "400000"


def test_a_start_ends_well_before_the_agent_cuts_it_off(crashed, monkeypatch) -> None:
    """The recovery goes on with a warning that says how far it is; a further start leaves it alone, and it comes up by itself."""
    monkeypatch.setattr(keywords, "LONGEST_WAIT", 1.5)
    crashed.keywords["ready_timeout"] = "1"
    with slow_disk(crashed):
        crashed.start()
        pid, health = crashed.pid, crashed.health()
        assert health.status is Status.WARN
        assert "is in recovery, at WAL segment 0000" in health.lines[0] or "accepts no queries yet" in health.lines[0]
        crashed.start()
        assert crashed.pid == pid
    assert crashed.host.wait(lambda: crashed.health().status is Status.UP, 60)
    assert crashed.ask("select count(*) from big") == "400000"


def test_a_recovery_that_stands_still_is_given_up(crashed) -> None:
    """Nothing moves for ready_timeout: the start says so, and how far it came."""
    crashed.keywords["ready_timeout"] = "2"
    with slow_disk(crashed, rest=30), pytest.raises(ApplyError, match="not ready within 2 s: .*it goes on"):
        crashed.start()
