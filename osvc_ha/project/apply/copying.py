"""What the copy of each kind of store gets and offers. It reads the old server as a client, so owners and locales do not matter."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import List, NamedTuple, Protocol, Tuple

from osvc_ha.cluster.bindings import Access
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.translate.stores import Store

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

    @property
    def keep(self) -> str:
        """The remedy for what cannot move."""
        return f"add --keep {self.old.container.name}"


class Copied(NamedTuple):
    """Describes a finished copy. amount: such as "7 keys". notes: what is different in the new store."""

    amount: str
    notes: Sequence[str] = ()


class Mover(Protocol):
    """What the module of each kind offers."""

    def has_data(self, copying: Copying) -> bool:
        """Has the target any data?"""

    def copy(self, copying: Copying, user: str, password: str) -> Copied:
        """Copy and compare the data with the binding's login. ApplyError with the obstacles."""


def refuse(obstacles: Iterable[str]) -> None:
    """Raise ApplyError with the obstacles, if there are any."""
    if found := list(dict.fromkeys(obstacles)):
        raise ApplyError("; ".join(found[:MOST_NAMED]) + (f"; and {len(found) - MOST_NAMED} more" if len(found) > MOST_NAMED else ""))


def other_databases(names: Iterable[str], copying: Copying) -> List[str]:
    """Return an obstacle for each database that would be left behind."""
    remedy = f"drop it, or {copying.keep}"
    return [f"the database {name} has data too, and would not move; {remedy}" for name in names if name != copying.old.old_database]


def find_differences(old: Mapping[str, object], new: Mapping[str, object]) -> Iterator[str]:
    """Yield an obstacle for each thing that the copy lacks, or has in another form. The keys are such as "index by_name"."""
    for name, form in old.items():
        if name not in new:
            yield f"the copy lacks the {name}"
        elif new[name] != form:
            yield f"the {name} is ({form}) in the old server, and ({new[name]}) in the copy"


def describe_change(setting: str, before: object, after: object) -> str:
    """Return the note for a setting that does not move."""
    return f"the setting {setting} was '{before}', and is then '{after}'"


def note_users(names: Iterable[str]) -> List[str]:
    """Return the note for the old server's other users, if it has any."""
    return [f"these users do not move: {listed}"] if (listed := ", ".join(sorted(names))) else []
