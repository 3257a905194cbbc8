"""Processes of a run: started, paused, adopted and ended."""

from __future__ import annotations

import os
import pty
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.process import Process, kill_residents, residents
from osvc_ha.lab.processes import Reserved, Run, listening, reserve, wait_until
from osvc_ha.planner.errors import ApplyError


@pytest.fixture(params=["pidfd", "no pidfd"])
def run(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Run]:
    """A run of this test's own, also on a kernel without pidfds."""
    if request.param == "no pidfd":
        monkeypatch.setattr("osvc_ha.machine.deaths.open_pidfd", lambda _: None)
    with Run() as fresh:
        yield fresh


@pytest.fixture
def reserved() -> Iterator[Reserved]:
    """Three addresses and four ports that nobody else uses."""
    with reserve(addresses=3, ports=4) as held:
        yield held


def test_parallel_runs_share_no_address_and_no_port() -> None:
    """Two reservations at once never overlap, and the preferred network is given to one of them only."""
    with reserve(2, 4) as one, reserve(2, 4) as two, reserve(2, 4, prefer=one.addresses[0].rpartition(".")[0]) as three:
        names = [*one.addresses, *two.addresses, *three.addresses]
        assert len(set(names)) == 6 and all(name.startswith("127.0.") for name in names)
        assert len({*one.ports, *two.ports, *three.ports}) == 12
        network = one.addresses[0].rpartition(".")[0]
        one.close()
        with reserve(2, 4, prefer=network) as again:
            assert again.addresses == one.addresses


def test_a_large_block_leaves_the_ports_of_the_next_network_alone() -> None:
    """Nobody listens yet, and a server of either run may listen on every address."""
    with reserve(1, 200) as large, reserve(1, 40) as small:
        assert not {*large.ports} & {*small.ports}


def test_reserved_ports_are_free_on_every_address(reserved: Reserved) -> None:
    """A block with a port that somebody listens on is passed over, also at an address beyond the reserved ones. No client gets them."""
    network = reserved.addresses[0].rpartition(".")[0]
    taken = reserved.ports[1]
    with socket.create_server((f"{network}.3", taken)):
        assert listening(f"{network}.3", taken)
        reserved.close()
        with reserve(1, 4, prefer=network) as other:
            assert other.addresses == (f"{network}.1",) and taken not in other.ports
            assert all(Host().bindable(address, port) for address in other.addresses for port in other.ports)
            assert max(other.ports) < 32768
    assert not listening(f"{network}.3", taken)


def test_adopted_daemon_can_be_paused_and_killed(run: Run) -> None:
    """A daemon that somebody else started is taken over by its pid file; a stale or missing file is named."""
    pidfile = run.directory / "theirs.pid"
    with pytest.raises(ApplyError, match="theirs.pid names no living process"):
        run.adopt("theirs", pidfile)
    daemon = run.start("daemon", ["sh", "-c", "echo $$ >theirs.pid; exec sleep 1000"])
    wait_until("pid file", lambda: pidfile.exists() and pidfile.read_text().strip() != "")
    adopted = run.adopt("theirs", pidfile)
    assert adopted.pid == daemon.pid
    adopted.pause()
    assert state(adopted.pid) == "T"
    adopted.resume()
    wait_until("its return", lambda: state(adopted.pid) != "T")
    adopted.kill()
    assert not adopted.alive and not daemon.alive
    adopted.kill()
    with pytest.raises(ApplyError, match="names no living process"):
        run.adopt("theirs", pidfile)


def test_no_thread_of_a_paused_program_runs(run: Run) -> None:
    """The signal takes a while to reach every thread, and until then the program still answers."""
    work = "threading.Thread(target=hashlib.pbkdf2_hmac, args=('sha256', b'', b'', 2**30)).start()"
    script = f"import hashlib, threading\nfor _ in range(4): {work}\nopen('ready', 'w')"
    busy = run.start("busy", [sys.executable, "-c", script]).await_ready((run.directory / "ready").exists)
    for _ in range(20):
        busy.pause()
        assert {state(int(thread)) for thread in os.listdir(f"/proc/{busy.pid}/task")} == {"T"}
        busy.resume()
    busy.kill()


def test_a_program_lives_until_its_last_thread_ends(run: Run) -> None:
    """Its main thread may be a zombie before that, while its ports are still open."""
    script = "import ctypes, threading, time; threading.Thread(target=time.sleep, args=(1000,)).start(); ctypes.CDLL(None).pthread_exit(0)"
    headless = run.start("headless", [sys.executable, "-c", script])
    wait_until("the end of its main thread", lambda: state(headless.pid) == "Z", 60)
    assert headless.alive
    headless.kill()
    assert headless.returncode == -signal.SIGKILL


def test_a_costly_condition_leaves_the_cpu_to_the_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    """The condition runs a program that uses a tenth of a second."""
    rests, answers = [], iter([False, True])
    script = "import time\nwhile time.process_time() < 0.1: pass"
    # Only this module's clock: threads of earlier tests sleep, too.
    monkeypatch.setattr("osvc_ha.lab.processes.time", SimpleNamespace(**{**vars(time), "sleep": rests.append}))
    wait_until("the second answer", lambda: subprocess.call([sys.executable, "-c", script]) == 0 and next(answers), 60)
    assert len(rests) == 1 and 0.4 <= rests[0] <= 1.0


