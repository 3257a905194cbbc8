"""What a schedule of the agents promises. Pure."""

from __future__ import annotations

import re

# Agent 3 runs a schedule without weeks only in those that the calendar year has. The first days of some years belong to week 53.
ALL_WEEKS = " * 1-53"
DAY = 86400
UNITS = {"s": 1, "m": 60, "": 60, "h": 3600, "d": DAY}
SIMPLE = re.compile(r"(?P<hours>~?\d\d:\d\d-\d\d:\d\d)?(?:@(?P<count>\d{1,6})(?P<unit>[smhd]?))?(?: (?P<days>\*|[a-z,-]+))?(?: 1-53)?\Z")


def find_longest_pause(schedule: str) -> int | None:
    """Return the most seconds between two runs; None for a schedule that never runs, or that names dates, weeks or months."""
    found = SIMPLE.match(schedule.strip())
    interval = int(found["count"] or 0) * UNITS[found["unit"] or ""] if found else 0
    if not found or not (interval or (found["hours"] and found["count"] is None)):
        return None
    return interval + (7 * DAY if found["days"] not in (None, "*") else DAY if found["hours"] else 0)


def add_all_weeks(schedule: str) -> str:
    """Return the same schedule, as agent 3 runs it in every week."""
    words = schedule.split()
    return " ".join((words[0], *(words[1:2] or "*"), "1-53"))
