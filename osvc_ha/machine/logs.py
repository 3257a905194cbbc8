"""The logs of a server, and which of their last lines say why it ended."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from datetime import datetime
from itertools import takewhile
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.output import clean
from osvc_ha.planner.errors import ApplyError

MOST_LINES = 4
MOST_LETTERS = 1500
MOST_BYTES = 65536
LONG = 16 * 1024 * 1024
# The unit of st_blocks.
BLOCK_BYTES = 512
Matters = Callable[[str], str | None]
"""A line of a log -> what to quote of it. "": quote the line only where no other matters. None: never."""


class Logs:
    """What a server writes to these files from now on."""

    def __init__(self, host: Host, *files: Path, matters: Matters = lambda line: "", port: int = 0) -> None:
        """port: when the server says that it is in use, the sentence says by whom."""
        self.host = host
        self._matters = matters
        self._port = port
        self._sizes: dict[Path, int] = {file: _size_of(file) for file in files}
        self._earlier = False

    def include_earlier(self) -> None:
        """For a server that runs already: where it writes nothing more, its last lines until now count."""
        self._earlier = True

    def lines(self) -> list[str]:
        """Return all that was written."""
        return _lines(self._sizes) or (_lines(dict.fromkeys(self._sizes, 0)) if self._earlier else [])

    def last_words(self) -> str:
        """Return the last lines that matter, else the last lines at all; and who has the port, where that is the reason."""
        found = [(line, self._matters(line)) for line in map(str.strip, self.lines()) if line]
        reported = [words for _, words in found if words] or [line for line, words in found if words is not None]
        words = clean(" / ".join(dict.fromkeys(reported[-MOST_LINES:])))[-MOST_LETTERS:]
        words = words or f"no error in {' or '.join(map(str, self._sizes))}"
        if not self._port or "in use" not in words.lower():
            return words
        # Not at the top, for a status check has no use for it.
        from osvc_ha.machine.port_holders import who_listens

        holder = who_listens(self._port, self.host)
        return f"{words}; {holder}" if holder else words


def last_of(log: Path, matters: Matters) -> str:
    """Return what to quote of the last line that matters, near the end of a log; "" when there is none."""
    return clean(next(filter(None, map(matters, reversed(_written_since(log, 0).splitlines()))), ""))[:MOST_LETTERS]


def last_since(log: Path, matters: Matters, over: Callable[[str], object]) -> tuple[str, ...]:
    """Return what to quote of the last lines that matter, each once.

    over: after such a line, earlier ones are of a trouble that has passed.
    """
    recent = takewhile(lambda line: not over(line), reversed(_written_since(log, 0).splitlines()))
    return tuple(dict.fromkeys(words[:MOST_LETTERS] for words in map(matters, recent) if words))[:MOST_LINES][::-1]


def last_lines(log: Path) -> list[str]:
    """Return those of its last megabytes. The first may be cut."""
    return _written_since(log, 0, LONG).splitlines()


def is_long(log: Path, limit: int = LONG) -> bool:
    """Is it time to ``shorten`` it?"""
    return _size_of(log) > limit


def shorten(log: Path, host: Host, limit: int = LONG) -> None:
    """Move the last text to <log>.1. It is copied, because the server keeps the file open. On a full disk it is dropped."""
    # Not at the top, for a status check has no use for it.
    from osvc_ha.machine.untrusted import name_descriptor, open_entry

    try:
        # The folder may be a container's, which can put a link or a pipe in the log's place.
        with open_entry(log.parent, log.name) as source:
            text = os.pread(source, 2 * limit, max(0, os.fstat(source).st_size - 2 * limit))
            os.truncate(name_descriptor(source), 0)
    except OSError as error:
        raise ApplyError(f"{log}: cannot be emptied: {error.strerror}") from error
    host.replace(log.with_name(f"{log.name}.1"), text.decode("utf-8", "ignore"))


def free_old_lines(log: Path, limit: int, host: Host) -> None:
    """Give the room of a log's older lines back when it takes more than ``limit`` bytes. Half of that stays.

    The file keeps its length, because Docker remembers that: after a truncation, `docker logs --follow` would show no new line.
    """
    try:
        with log.open("rb") as source:
            facts = os.fstat(source.fileno())
            if min(facts.st_blocks * BLOCK_BYTES, facts.st_size) <= limit:
                return
            source.seek(facts.st_size - limit // 2)
            source.readline(MOST_BYTES)
            length = source.tell()
    except OSError:
        # The container has been removed.
        return
    done = host.run(("fallocate", "--punch-hole", "--offset=0", f"--length={length}", str(log)))
    if done.code:
        raise ApplyError(f"{log}: cannot be shortened: {done.words}; give its container the option --log-opt=max-size=50m")


def _lines(logs: Mapping[Path, int]) -> list[str]:
    return [line for log, size in logs.items() for line in _written_since(log, size).splitlines()]


def _size_of(log: Path) -> int:
    """In bytes; 0 when it is missing."""
    try:
        return log.stat().st_size
    except OSError:
        return 0


def _written_since(log: Path, size: int, most: int = MOST_BYTES) -> str:
    """Return the end of what a log got since it had that size. One that is shorter now was begun anew."""
    try:
        with open(log, "rb") as source:
            now = source.seek(0, os.SEEK_END)
            source.seek(max(size if size <= now else 0, now - most))
            return source.read().decode("utf-8", "replace")
    except OSError:
        return ""


def read_local_time(line: str) -> float:
    """Return the time of a line that begins as Python's logging writes it."""
    return datetime.strptime(line[:23], "%Y-%m-%d %H:%M:%S,%f").timestamp()
