"""Reads what rsync prints in the locale C. Pure."""

from __future__ import annotations

import errno
import re
from collections.abc import Collection

from .names import list_parents

LIST_FORMAT = "--out-format=/%i/%n"
LISTED = re.compile(r"^/[^/\n]*/(.+)", re.MULTILINE)
PARTIAL = 23
FAILURE = re.compile(r'^rsync: (?P<what>[^"\n]*)(?P<path>.*): (?P<why>[^:\n]*) \((?P<number>\d+)\)$', re.MULTILINE)
OF_THE_DISK = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO)
# rsync shortens a name for its temporary file.
KEPT_LETTERS = 60


def _unescape(text: str) -> str:
    return re.sub(rb"\\#([0-3][0-7]{2})", lambda code: bytes([int(code[1], 8)]), text.encode()).decode(errors="surrogateescape")


def parse_names(listed: str) -> set[str]:
    """Return the entries of a list in LIST_FORMAT."""
    return {_unescape(name.rstrip("/")) for name in LISTED.findall(listed)} - {"."}


def has_disk_failed(errors: str) -> bool:
    """Is the receiver's disk full or broken? Too large an extended attribute has the same error number, and concerns one file."""
    failures = (found for found in FAILURE.finditer(errors) if not re.search("sender|xattr", found["what"]))
    return any(int(found["number"]) in OF_THE_DISK for found in failures)


def find_failed(errors: str, names: Collection[str]) -> dict[str, str]:
    """Map the entries that rsync may have failed at to the cause. It quotes paths in several ways, so only their last part is compared."""
    causes = {}
    for found in FAILURE.finditer(errors):
        last = _unescape(found["path"][1:].rpartition('"')[0].partition('","')[0]).rpartition("/")[2]
        temporary = last.rpartition(".")[0] if last.startswith(".") else last
        causes.update(dict.fromkeys(map(_shorten_name, (last, temporary)), f"rsync: {found['what'].strip(' (')}: {found['why']}"))
    return {name: causes[key] for name in names for key in map(_shorten_name, (*list_parents(name), name)) if key in causes}


def _shorten_name(name: str) -> str:
    return name.rpartition("/")[2].lstrip(".")[:KEPT_LETTERS]
