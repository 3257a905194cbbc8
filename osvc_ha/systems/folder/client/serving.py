"""The loop of the process that sends all folders of a method. It ends when no folder is left."""

from __future__ import annotations

import logging
import os
import signal
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Protocol

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError

from .line import Lines
from .shared_sender import SharedSender

LOG = logging.getLogger("osvc_ha.folder")
POLL_SECONDS = 0.2


class Sending(Protocol):
    """Sends one folder."""

    def run(self) -> None:
        """Send until ``end`` is called."""

    def end(self) -> None:
        """Make ``run`` return."""


def serve_folders(sender: SharedSender, make_folder: Callable[[str, Lines, Host], Sending]) -> None:
    """Send each folder that has been handed over. make_folder: gets its orders."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    threading.excepthook = _restart
    host = Host()
    with ExitStack() as stack:
        try:
            stack.enter_context(host.lock(sender.running, 0.1))
        except ApplyError:
            # Another start was quicker.
            return
        lines = Lines(host)
        _follow_orders(sender.folders, partial(_begin_folder, lambda orders: make_folder(orders, lines, host)))


def _follow_orders(directory: Path, begin_folder: Callable[[Path], Sending | None]) -> None:
    folders = dict[str, Sending | None]()
    while wanted := {name for name in os.listdir(directory) if not name.startswith(".")}:
        for name in folders.keys() - wanted:
            if folder := folders.pop(name):
                folder.end()
        for name in wanted - folders.keys():
            folders[name] = begin_folder(directory / name)
        time.sleep(POLL_SECONDS)
    for folder in filter(None, folders.values()):
        folder.end()


def _begin_folder(make_folder: Callable[[str], Sending], orders: Path) -> Sending | None:
    try:
        folder = make_folder(orders.read_text())
    except (HaError, OSError) as error:
        LOG.error("%s", error)
        return None
    threading.Thread(target=folder.run).start()
    return folder


def _restart(failure: threading.ExceptHookArgs) -> None:
    """A thread that has ended would leave its standby behind without a word. The parent restarts this process after a signal."""
    threading.__excepthook__(failure)
    os.kill(os.getpid(), signal.SIGKILL)
