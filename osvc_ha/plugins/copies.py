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
    prepare_method: (service, a new method, the cluster). The files are copied for it, while the service runs here.
    list_only_copies: (this node) -> the mirrors of which no other node has the data.
    explain_lack: () -> why this node cannot have a mirror, or "". It loads the modules.
    """

    receive: Callable[[TextIO, Callable[[str], None], Host], None]
    try_sending: Callable[[str, str, Host], str]
    read_age: Callable[[str, str, str, Host], float | None]
    locate_report: Callable[[str, str], Path]
    lend_folder: Callable[[str, str, Cluster, Host], AbstractContextManager[None]]
    abandon_snapshots: Callable[[str, str, str, Host], tuple[str, ...]]
    detach_mirror: Callable[[str, Host], None]
    prepare_method: Callable[[str, str, Cluster, Host], None]
    list_only_copies: Callable[[str, Host], list[str]]
    explain_lack: Callable[[Host], str]


def load_copies() -> Copies:
    """Return the record."""
    found: Copies = load_part("folder", "copies").COPIES
    return found
