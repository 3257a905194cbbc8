"""Access to the machine: programs, files, sockets and the clock. Each call has a deadline."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import resource
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple
lazy import shutil
lazy import tempfile

from osvc_ha.machine import durable
from osvc_ha.machine.child import PIPES, Redirection, command, launched
from osvc_ha.machine.connect import LARGEST_ANSWER, connect
from osvc_ha.machine.memory_files import open_in_memory
from osvc_ha.machine.output import clean
from osvc_ha.machine.ports import ask_kernel, sockets
from osvc_ha.machine.whole_files import read_text
from osvc_ha.planner.errors import ApplyError, ObserveError, TimedOut

RUN_SECONDS = 10.0
SOCKET_SECONDS = 2.0


class Completed(NamedTuple):
    """A child process that ended: exit code and what it printed."""

    code: int
    out: str
    err: str

    @property
    def words(self) -> str:
        """The program's own words on a failure, for the error message."""
        return clean(self.err.strip() or self.out.strip() or f"exit code {self.code}")[-2000:]


class Host:
    """Run, read, replace, exchange, request, now, monotonic, sleep. ``FakeHost`` in osvc_ha.lab.testing stands in for it."""

    environ: Mapping[str, str] = os.environ
    """The variables of the command that this host works for. The node process works for many."""

    def find_parent(self) -> int:
        """Return the pid of the process that has run this command."""
        return os.getppid()

    def run(
        self,
        argv: Sequence[str],
        seconds: float = RUN_SECONDS,
        text: str = "",
        env: Mapping[str, str] | None = None,
        files: Redirection = PIPES,
    ) -> Completed:
        """Run a program to its end; its exit code is the caller's to judge.

        ApplyError when it is missing or outlives its deadline; it is killed then, together with what it
        started. It has no terminal: a program that would ask for a password fails at once.
        """
        if files.is_spooled:
            return self._run_spooled(argv, seconds, text, env)
        with self._command(argv, env, files) as child:
            try:
                out, err = child.communicate(text, timeout=seconds)
            except subprocess.TimeoutExpired as error:
                if child.poll() is None:
                    raise TimedOut(f"{argv[0]}: no answer within {seconds:g} s, killed") from error
                raise ApplyError(
                    f"{argv[0]}: ended with exit code {child.returncode}, but a program it started kept its output open "
                    f"for {seconds:g} s; redirect the output of what is to stay"
                ) from error
        return Completed(child.returncode, out or "", err or "")

    def _run_spooled(self, argv: Sequence[str], seconds: float, text: str, env: Mapping[str, str] | None) -> Completed:
        # Not on a disk, which may be full.
        with open(open_in_memory(), "w+b") as out, open(open_in_memory(), "w+b") as errors:
            code = Host.run(self, argv, seconds, text, env, Redirection(sink=out, errors=errors)).code
            out.seek(0)
            errors.seek(0)
            return Completed(code, out.read().decode(errors="replace"), errors.read().decode(errors="replace"))

    def _command(
        self, argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection
    ) -> AbstractContextManager[subprocess.Popen[str]]:
        return command(argv, env, files)

    def launch(self, argv: Sequence[str], log: Path, env: Mapping[str, str] | None = None, user: str = "", umask: int | None = None) -> int:
        """Start a program that outlives us, in its own session, holding none of our pipes. Returns its pid.

        user: the account that it runs as, with that account's groups; "" for ours. umask: None for ours.
        """
        return launched(argv, log, env, user, umask)

    def read(self, path: Path, lossy: bool = False) -> str | None:
        """Return the text of a file, None when there is none.

        ObserveError when it is there and cannot be read as text; ``lossy``: a log.
        """
        try:
            return read_text(path, lossy)
        except FileNotFoundError, ProcessLookupError:
            # The latter: a file below /proc/<pid>, opened just before the process ended.
            return None
        except (OSError, UnicodeDecodeError) as error:
            raise ObserveError(f"{path}: cannot be read: {error}") from error

    def replace(self, path: Path, text: str, mode: int = 0o640, folder: int = 0o755, through: Path | None = None) -> None:
        """Write a whole file, so that it outlives a power cut. On failure the old file stays as it was; a device is never replaced.

        folder: the mode of its directory, where there was none. through: a directory for the temporary file, where a program watches the
        file's own; not used when it is another mount.
        """
        if path.exists() and not path.is_file():
            raise ApplyError(f"{path}: not a regular file; name another")
        temporary = ""
        try:
            durable.make_folders(path.parent, folder)
            handle, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=through or path.parent)
            with os.fdopen(handle, "w", encoding="utf-8") as sink:
                sink.write(text)
                sink.flush()
                os.fchmod(sink.fileno(), mode)
                os.fsync(sink.fileno())
            os.replace(temporary, path)
            temporary = ""
        except (OSError, UnicodeEncodeError) as error:
            if through is not None and isinstance(error, OSError) and error.errno == errno.EXDEV:
                return self.replace(path, text, mode, folder)
            words = error.strerror if isinstance(error, OSError) else error
            raise ApplyError(f"{path}: cannot be written: {words}; the old file is untouched") from error
        finally:
            if temporary:
                with contextlib.suppress(OSError):
                    os.unlink(temporary)
        try:
            durable.sync_folder(path.parent)
        except OSError as error:
            raise ApplyError(f"{path}: is written, but may not be on the disk: {error.strerror}; check the disk") from error

    def names(self, path: Path) -> tuple[str, ...]:
        """Return the entries of a directory, sorted; none when there is no such directory. ObserveError when it cannot be read."""
        try:
            return tuple(sorted(os.listdir(path)))
        except FileNotFoundError:
            return ()
        except OSError as error:
            raise ObserveError(f"{path}: cannot be read: {error.strerror}") from error

    def mode(self, path: Path) -> int:
        """Return what a file is and who may use it: its st_mode. ObserveError with the system's words when that cannot be told."""
        try:
            return path.stat().st_mode
        except OSError as error:
            raise ObserveError(f"{path}: {error.strerror}") from error

    def make_directory(self, path: Path, mode: int) -> None:
        """Make a directory where there is none; one that is there keeps its mode. ApplyError when it cannot be made."""
        try:
            path.mkdir(mode, exist_ok=True)
        except OSError as error:
            raise ApplyError(f"{path}: {error.strerror}") from error

    def remove_directory(self, path: Path) -> None:
        """Remove a directory if it is empty. One with somebody's file in it stays, as does the mount point of a volume."""
        with contextlib.suppress(OSError):
            path.rmdir()

    def move(self, path: Path, to: Path) -> None:
        """Rename a file or a directory. ApplyError when it cannot be; a directory with files in it is never replaced."""
        try:
            durable.rename(path, to)
        except OSError as error:
            raise ApplyError(f"{path}: cannot be renamed to {to}: {error.strerror}") from error

    def remove(self, path: Path) -> None:
        """Remove a file if it is there. ApplyError when it cannot be."""
        try:
            path.unlink()
            durable.sync_folder(path.parent)
        except FileNotFoundError:
            return
        except OSError as error:
            raise ApplyError(f"{path}: cannot be removed: {error.strerror}") from error

    def remove_tree(self, path: Path) -> None:
        """Remove a directory and what is in it, if it is there; a link is removed, not followed. ApplyError when it cannot be."""
        try:
            path.unlink() if path.is_symlink() else shutil.rmtree(path)
        except FileNotFoundError:
            return
        except OSError as error:
            raise ApplyError(f"{path}: cannot be removed: {error.strerror}") from error

    def exchange(self, address: str, text: str, seconds: float = SOCKET_SECONDS, end: str = "") -> str:
        """Send to a unix socket path (or host:port) and read until the peer closes or says ``end``, all within ``seconds``.

        ObserveError on refusal, silence, a peer that never ends, and one that closes without a byte.
        """
        give_up = time.monotonic() + seconds
        chunks: list[bytes] = []
        size = 0
        try:
            with connect(address, seconds) as peer:
                peer.sendall(text.encode())
                while not chunks or (chunks[-1] and not (end and chunks[-1].endswith(end.encode()))):
                    left = give_up - time.monotonic()
                    if left <= 0:
                        raise TimeoutError(f"timed out after {seconds - left:.3g} s; {size} bytes of the answer had arrived")
                    if size > LARGEST_ANSWER:
                        raise ObserveError(f"{address}: the answer is larger than {LARGEST_ANSWER} bytes")
                    peer.settimeout(left)
                    chunks.append(peer.recv(262144))
                    size += len(chunks[-1])
        except OSError as error:
            raise ObserveError(f"{address}: {error.strerror or error}") from error
        if not size:
            raise ObserveError(f"{address}: closed without an answer")
        return b"".join(chunks).decode("utf-8", "replace")

    def request(
        self, path: str, method: str, route: str, seconds: float = SOCKET_SECONDS, headers: Mapping[str, str] | None = None
    ) -> tuple[int, str]:
        """Ask by HTTP at a unix socket or host:port, within ``seconds``. Returns the status and the body. ObserveError as ``exchange``."""
        from osvc_ha.machine.http_client import ask

        return ask(path, method, route, seconds, headers=headers)

    def alive(self, pid: int) -> bool:
        """Is there such a process? A zombie counts until its last thread has ended, because that thread keeps ports and locks."""
        try:
            stat = Path(f"/proc/{pid}/stat").read_text(errors="replace")
        except OSError:
            return False
        fields = stat.rpartition(")")[2].split()
        state = fields[0]
        threads = int(fields[17])
        return state not in "ZX" or threads > 1

    def kill(self, pid: int, signal: int) -> None:
        """Send a signal; a process that is gone is no error."""
        try:
            os.kill(pid, signal)
        except ProcessLookupError:
            return
        except OSError as error:
            raise ApplyError(f"process {pid}: {error.strerror}") from error

    def file_limit(self) -> int:
        """Return the hard limit on open files that a child inherits."""
        return resource.getrlimit(resource.RLIMIT_NOFILE)[1]

    def listening(self) -> frozenset[tuple[str, int]]:
        """Return (address, port) of every listening TCP socket here; ``*`` for any address. Raises ObserveError when it cannot be told."""
        # A kernel without the inet_diag module, or a sandbox, refuses the quick question.
        with contextlib.suppress(OSError):
            return ask_kernel(SOCKET_SECONDS)
        return frozenset(where for where, _ in sockets())

    def bindable(self, address: str, port: int) -> bool:
        """Could a listener bind here now? SO_REUSEADDR as HAProxy does, so TIME_WAIT does not count."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with socket.socket(family, socket.SOCK_STREAM) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((address, port))
            except OSError as error:
                if error.errno in (errno.EADDRINUSE, errno.EACCES, errno.EADDRNOTAVAIL):
                    return False
                raise ObserveError(f"{address}:{port}: {error.strerror}") from error
        return True

    def now(self) -> float:
        """Return the seconds since the epoch. For what is told; a clock that is set makes no deadline."""
        return time.time()

    def monotonic(self) -> float:
        """Return the seconds that no setting of the clock moves. For deadlines."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Wait."""
        time.sleep(seconds)

    def wait(self, condition: Callable[[], bool], seconds: float, every: float = 0.02) -> bool:
        """Poll until true; False when the deadline passes first."""
        give_up = time.monotonic() + seconds
        while not condition():
            if time.monotonic() >= give_up:
                return False
            self.sleep(every)
        return True

    @contextlib.contextmanager
    def lock(self, path: Path, seconds: float) -> Iterator[None]:
        """Hold an exclusive file lock, or raise ApplyError after the deadline. The kernel frees it if we die."""
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            # Not `with`: it would have to hold the yield, and this except would then catch the caller's own errors.
            sink = open(path, "a")  # noqa: SIM115
        except OSError as error:
            raise ApplyError(f"{path}: cannot be locked: {error.strerror}") from error
        with sink:
            give_up = time.monotonic() + seconds
            while True:
                try:
                    fcntl.flock(sink, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                except BlockingIOError:
                    if time.monotonic() >= give_up:
                        raise ApplyError(f"{path}: locked by another run for more than {seconds:g} s") from None
                    self.sleep(0.02)
            yield
