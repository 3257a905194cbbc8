"""Compare two keyed sets. The order of the inputs never changes the answer."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

KeyT = TypeVar("KeyT", bound=Any)
ValueT = TypeVar("ValueT")


@dataclass(frozen=True)
class Diff(Generic[KeyT, ValueT]):
    """What to create, update (key, old, new) and delete; each sorted by key."""

    create: tuple[tuple[KeyT, ValueT], ...]
    update: tuple[tuple[KeyT, ValueT, ValueT], ...]
    delete: tuple[tuple[KeyT, ValueT], ...]

    def __bool__(self) -> bool:
        return bool(self.create or self.update or self.delete)


def diff(actual: Mapping[KeyT, ValueT], desired: Mapping[KeyT, ValueT]) -> Diff[KeyT, ValueT]:
    """Return what has to change so that ``actual`` becomes ``desired``.

    The caller must write equal values in the same way. Otherwise a TTL of ``auto`` against ``300`` is updated for ever
    (octodns/octodns#1146).
    """
    create = tuple((key, desired[key]) for key in sorted(desired.keys() - actual.keys()))
    delete = tuple((key, actual[key]) for key in sorted(actual.keys() - desired.keys()))
    both = sorted(actual.keys() & desired.keys())
    update = tuple((key, actual[key], desired[key]) for key in both if actual[key] != desired[key])
    return Diff(create, update, delete)
