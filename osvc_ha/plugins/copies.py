"""What the system that copies folders between the nodes offers to an import, as ``COPIES`` in its ``copies.py``."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple, TextIO

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part


class Copies(NamedTuple):
    """Holds the functions. All but ``locate_report`` take the Host too. For a node, "" is this one.

    receive: (a sender's questions, what says an answer). try_sending: (node, method) -> why a sender would fail to reach it, or "".
    read_age: (service, method, node) -> the seconds since that node's copy was complete, or a mirror's two; None before that.
    locate_report: (service, standby) -> the file in which the sender for that standby says how far it is.
    lend_folder: (service, method, the cluster) -> a time in which the folder is active here, although the service lacks it yet.
    abandon_snapshots: (service, directory, node) -> what that node has set aside.
    detach_mirror: (a folder's directory). The kernel lets go of this node's files there.
    """

    receive: Callable[[TextIO, Callable[[str], None], Host], None]
    try_sending: Callable[[str, str, Host], str]
    read_age: Callable[[str, str, str, Host], float | None]
    locate_report: Callable[[str, str], Path]
    lend_folder: Callable[[str, str, Cluster, Host], AbstractContextManager[None]]
    abandon_snapshots: Callable[[str, str, str, Host], tuple[str, ...]]
    detach_mirror: Callable[[str, Host], None]


def load_copies() -> Copies:
    """Return the record."""
    found: Copies = load_part("folder", "copies").COPIES
    return found
