"""The servers of a run are gone afterwards, whatever ends the run."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until

# A run with one of each: a plain server, a paused one, one that ignores SIGTERM, one that forked itself and is
# known by its pid file, one that nobody told the run about, one with a child in its group, and a load client.
SCRIPT = """
import signal, sys, time
signal.signal(signal.SIGHUP, signal.HANGUP)
from pathlib import Path
from osvc_ha.lab.load import start_client, wait_flowing
from osvc_ha.lab.processes import Run, listening, reserve, wait_until
from osvc_ha.host import Host

def redis(port, *more):
    return ["redis-server", "--bind", place.addresses[0], "--port", str(port), "--save", "", *more]

with Run() as run, reserve(1, 4) as place:
    address, ports = place.addresses[0], place.ports
    plain = run.start("plain", redis(ports[0])).await_ready(lambda: listening(address, ports[0]))
    paused = run.start("paused", redis(ports[1])).await_ready(lambda: listening(address, ports[1]))
    paused.pause()
    stubborn = run.start("stubborn", ["sh", "-c", "trap '' TERM; touch deaf; while :; do sleep 1; done"])
    stubborn.await_ready((run.directory / "deaf").exists)
    forked = run.directory / "forked.pid"
    run.start("forked", redis(ports[2], "--daemonize", "yes", "--pidfile", str(forked), "--dir", "/"), pidfile=forked)
    wait_until("pid file", lambda: forked.exists() and forked.read_text().strip())
    untold = run.directory / "untold.pid"
    Host().launch(redis(ports[3], "--pidfile", str(untold), "--dir", str(run.directory)), run.directory / "untold.log")
    wait_until("pid file", lambda: untold.exists() and untold.read_text().strip())
    parent = run.start("parent", ["sh", "-c", "sleep 1000 & echo $! >child.pid; trap 'exit 0' TERM; wait"])
    child = run.directory / "child.pid"
    wait_until("child", lambda: child.exists() and child.read_text().strip())
    client = start_client(run, "w", address, ports[0])
    wait_flowing([client])
    pids = [plain.pid, paused.pid, stubborn.pid, parent.pid, client.process.pid]
    pids += [int(path.read_text()) for path in (forked, untold, child)]
    print(run.directory, client.process.pid, *pids, flush=True)
    ENDING
"""


@dataclass
class Launched:
    """The script, once all of it runs: its directory, its client's pid and every pid, the client's among them."""

    script: subprocess.Popen[str]
    directory: Path
    client: int
    pids: list[int]

    def finish(self) -> str:
        """Wait for the script's end and return its standard error."""
        return self.script.communicate(timeout=60)[1]

    def left(self) -> list[int]:
        """Processes that live."""
        return [pid for pid in self.pids if Host().alive(pid)]


@contextmanager
def launched(ending: str, hangup: str = "SIG_DFL") -> Iterator[Launched]:
    """Run the script; what it leaves behind when it fails its test is ended all the same."""
    script = subprocess.Popen(
        [sys.executable, "-c", SCRIPT.replace("ENDING", ending).replace("HANGUP", hangup)],
        cwd=Path(__file__).resolve().parents[3],
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    assert script.stdout is not None
    words = script.stdout.readline().split()
    assert words, script.communicate()[1]
    started = Launched(script, Path(words[0]), int(words[1]), [int(word) for word in words[2:]])
    try:
        yield started
    finally:
        script.kill()
        script.communicate()
        for pid in started.left():
            os.kill(pid, signal.SIGKILL)
        shutil.rmtree(started.directory, ignore_errors=True)


@pytest.mark.parametrize(
    ("numbers", "code"),
    [
        ((signal.SIGINT,), -signal.SIGINT),
        ((signal.SIGTERM,), 143),
        ((signal.SIGHUP,), 129),
        ((signal.SIGINT, signal.SIGINT), -signal.SIGINT),
    ],
    ids=["ctrl-c", "term", "hangup", "ctrl-c twice"],
)
def test_interrupted_run_leaves_no_process_and_no_file(numbers: tuple[int, ...], code: int) -> None:
    """Ctrl-C, an impatient second one, SIGTERM and a closed terminal leave nothing behind: paused, forked or unknown."""
    # Python handles a signal that comes just before a sleep only after that sleep.
    with launched("for _ in range(600): time.sleep(0.1)") as run:
        assert len(run.left()) == 8
        for number in numbers:
            os.killpg(run.script.pid, number)
            # The second one must find the cleaning under way, which lasts until the stubborn one is killed.
            wait_until("the cleaning", lambda: not Host().alive(run.pids[0]))
        error = run.finish()
        assert (run.script.returncode, run.left(), run.directory.exists()) == (code, [], False), error


def test_run_under_nohup_outlives_its_terminal() -> None:
    """A run started with nohup ignores the hangup, and still ends on SIGTERM."""
    with launched("time.sleep(60)", hangup="SIG_IGN") as run:
        run.script.send_signal(signal.SIGHUP)
        run.script.send_signal(signal.SIGTERM)
        run.finish()
        assert (run.script.returncode, run.left()) == (143, [])


@pytest.mark.parametrize(("ending", "code"), [("raise ValueError('a bug')", 1), ("sys.exit(7)", 7), ("pass", 0)])
def test_run_that_ends_by_itself_leaves_nothing_either(ending: str, code: int) -> None:
    """An exception, an exit and the last line end every process and remove the directory."""
    with launched(ending) as run:
        error = run.finish()
        assert (run.script.returncode, run.left(), run.directory.exists()) == (code, [], False), error


def test_load_ends_with_its_run_even_by_kill_nine() -> None:
    """No load client outlives a run that was killed outright."""
    with launched("time.sleep(60)") as run:
        run.script.kill()
        wait_until("the client's end", lambda: not Host().alive(run.client))
