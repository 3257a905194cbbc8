"""The kernel's table of mounts, as far as several systems read it: proc_pid_mountinfo(5). Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

ESCAPED = re.compile(r"\\([0-7]{3})")


def plain(word: str) -> str:
    """Return a path without the octal codes that the table has for spaces and the like."""
    return ESCAPED.sub(lambda found: chr(int(found.group(1), 8)), word)


def mount_points(text: str) -> Iterator[tuple[str, str]]:
    """Yield (``major:minor``, mount point) of each row; lines that are no rows are skipped."""
    for line in text.splitlines():
        words = line.split()
        if len(words) > 4:
            yield words[2], plain(words[4])
