"""Splits the output of pg_dump into statements. A wrong split only causes an error: the server runs each part with the login's rights."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import List

from osvc_ha.planner.errors import ApplyError

# A name may contain $, so names are matched too. pg_dump doubles a quote within quotes, which reads as two quoted parts.
TOKEN = re.compile(rb"""(?P<quote>['"]|\$\w*\$)|[\w\x80-\xff][\w$\x80-\xff]*""")
# These may have semicolons in their bodies. They end at the comment before the next object.
COMPOUND = re.compile(rb"CREATE (OR REPLACE )?(FUNCTION|PROCEDURE|RULE) ")
# pg_dump's own protection of psql.
RESTRICT = re.compile(rb"\\(un)?restrict \w+\n")
END_OF_ROWS = b"\\.\n"
CUT_OFF = "the dump ends within a statement; check the container's pg_dump"


def read_statements(lines: Iterator[bytes]) -> Iterator[bytes]:
    """Yield each statement. After a COPY, the caller takes its rows from the same lines with ``read_rows``."""
    parts: List[bytes] = []
    quote = b""
    for line in lines:
        if b"\0" in line:
            raise ApplyError("the dump has a zero byte, and is no SQL; check the container's pg_dump")
        if not quote and (line.startswith(b"--") or RESTRICT.fullmatch(line)):
            ends = True
        elif not quote and line.startswith(b"\\"):
            command = line.split()[0][:20].decode(errors="replace")
            raise ApplyError(f"the dump has the command {command} of psql, and only SQL is run; check the container's pg_dump")
        elif parts or line.strip():
            parts.append(line)
            quote = _find_open_quote(line, quote)
            ends = not quote and line.endswith(b";\n") and not COMPOUND.match(parts[0])
        else:
            continue
        if ends and parts:
            yield b"".join(parts)
            parts = []
    if parts:
        raise ApplyError(CUT_OFF)


def read_rows(lines: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the rows of one COPY."""
    for line in lines:
        if line == END_OF_ROWS:
            return
        yield line
    raise ApplyError(CUT_OFF)


def _find_open_quote(line: bytes, quote: bytes) -> bytes:
    """Return the quote that is open after a line. quote: the one that was open before it."""
    place = 0
    while True:
        if quote:
            if (end := line.find(quote, place)) < 0:
                return quote
            place = end + len(quote)
        if not (token := TOKEN.search(line, place)):
            return b""
        quote = token["quote"]
        place = token.end()
