"""Servers as every system runs them: found, started, quoted, ended; told of real processes."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import listening, reserve, wait_until
from osvc_ha.lab.testing import FakeHost
from osvc_ha.machine import processes
from osvc_ha.machine.daemon import Idle, Start, after, end, end_process, how_it_ended
from osvc_ha.machine.logs import Logs, last_since
from osvc_ha.planner.errors import ApplyError

Shell = Callable[[str], int]


@pytest.fixture
def shell() -> Iterator[Shell]:
    """Runs a line of shell; its pid. All that it starts ends with the test."""
    started: list[subprocess.Popen[bytes]] = []

    def run(line: str) -> int:
        started.append(subprocess.Popen(["sh", "-c", line], start_new_session=True))
        return started[-1].pid

    yield run
    for child in started:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()


def log_of(tmp_path: Path, text: str) -> Path:
    """A log with an earlier start in it."""
    log = tmp_path / "log"
    log.write_text(text)
    return log


def test_a_server_that_ends_is_quoted_from_this_start_alone(host: Host, tmp_path: Path) -> None:
    """Its last lines, without those of yesterday."""
    log = log_of(tmp_path, "yesterday's error\n")
    start = Start("server", host, Logs(host, log))
    start.launch(["sh", "-c", "echo one; echo two; echo three; echo four; echo five >&2; exit 3"], log)
    with pytest.raises(ApplyError, match="^server ended during its start: exit code 3: two / three / four / five$"):
        start.wait(lambda: False, after(30, host))


@pytest.mark.parametrize(
    ("script", "said"),
    [
        ("ulimit -c 0; kill -ILL $$", r"killed by SIGILL \(the program was not built for this CPU"),
        ("kill -KILL $$", r"killed by SIGKILL \(.*memory"),
        ("ulimit -c 0; sh -c 'kill -SEGV $$'; exit $?", "exit code 139, as after SIGSEGV: "),
        ("exit 255", "exit code 255: no error in"),
    ],
)
def test_a_server_that_dies_without_a_word_is_told_by_its_signal(host: Host, tmp_path: Path, script: str, said: str) -> None:
    """Also when other programs have run between its end and the look at it. The wait has no other end."""
    start = Start("server", host, Logs(host, tmp_path / "log"))
    start.launch(["sh", "-c", script], tmp_path / "log")
    assert host.wait(lambda: not host.alive(start.pid), 20)
    host.run(["true"])
    with pytest.raises(ApplyError, match=f"^server ended during its start: {said}"):
        start.wait(lambda: False, lambda: False)


@pytest.mark.parametrize(("cpu", "named"), [("flags : fpu sse2", True), ("flags : fpu avx", False), ("Features : fp asimd", False)])
def test_a_cpu_without_avx_is_named(cpu: str, named: bool) -> None:
    """MongoDB needs it from 5.0 on. An ARM has no such thing to lack."""
    assert ("no AVX" in how_it_ended(-signal.SIGILL, FakeHost(files={"/proc/cpuinfo": f"processor : 0\n{cpu}\n"}))) is named


def test_a_trouble_that_has_passed_is_not_quoted(tmp_path: Path) -> None:
    """One that goes on is quoted once."""
    log = log_of(tmp_path, "ERROR old\nfine\nERROR disk\nchatter\nERROR link\nERROR disk\nERROR link\n")
    assert last_since(log, lambda line: line.partition("ERROR ")[2], lambda line: line == "fine") == ("disk", "link")


def test_lines_that_say_why_come_first(host: Host, tmp_path: Path) -> None:
    """Whatever was written around them; a server that wrote nothing gave no reason."""
    log = log_of(tmp_path, "ERROR yesterday\n")
    logs = Logs(host, log, matters=lambda line: line.partition("ERROR ")[2])
    assert logs.last_words() == f"no error in {log}"
    with log.open("a") as sink:
        sink.write("begin\nERROR no disk\nbye\nbye again\nreally\n")
    assert logs.last_words() == "no disk"


def test_a_log_that_was_begun_anew_is_read_from_its_beginning(host: Host, tmp_path: Path) -> None:
    """Somebody rotates it between two lines."""
    log = log_of(tmp_path, "long ago\n" * 100)
    logs = Logs(host, log)
    log.write_text("fresh\n")
    assert logs.last_words() == "fresh"


def test_who_has_the_port_is_said(host: Host, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only where that is the reason."""
    monkeypatch.setattr("osvc_ha.machine.port_holders.who_listens", lambda port, host: f"port {port} is taken")
    log = log_of(tmp_path, "")
    logs = Logs(host, log, port=6379)
    log.write_text("no memory\n")
    assert logs.last_words() == "no memory"
    log.write_text("bind: Address already in use\n")
    assert logs.last_words() == "bind: Address already in use; port 6379 is taken"


def test_a_start_that_is_adopted_has_said_its_words_before(host: Host, shell: Shell, tmp_path: Path) -> None:
    """It is watched as if it had been started now, and its log counts at large."""
    start = Start("server", host, Logs(host, log_of(tmp_path, "waiting for the disk\n")))
    start.adopt(shell("sleep 60"))
    assert not start.wait(lambda: False, after(0.1, host))
    assert start.logs.last_words() == "waiting for the disk"
    start.adopt(0)
    with pytest.raises(ApplyError, match="server ended during its start"):
        start.wait(lambda: True, after(30, host))


