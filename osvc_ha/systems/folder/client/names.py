"""The names of a folder's entries, which a container chooses. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

# rsync handles paths of 4095 bytes, and puts its own directories in front.
LONGEST_PATH = 3900
MOST_LEVELS = 256
LONGEST_PART = 255
TOO_LONG = f"its path has more than {LONGEST_PATH} bytes or {MOST_LEVELS} levels; shorten it"
SHOWN = 120


def count_bytes(name: str) -> int:
    """Return the length of a name on the disk."""
    return len(name.encode(errors="surrogateescape"))


def is_too_long(name: str) -> bool:
    """Is this path beyond what is copied?"""
    return len(name) > MOST_LEVELS and (count_bytes(name) > LONGEST_PATH or name.count("/") >= MOST_LEVELS)


def list_parents(name: str) -> Iterator[str]:
    """Yield the directories above an entry, the nearest first."""
    while name := name.rpartition("/")[0]:
        yield name


def describe_left_out(reasons: Mapping[str, str]) -> str:
    """Return one line about the entries that a copy lacks; "" for none. No control character of a name gets into it."""
    if not reasons:
        return ""
    name = min(reasons)
    more = len(reasons) - 1
    shown = repr(name if len(name) <= SHOWN else f"{name[:SHOWN]}...")
    if more:
        shown += f" and {more} more"
    return f"it has all changes but those of {shown}: {''.join(filter(str.isprintable, reasons[name]))}"
