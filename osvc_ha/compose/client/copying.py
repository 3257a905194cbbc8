"""What the copy of each kind of store gets and offers. It reads the old server as a client, so owners and locales do not matter."""

from __future__ import annotations

from collections.abc import Iterable
from typing import List, NamedTuple, Protocol, Tuple

from osvc_ha.cluster.bindings import Access
from osvc_ha.compose.stores import Store
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

SECONDS = 86400.0
MOST_NAMED = 20


class Copying(NamedTuple):
    """Describes one copy. inside: runs a program in the old container. admin: the new store's password. trial: the data still changes."""

    old: Store
    inside: Tuple[str, ...]
    address: str
    access: Access
    admin: str
    trial: bool
    host: Host


class Mover(Protocol):
    """What the module of each kind offers."""

    def has_data(self, copying: Copying) -> bool:
        """Has the target any data?"""

    def copy(self, copying: Copying, user: str, password: str) -> List[str]:
        """Copy the data for the binding with this login, and compare. Return what a person should know."""


def refuse(obstacles: Iterable[str]) -> None:
    """Raise ApplyError with the obstacles, if there are any."""
    if found := list(dict.fromkeys(obstacles)):
        raise ApplyError("; ".join(found[:MOST_NAMED]) + f"; and {len(found) - MOST_NAMED} more" * (len(found) > MOST_NAMED))


def other_databases(names: Iterable[str], copying: Copying) -> List[str]:
    """Return an obstacle for each database that would be left behind."""
    remedy = f"drop it, or add --keep {copying.old.container.name}"
    return [f"the database {name} has data too, and would not move; {remedy}" for name in names if name != copying.old.old_database]
