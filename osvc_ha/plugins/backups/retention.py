"""Which backups stay in a repository."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Protocol

DAY = "%Y%m%d"
WEEK = "%G-%V"


class Dated(Protocol):
    """A backup of a store or of a project."""

    @property
    def time(self) -> float:
        """When it was begun."""


def choose_kept[B: Dated](backups: Sequence[B], keep: int, is_whole: Callable[[B], bool] = lambda backup: True) -> list[B]:
    """Return the last backups, and the newest whole one of as many days and of as many weeks. Damage is often noticed late.

    backups: in the order in which they were taken. Only days and weeks with a whole one count, so neither a pause of the backups nor a
    jump of the clock empties a repository.
    """
    kept = list(backups[-keep:])
    whole = list(filter(is_whole, backups))
    for period in (DAY, WEEK):
        newest = {f"{datetime.fromtimestamp(backup.time, UTC):{period}}": place for place, backup in enumerate(whole)}
        kept += (whole[place] for place in sorted(newest.values())[-keep:])
    return kept