def test_ours_is_found_by_its_command_line(host: Host, shell: Shell) -> None:
    """By an option and its value, as two words or one; a pid that belongs to another program is not believed."""
    pid = shell("sleep 61.5; true")
    ours = lambda one: one.argv[:1] == ("sh",) and "61.5" in one.argv[-1]  # noqa: E731
    assert host.wait(lambda: [one.pid for one in processes.search(ours, host)] == [pid], 20)
    assert [one.pid for one in processes.search(ours, host, names=("sh", "dash", "bash"))] == [pid]
    assert processes.search(ours, host, names=("mongod",)) == ()
    assert (processes.confirm(pid, ours, host), processes.confirm(1, ours, host), processes.confirm(0, ours, host)) == (pid, 0, 0)
    one = processes.Process(1, ("mongod", "--config", "/a", "--port=1"))
    assert (
        one.has("/a", "-f", "--config") and one.has("1", "--port") and not one.has("/a", "--port") and not one.has("--port=1", "--config")
    )


def test_one_that_has_ended_is_not_found(host: Host) -> None:
    """Not even while nobody has reaped it; and what is asked of it has an answer."""
    child = subprocess.Popen(["true"])
    assert host.wait(lambda: not host.alive(child.pid), 20)
    assert (processes.command_line(child.pid, host), processes.confirm(child.pid, lambda one: True, host)) == ((), 0)
    child.wait()
    assert (processes.parent_of(child.pid), processes.age_of(child.pid, host)) == (0, 0.0)
    assert (processes.cpu_time(child.pid), processes.waits_for_device(child.pid)) == ((), False)


@pytest.mark.parametrize(("text", "pid"), [("4711\n", 4711), ("4711\n/data\n", 4711), ("", 0), ("-4711", 0), ("none", 0)])
def test_a_pid_file_holds_a_pid_or_none(host: Host, tmp_path: Path, text: str, pid: int) -> None:
    """Half written, empty or missing, it names nobody."""
    (tmp_path / "pid").write_text(text)
    assert processes.pid_in(tmp_path / "pid", host) == pid
    assert processes.pid_in(tmp_path / "missing", host) == 0


def ignores(pid: int, number: int, host: Host) -> bool:
    """Beside the signals that it was started to ignore."""
    found = processes.text_of(pid, "status", host).partition("SigIgn:")[2].split()
    return bool(found and int(found[0], 16) >> (number - 1) & 1)


def test_an_end_is_gentle_first(host: Host, shell: Shell, caplog: pytest.LogCaptureFixture) -> None:
    """One that heeds SIGTERM is not killed; one that does not is, and the log says so."""
    mild = shell("exec sleep 60")
    end("server", lambda: [mild] if host.alive(mild) else [], host, (signal.SIGTERM, 10.0))
    assert not caplog.records
    deaf = shell("trap '' TERM; sleep 60; true")
    assert host.wait(lambda: ignores(deaf, signal.SIGTERM, host), 20)
    end("server", lambda: [deaf] if host.alive(deaf) else [], host, (signal.SIGTERM, 0.2))
    assert [record.getMessage() for record in caplog.records] == [f"server: process {deaf} still runs 0.2 s after SIGTERM; sending SIGKILL"]


def test_one_that_works_is_not_idle(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    """Seconds count from the last change of what it has done; what cannot be told is no change."""
    now = [0.0]
    monkeypatch.setattr(host, "monotonic", lambda: now[0])
    idle = Idle(host, every=1.0)
    seen = []
    for moment, work in ((0.5, 1), (2.0, 2), (5.0, 2), (7.0, 0), (8.0, 3)):
        now[0] = moment
        seen.append((idle.seconds(lambda work=work: work), idle.looks))
    assert seen == [(0.5, 0), (0.0, 0), (3.0, 1), (5.0, 2), (0.0, 0)]


def test_a_server_has_ended_only_with_its_last_thread(host: Host, shell: Shell) -> None:
    """A thread that waits for the disk outlives the main thread, and keeps the port from the next start."""
    with reserve(1, 1) as place:
        at = place.addresses[0], place.ports[0]
        script = (
            f"import ctypes, socket, threading, time; server = socket.create_server({at}); "
            "threading.Thread(target=time.sleep, args=(1000,)).start(); ctypes.CDLL(None).pthread_exit(0)"
        )
        pid = shell(f'exec {sys.executable} -c "{script}"')
        wait_until("the end of its main thread", lambda: not processes.identity(pid, host), 60)
        assert listening(*at)
        end_process("server", pid, host)
        assert not listening(*at)


def test_a_server_that_the_search_has_lost_is_ended_all_the_same(host: Host, shell: Shell) -> None:
    """SIGTERM ends only the main thread of this one, and its command line is gone with that thread."""
    script = (
        "import ctypes, signal, threading, time; signal.pthread_sigmask(signal.SIG_BLOCK, [15]); "
        "threading.Thread(target=time.sleep, args=(1000,)).start(); signal.sigwait([15]); ctypes.CDLL(None).pthread_exit(0)"
    )
    pid = shell(f'exec {sys.executable} -c "{script}"')
    wait_until("its second thread", lambda: len(os.listdir(f"/proc/{pid}/task")) == 2, 60)
    end("server", lambda: [pid] if processes.command_line(pid, host) else [], host, (signal.SIGTERM, 0.3))
    assert not host.alive(pid)
