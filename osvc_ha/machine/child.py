"""Programs that are started: a command, which is waited for, and a server, which outlives us."""

from __future__ import annotations

import contextlib
import os
import resource
import signal
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import BinaryIO, NamedTuple

from osvc_ha.machine.accounts import as_user
from osvc_ha.planner.errors import ApplyError

OPEN_FILES = 65536
"""That a server may open, unless the hard limit is lower. MongoDB's manual asks for 64000."""
REMEMBERED = 64
"""Of the servers that have ended."""
REAP_SECONDS = 1.0
# The servers that this process has started, by pid. Python would reap one that nobody holds, and its exit code would be lost.
_SERVERS: dict[int, subprocess.Popen[bytes]] = {}


class Redirection(NamedTuple):
    """Holds the open files that a program gets in place of pipes. source: its standard input. sink: its standard output.

    errors: its standard error. is_spooled: ``Host.run`` collects both outputs in memory, where our death breaks no pipe.
    """

    source: BinaryIO | None = None
    sink: BinaryIO | None = None
    errors: BinaryIO | None = None
    is_spooled: bool = False


PIPES = Redirection()


@contextlib.contextmanager
def command(argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection = PIPES) -> Iterator[subprocess.Popen[str]]:
    """Yield a program in a session of its own, with pipes to all its streams. ApplyError when it cannot be started.

    Unless the body succeeds, its whole session is killed: its children hold our pipes and its locks. A process that sleeps in the kernel (a
    dead disk, a dead NFS server) cannot be killed; it is left behind after a second, because waiting for it would hang us too.
    """
    child: subprocess.Popen[str] | None = None
    try:
        with _interrupted_later():
            child = _started(argv, env, files)
        yield child
    except BaseException:
        if child is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(timeout=1)
        raise
    finally:
        for pipe in (child.stdin, child.stdout, child.stderr) if child is not None else ():
            if pipe is not None:
                with contextlib.suppress(OSError):
                    pipe.close()


def _started(argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection) -> subprocess.Popen[str]:
    _reap()
    pipe = subprocess.PIPE
    try:
        return subprocess.Popen(
            list(argv),
            stdin=files.source or pipe,
            stdout=files.sink or pipe,
            stderr=files.errors or pipe,
            encoding="utf-8",
            errors="replace",
            env=env,
            start_new_session=True,
        )
    except FileNotFoundError as error:
        raise ApplyError(f"{argv[0]}: not found; install it or name its path by keyword") from error
    except OSError as error:
        raise ApplyError(f"{argv[0]}: {error.strerror}") from error


@contextlib.contextmanager
def _interrupted_later() -> Iterator[None]:
    """Ctrl-C, or the alarm of a deadline, while a program is being started would leave a process that we do not know yet."""
    came: list[int] = []
    # Only the main thread is interrupted, and only it may set handlers.
    numbers = (signal.SIGINT, signal.SIGALRM) if threading.current_thread() is threading.main_thread() else ()
    handlers = {number: handler for number in numbers if callable(handler := signal.getsignal(number))}
    for number in handlers:
        signal.signal(number, lambda number, _: came.append(number))
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        for late in came:
            signal.raise_signal(late)


def launched(argv: Sequence[str], log: Path, env: Mapping[str, str] | None, user: str, umask: int | None) -> int:
    """Start a program in a session of its own, its output in a log, and leave it. Returns its pid. ApplyError when it cannot be started."""
    account = as_user(user) if user else {}
    try:
        log.parent.mkdir(parents=True, exist_ok=True)
        # The folder may be the account's, and a link there would have root write elsewhere.
        with os.fdopen(os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o640), "ab") as sink:
            child = subprocess.Popen(
                list(argv),
                stdin=subprocess.DEVNULL,
                stdout=sink,
                stderr=sink,
                start_new_session=True,
                env=env,
                umask=-1 if umask is None else umask,
                **account,
            )
    except OSError as error:
        raise ApplyError(f"{argv[0]}: {error.strerror}; install it or name its path by keyword") from error
    _unlike_an_agent(child.pid)
    _SERVERS[child.pid] = child
    _reap()
    return child.pid


def exit_code(pid: int) -> int | None:
    """Return the exit code of a server that has just ended, negative for a signal.

    None when another process has started it, or when it still runs.
    """
    child = _SERVERS.get(pid)
    # Its other threads may outlive the main one for a moment.
    with contextlib.suppress(subprocess.TimeoutExpired):
        return child.wait(REAP_SECONDS) if child is not None else None
    return None


def _reap() -> None:
    for pid in [pid for pid, child in list(_SERVERS.items()) if child.poll() is not None][:-REMEMBERED]:
        _SERVERS.pop(pid, None)


def _unlike_an_agent(pid: int) -> None:
    """What a server would inherit from the agent that starts it, and must not."""
    # The agents run at -1000: the kernel would then end anything but a server that takes all memory.
    with contextlib.suppress(OSError):
        Path(f"/proc/{pid}/oom_score_adj").write_text("0")
    # Theirs is 1024 or 4096, and a server such as mongod takes no more clients than that.
    with contextlib.suppress(OSError, ValueError):
        soft, hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        most = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
        if soft != resource.RLIM_INFINITY and soft < most:
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (most, hard))
