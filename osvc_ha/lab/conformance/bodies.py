"""What exists while a resource runs, and only then: processes, mounts, or a file."""

from __future__ import annotations

import contextlib
import fnmatch
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from osvc_ha.lab.conformance.verdict import Failed
from osvc_ha.lab.process import Process, kill_residents, residents

UMOUNT_SECONDS = 30.0


class Body(Protocol):
    """Reads and disturbs what a resource runs. home: the resource's directory. beside: the directory of a server that it talks to."""

    def parts(self, home: Path) -> tuple[str, ...]:
        """Return one word for each part. The word stays the same as long as the part does."""

    def lasting(self, home: Path) -> tuple[str, ...]:
        """Return the parts that stay as long as the resource runs."""

    def describe(self, part: str) -> str:
        """Name a part for a report."""

    def end(self, home: Path) -> None:
        """End all parts, as a crash does."""

    def hang(self, home: Path, beside: Path) -> AbstractContextManager[None]:
        """Keep the programs from answering, for as long as the context lasts."""


@dataclass(frozen=True)
class Processes:
    """All processes with their files in home. passing: patterns of the command lines that come and go by themselves."""

    passing: tuple[str, ...] = ()

    def parts(self, home: Path) -> tuple[str, ...]:
        """Return the pids."""
        return tuple(map(str, residents(home)))

    def lasting(self, home: Path) -> tuple[str, ...]:
        """Return the pids of those that stay."""
        found = {part: _read_command_line(part) for part in self.parts(home)}
        return tuple(part for part, words in found.items() if not any(fnmatch.fnmatch(words, pattern) for pattern in self.passing))

    def describe(self, part: str) -> str:
        """Return the pid and the command line."""
        return f"{part} {_read_command_line(part)}"

    def end(self, home: Path) -> None:
        """Send SIGKILL until no process is left."""
        kill_residents(home)

    def hang(self, home: Path, beside: Path) -> AbstractContextManager[None]:
        """Send SIGSTOP to each process."""
        return stopped(home)


@dataclass(frozen=True)
class Mounts:
    """All mounts below home."""

    def parts(self, home: Path) -> tuple[str, ...]:
        """Return the kernel's number of each mount, which is unique, and the mount point."""
        rows = (line.split() for line in Path("/proc/self/mountinfo").read_text(encoding="utf-8", errors="replace").splitlines())
        return tuple(f"{row[0]} {row[4]}" for row in rows if row[4].startswith(f"{home}/"))

    def lasting(self, home: Path) -> tuple[str, ...]:
        """Return all parts, because each one has to last."""
        return self.parts(home)

    def describe(self, part: str) -> str:
        """Return the mount point."""
        return f"the mount {part.partition(' ')[2]}"

    def end(self, home: Path) -> None:
        """Unmount them, the last one first."""
        for part in reversed(self.parts(home)):
            subprocess.run(["umount", "-i", "-c", part.partition(" ")[2]], capture_output=True, timeout=UMOUNT_SECONDS, check=False)

    def hang(self, home: Path, beside: Path) -> AbstractContextManager[None]:
        """Raise Failed: a local folder or disk does not hang."""
        raise Failed("a mount that can hang", "this one cannot")


@dataclass(frozen=True)
class Mark:
    """A file below home that exists while the resource runs. The resource has no process; it talks to a server beside it.

    survives: the file is on a disk, so a power cut leaves it.
    """

    file: str
    survives: bool = False

    def parts(self, home: Path) -> tuple[str, ...]:
        """Return the file and its inode, which changes when the file is replaced."""
        with contextlib.suppress(FileNotFoundError):
            return (f"{(home / self.file).stat().st_ino} {self.file}",)
        return ()

    def lasting(self, home: Path) -> tuple[str, ...]:
        """Return all parts, because each one has to last."""
        return self.parts(home)

    def describe(self, part: str) -> str:
        """Return the name of the file."""
        return f"the file {part.partition(' ')[2]}"

    def end(self, home: Path) -> None:
        """Remove the file, as a reboot does."""
        (home / self.file).unlink(missing_ok=True)

    def hang(self, home: Path, beside: Path) -> AbstractContextManager[None]:
        """Stop the server."""
        return stopped(beside)


@contextlib.contextmanager
def stopped(directory: Path) -> Iterator[None]:
    """Stop all processes with their files there, for as long as the context lasts. Failed when there is none."""
    found = []
    for pid in residents(directory):
        # A short-lived process may have ended.
        with contextlib.suppress(ProcessLookupError):
            found.append(Process(str(pid), pid))
    if not found:
        raise Failed("processes that can hang", "none runs")
    for process in found:
        process.pause()
    try:
        yield
    finally:
        for process in found:
            process.resume()


def _read_command_line(pid: str) -> str:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace").strip()
    except OSError:
        return "(gone)"
