"""Chooses between copies, snapshots and a mirror. Each method is loaded only where it is used."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from osvc_ha.host import Host
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Desired

from . import process
from .disk import Disk


class Method(Protocol):
    """What the module ``process`` of each method offers."""

    def open_disk(self, config: Config, host: Host) -> Disk:
        """Return this node's copy."""

    def find_senders(self, config: Config, host: Host) -> Mapping[str, int]:
        """Return ``Actual.senders``."""

    def send(self, desired: Desired, host: Host) -> None:
        """Begin to send to all standbys."""

    def finish(self, desired: Desired, host: Host) -> None:
        """Send the last changes, and deactivate."""

    def deactivate(self, config: Config, host: Host) -> None:
        """Stop sending, and take changes from other nodes again."""


def load_method(config: Config) -> Method:
    """Return a folder's method."""
    if config.by_snapshots:
        from .snapshots import process as of_snapshots

        return of_snapshots
    if config.is_mirror:
        from .mirror import process as of_mirror

        return of_mirror
    return process
