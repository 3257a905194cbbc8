"""Prints the table of a drill's scenes, and writes build/bench.json.

The table of the scenes is the same on a terminal and in a pipe: 80 columns of plain text. Programs get JSON.
"""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from math import isfinite
from pathlib import Path
from statistics import median
from typing import TextIO

lazy from rich.console import Console
lazy from rich.markup import escape
lazy from rich.table import Table

from osvc_ha.admin.drill.ledger import Summary
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError

WIDTH = 80
# Number, scene, and the cells of ``SceneResult``.
ROW = "{:>2}  {:<38}  {:>6}  {:>6}  {:>6}  {:>4}  {}"
NAME_WIDTH = 38
INDENT = " " * 4
LEGEND = (
    "outage: a writer's longest wait, in seconds. errors: failed writes of the worst writer. "
    "acked: acknowledged writes. lost: acknowledged writes that are gone."
)


@dataclass(frozen=True)
class SceneResult:
    """One row: the scene, what the clients saw, and whether it passed.

    why: the reason of a failure. events: what showed that it went the intended way. remarks: what was slower than usual.
    number: for ``--scene``.
    """

    name: str
    seen: Summary
    passed: bool
    why: str = ""
    events: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    number: int = 0

    @property
    def cells(self) -> tuple[str, ...]:
        """Outage, failed writes, acknowledged writes, lost writes and verdict, as text."""
        seen = self.seen
        verdict = "pass" if self.passed else "FAIL"
        return (f"{seen.outage:.2f}", str(seen.failed), str(seen.acked), "-" if seen.lost is None else str(seen.lost), verdict)


def print_scenes(rows: Sequence[SceneResult], out: TextIO, form: str = "text", skipped: Sequence[str] = ()) -> int:
    """Print the scenes and return the exit code: 0 when each passed, else 1.

    form: ``text`` or ``json``. skipped: a sentence for each group of scenes that could not run.
    """
    if form == "json":
        document = {"scenes": [asdict(row) for row in rows], "passed": _passed(rows), "skipped": list(skipped)}
        out.write(json.dumps(document, indent=2) + "\n")
    else:
        ending = (line for text in (*skipped, _conclusion(rows)) for line in _wrapped(text))
        out.writelines(f"{line}\n" for line in (*scene_table(rows), *ending))
    return 0 if _passed(rows) else 1


def scene_table(rows: Sequence[SceneResult]) -> Iterator[str]:
    """Yield the lines of the table and of its legend. Below a row stand the reason of its failure, and its remarks."""
    if not rows:
        return
    yield from ("", ROW.format("#", "scene", "outage", "errors", "acked", "lost", "result"), "-" * WIDTH)
    for row in rows:
        first, *rest = _wrapped(row.name, NAME_WIDTH)
        yield ROW.format(row.number or "", first, *row.cells)
        yield from (INDENT + line for line in rest)
        for label, text in (("FAIL", row.why), ("remark", "; ".join(row.remarks))):
            yield from _wrapped(f"{label}: {text}", indent=INDENT + "  ") if text else ()
    yield from ("-" * WIDTH, *_wrapped(LEGEND), "")


def _conclusion(rows: Sequence[SceneResult]) -> str:
    failed = sum(not row.passed for row in rows)
    if not rows:
        return "FAILED: no scene has run."
    if failed:
        return f"FAILED: {failed} of {len(rows)} scenes."
    slow = " A remark is no failure: a busy machine needs more time." if any(row.remarks for row in rows) else ""
    return f"Passed: {len(rows)} of {len(rows)} scenes were safe and went the intended way.{slow}"


