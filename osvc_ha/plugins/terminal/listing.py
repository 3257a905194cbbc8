"""The list of listeners in `labels` and `status`."""

from __future__ import annotations

import shutil
import textwrap
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import click
lazy from rich.cells import cell_len

from osvc_ha.cluster.closed_listeners import map_admitted
from osvc_ha.cluster.listeners import Discovery, Problem
from osvc_ha.cluster.types import Cluster
from osvc_ha.machine.output import clean

# Tables and text for terminals of any width. Names are never cut: columns that do not fit get lines of their own.
#
# 5,000 rows take 0.1 s. A table of rich took 20 s, and cut names.

GAP = "   "
INDENT = "    "
# A text column narrower than this is harder to read than separate lines.
LEAST_PROSE = 34
# In a pipe each row is one line, for grep. Only the rule below the titles has this width.
PIPED_WIDTH = 160
UNLIMITED = 1 << 20
COMMAND = "> "


class Table:
    """Rows under titles. A cell may have several lines. A line that begins with ``> `` is a command, and is never broken."""

    def __init__(self, titles: Sequence[str]) -> None:
        self._titles = tuple(titles)
        self._rows: list[tuple[str, ...]] = []

    def add_row(self, *cells: str) -> None:
        """Add a row. Missing cells are empty."""
        # Before wrapping, which could break a secret into two lines.
        self._rows.append(tuple(map(clean, cells)) + ("",) * (len(self._titles) - len(cells)))

    def lines(self, width: int) -> Iterator[str]:
        """Yield the lines for a width in columns."""
        *fixed, last = (max(map(_measure_cell, column)) for column in zip(self._titles, *self._rows))
        left = width - 1 - sum(fixed) - len(GAP) * len(fixed)
        if last > left and not self._can_wrap(left):
            yield from self._stack_rows(width)
            return
        yield ""
        yield self._join_cells(self._titles, fixed)
        yield " " + "─" * min(sum(fixed) + len(GAP) * len(fixed) + min(last, left), max(PIPED_WIDTH, len(fixed)) - 1)
        for row in self._rows:
            first, *more = _wrap_text(row[-1], left)
            yield self._join_cells((*row[:-1], first), fixed)
            yield from (self._join_cells((*("" for _ in fixed), line), fixed) for line in more)
        yield ""

    def _can_wrap(self, left: int) -> bool:
        """Can the last column be wrapped between words?"""
        return left >= LEAST_PROSE and all(
            _measure_text(word) <= left
            for row in self._rows
            for line in row[-1].split("\n")
            if not line.startswith(COMMAND)
            for word in line.split()
        )

    def _join_cells(self, cells: Sequence[str], widths: Sequence[int]) -> str:
        padded = [cell + " " * (width - _measure_text(cell)) for cell, width in zip(cells, widths)]
        return (" " + GAP.join((*padded, cells[-1]))).rstrip()

    def _stack_rows(self, width: int) -> Iterator[str]:
        """Yield each row as its first cell, followed by the others with their titles, several per line if they fit."""
        yield ""
        yield f"{self._titles[0]}:"
        for row in self._rows:
            if row[0]:
                yield f" {row[0]}"
            line = ""
            for title, cell in zip(self._titles[1:], row[1:]):
                first, *more = cell.split("\n")
                if not cell:
                    continue
                part = f"{title}: {first}" if title else first
                if line and _measure_text(line) + len(GAP) + _measure_text(part) + len(INDENT) <= width:
                    line += GAP + part
                else:
                    yield from _indent_lines(line, width)
                    line = part
                for each in more:
                    yield from _indent_lines(line, width)
                    line = ""
                    yield from _indent_lines(each, width)
            yield from _indent_lines(line, width)
        yield ""


class Sheet:
    """The output of a page. width: None for the terminal's (or COLUMNS); unlimited in a pipe."""

    def __init__(self, width: int | None = None) -> None:
        self._width = width or shutil.get_terminal_size((UNLIMITED, 24)).columns
        self._lines: list[str] = []

    def print(self, what: Any, soft_wrap: bool = True) -> None:
        """Add a table or a text. A text is never wrapped, so that a command in it can be copied."""
        self._lines.extend(what.lines(self._width) if isinstance(what, Table) else [str(what)])

    def text(self) -> str:
        """Return the whole page."""
        lines = [line.rstrip() for line in self._lines]
        # Tables have an empty line before and after; adjacent tables share one.
        return "\n".join(line for line, before in zip(lines, ["", *lines]) if line or before).rstrip("\n")


def _indent_lines(text: str, width: int) -> Iterator[str]:
    if not text:
        return
    for line in _wrap_text(text, width - len(INDENT)):
        yield INDENT + line


def _wrap_text(text: str, width: int) -> list[str]:
    found: list[str] = []
    for line in text.split("\n"):
        if line.startswith(COMMAND) or _measure_text(line) <= width:
            found.append(line)
        else:
            found += textwrap.wrap(line, max(width, 1), break_long_words=False, break_on_hyphens=False) or [""]
    return found


def _measure_cell(cell: str) -> int:
    if "\n" not in cell:
        return _measure_text(cell)
    return max(_measure_text(line) for line in cell.split("\n") if not line.startswith(COMMAND))


def _measure_text(text: str) -> int:
    if text.isascii():
        return len(text)
    return cell_len(text)


def list_listener_rows(found: Discovery, cluster: Cluster) -> list[dict[str, Any]]:
    """Return one row per listener, as in `--format json`."""
    admitted = map_admitted(cluster)
    return [
        {
            "listener": listener.key,
            "source": listener.source,
            "port": listener.port,
            "target_port": listener.target_port,
            "check": f"{listener.check.name}:{listener.http_path}" if listener.http_path else listener.check.name,
            "nodes": {name: where.value for name, where in listener.nodes},
            **({"target_host": listener.target_host} if listener.target_host else {}),
            **({"only_for": ["nodes", *admitted[listener.port]]} if listener.port in admitted else {}),
        }
        for listener in found.listeners
    ]


def list_problem_rows(problems: Sequence[Problem]) -> list[dict[str, str]]:
    """Return one row per problem."""
    return [{"path": problem.path, "label": problem.label, "message": problem.message} for problem in problems]


def make_listener_table(rows: Sequence[dict[str, Any]]) -> Table:
    """Return the rows as a table. A node in parentheses gets no new clients."""
    titles = ("listener", "port", "to", "check", "nodes", "from")
    has_closed = any("only_for" in row for row in rows)
    table = make_table((*titles, "only for") if has_closed else titles)
    for row in rows:
        where = " ".join(name if state == "ready" else f"({name} {state})" for name, state in row["nodes"].items())
        cells = [row["listener"], str(row["port"]), str(row["target_port"]), row["check"], row.get("target_host", where), row["source"]]
        if "only_for" in row:
            cells.append(" ".join(row["only_for"]))
        table.add_row(*cells)
    return table


def make_table(titles: Sequence[str]) -> Table:
    """Return an empty table in the common style."""
    return Table(titles)


def print_page(fill: Callable[[Any], None]) -> None:
    """Call ``fill`` with a sheet, and print the sheet."""
    click.echo(render_page(fill))


def render_page(fill: Callable[[Any], None]) -> str:
    """Call ``fill`` with a sheet, and return its text."""
    sheet = Sheet()
    fill(sheet)
    return sheet.text()