def test_terminate_kills_what_does_not_listen(run: Run) -> None:
    """A program that ignores SIGTERM is killed after its deadline, not waited for."""
    deaf = run.start("deaf", ["sh", "-c", "trap '' TERM; touch deaf; while :; do sleep 1; done"])
    deaf.await_ready((run.directory / "deaf").exists)
    deaf.terminate(seconds=0.2)
    assert deaf.returncode == -signal.SIGKILL


def test_paused_program_is_asked_before_it_is_killed(run: Run) -> None:
    """A paused server wakes up to end in its own way, without waiting for the deadline."""
    # No command in the foreground: sh starts those by vfork, and a pause before the child's exec leaves it in state D, not T.
    script = "trap 'touch ended; exit' TERM; sleep 1000 & : >ready; wait"
    paused = run.start("paused", ["sh", "-c", script]).await_ready((run.directory / "ready").exists)
    paused.pause()
    assert state(paused.pid) == "T"
    paused.terminate(seconds=10)
    assert (run.directory / "ended").exists() and not paused.alive


def test_program_that_dies_at_once_says_why(run: Run) -> None:
    """A server that does not come up is reported with the end of its own log; a missing one by its name."""
    with pytest.raises(ApplyError, match="srv: ended immediately: no such luck"):
        run.start("srv", ["sh", "-c", "echo no such luck >&2; exit 1"]).await_ready(lambda: False)
    with pytest.raises(ApplyError, match="slow: not ready within 0.1 s"):
        run.start("slow", ["sleep", "1000"]).await_ready(lambda: False, seconds=0.1)
    with pytest.raises(ApplyError, match="/nowhere/redis-server: No such file"):
        run.start("none", ["/nowhere/redis-server"])


def test_exit_code_is_told_once_it_has_ended(run: Run) -> None:
    """A program's exit code, or the signal that ended it, is told without waiting, before and after it is forgotten."""
    failed, lasting = run.start("failed", ["sh", "-c", "exit 3"]), run.start("lasting", ["sleep", "1000"])
    with pytest.raises(ApplyError, match="lasting: still running"):
        assert lasting.returncode
    lasting.kill()
    assert failed.wait(5)
    for _ in range(2):
        assert (failed.returncode, lasting.returncode) == (3, -signal.SIGKILL)
        assert state(failed.pid) == "Z"
    failed.close()
    assert failed.returncode == 3


def test_stranger_with_a_used_number_is_never_signalled(run: Run) -> None:
    """Once a process has ended and was forgotten, pause, kill and terminate do nothing."""
    brief = run.start("brief", ["true"])
    assert brief.wait(5)
    brief.close()
    brief.pid = os.getpid()
    brief.kill()
    brief.terminate()
    assert not brief.alive


def test_only_what_lives_in_the_directory_is_a_resident(run: Run, tmp_path: Path) -> None:
    """Processes of other directories are not touched by the last sweep, and our own never is."""
    inside = run.start("inside", ["sleep", "1000"])
    named = Process.start("named", ["tail", "-f", str(run.directory / "inside.log")], tmp_path / "log", tmp_path)
    outside = Process.start("outside", ["sleep", "1000"], tmp_path / "log", tmp_path)
    try:
        assert residents(run.directory) == sorted([inside.pid, named.pid])
    finally:
        for each in (named, outside):
            each.terminate()
            each.close()


def test_the_port_of_a_killed_resident_is_free_afterwards(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first signal ends only the main thread, as when another thread waits for the disk."""
    with reserve(1, 1) as place:
        at = place.addresses[0], place.ports[0]
        script = (
            "import ctypes, socket, sys, threading, time; threading.Thread(target=time.sleep, args=(1000,)).start(); "
            f"server = socket.create_server({at}); sys.stdin.read(); ctypes.CDLL(None).pthread_exit(0)"
        )
        slow, kill = run.start("slow", [sys.executable, "-c", script], held=True).await_ready(lambda: listening(*at), 60), os.kill
        monkeypatch.setattr(os, "kill", lambda pid, number: kill(pid, number) if state(pid) == "Z" else slow.release())
        assert kill_residents(run.directory) == []
        assert not listening(*at)


def test_two_signals_at_once_still_end_the_servers(tmp_path: Path) -> None:
    """Ctrl-C reaches a run in a namespace, and its parent sends SIGTERM right after."""
    script = """
import os, signal
from osvc_ha.lab.processes import END_SIGNALS, Run
with Run() as run:
    run.start("server", ["sleep", "1000"])
    signal.pthread_sigmask(signal.SIG_BLOCK, END_SIGNALS)
    os.kill(os.getpid(), signal.SIGINT)
    os.kill(os.getpid(), signal.SIGTERM)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, END_SIGNALS)
"""
    done = subprocess.run([sys.executable, "-c", script], env={**os.environ, "TMPDIR": str(tmp_path)}, timeout=60)
    left = residents(tmp_path)
    kill_residents(tmp_path)
    assert (left, done.returncode) == ([], -signal.SIGINT)


def test_shell_of_somebody_reading_the_logs_is_left_alone(run: Run) -> None:
    """A program on a terminal is no leftover, even when it stands in the run's directory."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(run.directory)
        os.execvp("sleep", ["sleep", "1000"])
    try:
        wait_until("its start", lambda: os.readlink(f"/proc/{pid}/cwd") == str(run.directory))
        assert residents(run.directory) == []
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(terminal)


def state(pid: int) -> str:
    """The kernel's letter for it; T is stopped."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