def _wrapped(text: str, width: int = WIDTH, indent: str = "") -> Sequence[str]:
    # A path that is longer than a line stays whole, so that it can be copied.
    return textwrap.wrap(text, width, initial_indent=indent, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def _passed(rows: Sequence[SceneResult]) -> bool:
    # Without any scene nothing was tested, so that is a failure.
    return bool(rows) and all(row.passed for row in rows)


def _print_table(columns: Sequence[str], rows: Sequence[Sequence[str]], good: Sequence[bool], out: TextIO) -> None:
    table = Table()
    for column in columns:
        table.add_column(column)
    for row, fine in zip(rows, good):
        table.add_row(*map(escape, row), style="" if fine else "bold red")
    Console(file=out).print(table)


@dataclass(frozen=True)
class Case:
    """The runs of a measurement. Lower is better.

    limit: the most that the median may be; with a ``baseline`` (runs of the other way, measured in the
    same session), the most that median over median may be. worst_limit: the most that any run may be.
    """

    name: str
    unit: str
    runs: tuple[float, ...]
    limit: float | None = None
    worst_limit: float | None = None
    baseline: tuple[float, ...] = ()


@dataclass(frozen=True)
class Entry:
    """One figure of bench.json. ``limit`` bounds ``ratio`` when there is a ``baseline``, else ``value``."""

    value: float
    unit: str
    baseline: float | None = None
    ratio: float | None = None
    limit: float | None = None

    @property
    def exceeded(self) -> bool:
        """Is the limit exceeded?"""
        bounded = self.value if self.ratio is None else self.ratio
        return self.limit is not None and bounded > self.limit


def entries(cases: Iterable[Case]) -> dict[str, Entry]:
    """Return each case as ``<name>`` (the median) and, after more than one run, ``<name>, worst``.

    The worst has no baseline: a ratio of two worst runs is a ratio of noise.
    ConfigError for a case without runs, a name used twice, a figure that is no number, or a baseline
    whose median is not above 0.
    """
    found: dict[str, Entry] = {}
    for case in cases:
        if not case.runs or case.name in found:
            raise ConfigError(f"bench {case.name}: needs at least one run and a unique name")
        if not all(map(isfinite, case.runs + case.baseline)):
            # A comparison with nan is always false, so nan would pass every limit.
            raise ConfigError(f"bench {case.name}: measured {case.runs} against {case.baseline}; every figure has to be finite")
        found[case.name] = _middle(case)
        if len(case.runs) > 1 or case.worst_limit is not None:
            found[f"{case.name}, worst"] = Entry(max(case.runs), case.unit, limit=case.worst_limit)
    return found


def _middle(case: Case) -> Entry:
    value = median(case.runs)
    if not case.baseline:
        return Entry(value, case.unit, limit=case.limit)
    base = median(case.baseline)
    if not base > 0:
        raise ConfigError(f"bench {case.name}: the baseline {base:g} {case.unit} gives no ratio; limit the value instead")
    return Entry(value, case.unit, base, value / base, case.limit)


def write_bench(path: Path, cases: Sequence[Case], out: TextIO, host: Host) -> int:
    """Write the whole bench.json, print its table, and return the exit code: 1 when a limit is exceeded, else 0.

    A file of an earlier bench is replaced, never merged: an old figure must not pass for a new one.
    """
    found = entries(cases)
    host.replace(path, json.dumps({name: asdict(entry) for name, entry in found.items()}, indent=2) + "\n", mode=0o644)
    columns = ("case", "value", "unit", "baseline", "ratio", "limit", "verdict")
    rows = [(name, *_cells(entry)) for name, entry in found.items()]
    if out.isatty():
        _print_table(columns, rows, [not entry.exceeded for entry in found.values()], out)
    else:
        for row in rows:
            out.write("; ".join(f"{column}: {cell}" for column, cell in zip(columns, row)) + "\n")
    return int(any(entry.exceeded for entry in found.values()))


def _cells(entry: Entry) -> tuple[str, ...]:
    figures = [_figure(each) for each in (entry.value, entry.baseline, entry.ratio, entry.limit)]
    verdict = "-" if entry.limit is None else "EXCEEDED" if entry.exceeded else "within"
    return (figures[0], entry.unit, *figures[1:], verdict)


def _figure(value: float | None) -> str:
    return "-" if value is None else f"{value:.4g}"
