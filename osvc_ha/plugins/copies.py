"""What the system that copies folders between the nodes offers to an import, as ``COPIES`` in its ``copies.py``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple, TextIO

from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part


class Copies(NamedTuple):
    """Holds the functions. All but ``locate_report`` take the Host too. For a node, "" is this one.

    receive: (a sender's questions, what says an answer). try_sending: (node, method) -> why a sender would fail to reach it, or "".
    read_age: (service, method, node) -> the seconds since that node's copy was complete; None without one.
    locate_report: (service, standby) -> the file in which the sender for that standby says how far it is.
    lend_snapshots: (service, this node, the others) -> a time in which the folder is active here, although the service lacks it yet.
    abandon_snapshots: (service, directory, node) -> what that node has set aside.
    """

    receive: Callable[[TextIO, Callable[[str], None], Host], None]
    try_sending: Callable[[str, str, Host], str]
    read_age: Callable[[str, str, str, Host], float | None]
    locate_report: Callable[[str, str], Path]
    lend_snapshots: Callable[[str, str, Sequence[str], Host], AbstractContextManager[None]]
    abandon_snapshots: Callable[[str, str, str, Host], tuple[str, ...]]


def load_copies() -> Copies:
    """Return the record."""
    found: Copies = load_part("folder", "copies").COPIES
    return found
