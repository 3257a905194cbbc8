"""What the system that copies folders between the nodes offers to an import, as ``COPIES`` in its ``copies.py``."""

from __future__ import annotations

from collections.abc import Callable, Generator
from pathlib import Path
from typing import NamedTuple, Optional, TextIO

from osvc_ha.host import Host
from osvc_ha.registry import load_part


class Copies(NamedTuple):
    """Holds the functions. All but the last take the Host too.

    receive: (a sender's requests) -> the answers. try_sending: (node) -> why a sender would fail to reach it, or "".
    read_age: (service, node, or "" for this one) -> the seconds since that node's copy was complete; None without one.
    locate_report: (service, standby) -> the file in which the sender for that standby says how far it is.
    """

    receive: Callable[[TextIO, Host], Generator[str, None, None]]
    try_sending: Callable[[str, Host], str]
    read_age: Callable[[str, str, Host], Optional[float]]
    locate_report: Callable[[str, str], Path]


def load_copies() -> Copies:
    """Return the record."""
    found: Copies = load_part("folder", "copies").COPIES
    return found
