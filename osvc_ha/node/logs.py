"""Sends each line of the log to the job or the call whose thread has written it."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import TextIO

from osvc_ha.machine.output import filter_log
from osvc_ha.node.follower.log_lines import TEXT

_OWN: ContextVar[Sequence[logging.Handler] | None] = ContextVar("handlers", default=None)
# The handlers that also get the lines of the shared threads, such as the loss of the agent.
_SHARING: list[logging.Handler] = []


class _Router(logging.Handler):
    def handle(self, record: logging.LogRecord) -> bool:
        """Pass a record on without a lock of our own: a caller that does not read must hold up no other thread."""
        own = _OWN.get()
        for handler in tuple(_SHARING) if own is None else own:
            if record.levelno >= handler.level:
                handler.handle(record)
        return True


def begin_log() -> None:
    """Log the shared threads to standard error."""
    filter_log()
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter(TEXT))
    _SHARING.append(handler)
    logging.basicConfig(level=logging.INFO, handlers=[_Router()])


@contextmanager
def logging_to_file(file: Path) -> Iterator[None]:
    """Append the lines of this thread, and of those that it makes, to a file."""
    with open_log(file) as sink:
        handler = logging.StreamHandler(sink)
        handler.setFormatter(logging.Formatter(TEXT))
        with logging_to([handler]):
            yield


def open_log(file: Path) -> TextIO:
    """Open a job's log as ``Host.launch`` opens that of a process."""
    file.parent.mkdir(parents=True, exist_ok=True)
    return open(os.open(file, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW, 0o640), "a", encoding="utf-8", errors="replace")


@contextmanager
def logging_to(handlers: Sequence[logging.Handler], sharing: bool = False) -> Iterator[None]:
    """Send the lines of this thread, and of those that it makes, to these handlers. sharing: those of the shared threads too."""
    token = _OWN.set(handlers)
    _SHARING.extend(handlers if sharing else ())
    try:
        yield
    finally:
        _OWN.reset(token)
        for handler in handlers if sharing else ():
            _SHARING.remove(handler)
