"""The one filter for all output of this process. It removes every secret that the process has read.

Code that reads a secret calls ``note``. The standard streams and the log are filtered as a whole. Text that leaves in another way, or
is cut or wrapped first, goes through ``clean``. Every command imports this module, so it imports the rest only when there is a secret.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Collection
from functools import lru_cache
from typing import Any
lazy import logging

_noted: dict[str, None] = {}
_names: frozenset[str] = frozenset()


def note(*secrets: str) -> None:
    """From now on no output has these. A replaced password stays hidden too."""
    _noted.update(dict.fromkeys(filter(None, map(str.strip, secrets))))


def list_secrets() -> list[str]:
    """Return the noted secrets, for another process that will print our words."""
    return list(_noted)


def note_names(names: Collection[str]) -> None:
    """Remember the names of the cluster's nodes and services. Output needs them, also if a password is such a name."""
    global _names
    _names = frozenset(names)


def forget() -> None:
    """Forget all secrets and names. For tests."""
    _noted.clear()
    note_names(())


def clean(text: str) -> str:
    """Return the text without the noted secrets."""
    return _filter(tuple(_noted), _names)(text) if _noted else text


@lru_cache(maxsize=1)
def _filter(secrets: tuple[str, ...], names: frozenset[str]) -> Callable[[str], str]:
    from osvc_ha.planner.secrecy import Filter

    return Filter(secrets, names)


class _Filtered:
    """A stream of text or bytes. Each write is filtered by itself, so nothing is held back."""

    def __init__(self, stream: Any) -> None:
        self.unfiltered = stream

    def __getattr__(self, name: str) -> Any:
        found = getattr(self.unfiltered, name)
        return _Filtered(found) if name == "buffer" else found

    def write(self, text: Any) -> int:
        """Returns the length of what was given, because a writer repeats what seems to be left."""
        if isinstance(text, str):
            self.unfiltered.write(clean(text))
        else:
            self.unfiltered.write(clean(bytes(text).decode(errors="surrogateescape")).encode(errors="surrogateescape"))
        return len(text)

    def writelines(self, lines: Any) -> None:
        """Write several lines, as ``write`` does."""
        for line in lines:
            self.write(line)


def filter_streams() -> None:
    """Filter standard output and error until the process ends: Python prints a traceback after ``main`` has ended."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is not None and not isinstance(stream, _Filtered):
            setattr(sys, name, _Filtered(stream))


def unfiltered_stdout() -> Any:
    """Return the standard output for a command whose purpose is to print a secret."""
    return getattr(sys.stdout, "unfiltered", sys.stdout)


def filter_log() -> None:
    """Filter the records of all loggers, for handlers that do not write to our streams: the journal's, and those of agent 2.1."""
    make = logging.getLogRecordFactory()
    if make.__module__ == __name__:
        return

    def filtered(*args: Any, **named: Any) -> logging.LogRecord:
        record = make(*args, **named)
        # A wrong format is for the handler to report.
        with contextlib.suppress(TypeError, ValueError, KeyError):
            if _noted and (cleaned := clean(record.getMessage())) != record.getMessage():
                record.msg = cleaned
                record.args = ()
            if _noted and record.exc_info:
                record.exc_text = clean(logging.Formatter().formatException(record.exc_info))
        return record

    logging.setLogRecordFactory(filtered)
