"""Schedules in the five fields of cron, with the meaning that Debian's cron gives them. Pure.

The agents' own schedules name a period in which a task runs at some time, so they cannot stand in for these.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.errors import ConfigError

NICKNAMES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
PART = re.compile(r"(?:\*|(?P<first>\w{1,3})(?:-(?P<last>\w{1,3}))?)(?:/(?P<step>\d{1,2}))?", re.ASCII)
MONTH_LENGTHS = (31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)
# A clock that moves by more minutes has been corrected, and no run is made up for or held back.
LONGEST_SHIFT = 180


class Field(NamedTuple):
    """Describes one of the five fields. words: the names of its values, from the lowest on."""

    name: str
    lowest: int
    highest: int
    words: str = ""


FIELDS = (
    Field("minute", 0, 59),
    Field("hour", 0, 23),
    Field("day", 1, 31),
    Field("month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    Field("weekday", 0, 7, "sun mon tue wed thu fri sat"),
)


class Moment(NamedTuple):
    """Holds one minute as a clock shows it. weekday: 0 is Sunday."""

    minute: int
    hour: int
    day: int
    month: int
    weekday: int


class Cron(NamedTuple):
    """Holds the values of each field. takes_either: the day or the weekday has to fit, not both. is_fixed: it names times of the day."""

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    takes_either: bool
    is_fixed: bool

    def includes(self, moment: Moment) -> bool:
        """Does a run begin in this minute?"""
        fits = (moment.day in self.days, moment.weekday in self.weekdays)
        is_day = any(fits) if self.takes_either else all(fits)
        return is_day and moment.month in self.months and moment.hour in self.hours and moment.minute in self.minutes


def parse_cron(text: str) -> Cron:
    """Return a schedule. ConfigError for any other text."""
    words = NICKNAMES.get(text.strip(), text).lower().split()
    if len(words) != len(FIELDS):
        raise ConfigError(f'"{shown(text)}" is no schedule; write minute, hour, day, month and weekday as for cron, such as "30 3 * * *"')
    minutes, hours, days, months, weekdays = (_parse_field(word, field) for word, field in zip(words, FIELDS))
    any_minute, any_hour, any_day, _, any_weekday = (word.startswith("*") for word in words)
    takes_either = not (any_day or any_weekday)
    if not takes_either and min(days) > max(MONTH_LENGTHS[month - 1] for month in months):
        raise ConfigError(f'"{shown(text)}" would never run, because none of its months has the day {min(days)}; choose an earlier day')
    return Cron(minutes, hours, days, months, frozenset(day % 7 for day in weekdays), takes_either, not (any_minute or any_hour))


def _parse_field(word: str, field: Field) -> frozenset[int]:
    values = set[int]()
    for part in word.split(","):
        found = _parse_part(part, field)
        if not found:
            remedy = f"write *, a number from {field.lowest} to {field.highest}, a rising range such as 1-5, or a step such as */2"
            raise ConfigError(f'"{shown(part)}" is no {field.name}; {remedy}')
        values.update(found)
    return frozenset(values)


def _parse_part(part: str, field: Field) -> range | None:
    found = PART.fullmatch(part)
    if found is None:
        return None
    step = int(found["step"] or 1)
    if step == 0 or (found["step"] and found["first"] and not found["last"]):
        return None
    if not found["first"]:
        return range(field.lowest, field.highest + 1, step)
    first = _parse_value(found["first"], field)
    last = _parse_value(found["last"] or found["first"], field)
    return None if first is None or last is None else range(first, last + 1, step)


def _parse_value(word: str, field: Field) -> int | None:
    names = field.words.split()
    if word in names:
        return field.lowest + names.index(word)
    return int(word) if word.isdecimal() and field.lowest <= int(word) <= field.highest else None


def advance_clock(cron: Cron, last: int, now: int, describe: Callable[[int], Moment]) -> tuple[bool, int]:
    """Return whether a run has become due after ``last``, and the next ``last``. Both count the minutes of the local clock.

    A time of the day that summer time skips is made up for, and one that comes twice runs once.
    """
    if now == last:
        return False, last
    if not cron.is_fixed or abs(now - last) > LONGEST_SHIFT:
        return cron.includes(describe(now)), now
    return any(cron.includes(describe(minute)) for minute in range(last + 1, now + 1)), max(last, now)
