"""Writes docs/bench.md from the benches' own words and limits, and from the figures in current.json."""

from __future__ import annotations

import json
import os
import platform
import re
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

from osvc_ha.lab.report import Case, Entry

CURRENT = Path(__file__).with_name("current.json")
PAGE = Path(__file__).resolve().parents[2] / "docs" / "bench.md"
LONGEST_LIST = 20
HEAD = """# Promises and figures

`make bench` measures all of this; that takes several hours. Some parts need the agents ([how to have
them](testing.md#real-agents)). It prints a table and writes `build/bench.json`. It copies these figures to `tests/bench/current.json`,
which is committed. From that copy it writes this page and the README's figures, and so does `make generated`. It ends with 1 when a figure
is over its limit or a part fails. When a server or an agent is missing, the last lines name what was not measured. Those figures keep
their earlier values and dates.

`make bench HEADLINE=1` measures only the README's figures, with 3 to 5 runs each. Its DRBD figures need agent 2.1 (`OSVC2_AGENT`).
One part alone, with as many runs as you like, leaves both pages as they are:

    .venv/bin/python tests/bench/run.py --only planned_handover --runs 3

**Measured on** {usual}.
All nodes, their clients and the bench share this machine, and no network between them is slow or loses packets: read seconds as "this
mechanism with these timers".

**The tables.** No run is repeated or left out; one that does not end fails its part. A *limit* without another word holds for every run.
The *baseline* is the median of another way to the same end. The number in brackets is our time divided by the baseline, and a limit of
`1.1 x baseline` bounds that. A figure over its limit has a remark in bold. A part has several tables when its figures were measured at
different times. Their machines' cores differ in speed by up to three times, so compare CPU only within one table.

**From the fault to the next write.** An *outage* begins with the start of the last acknowledged write before the fault, and ends with the
next acknowledgement. In a planned move the old server goes on acknowledging writes for a moment. *From the command to the next write*
includes that moment, and ends with the write that ends the outage.

**The file.** `build/bench.json` is `{{name: {{value, unit, baseline, ratio, limit}}}}`: `name` is the median, `name, worst` the worst run,
and `limit` bounds the `ratio` where there is one.

**Redis' clients** write through HAProxy's port of one node, each its own rising numbers, 100 a second where nothing else is said.
Afterwards the numbers are looked for on the last master. An *acknowledged write lost* is missing there; a *failed operation* is an error, a
refusal or a time-out of 1 s; an *outage* or *stall* is the longest time without a success, of the worst client. Three real redis-servers,
Sentinels and HAProxies run on loopback addresses, each node with its follower. Sentinel's down-after is 1 s and its failover-timeout 5 s;
HAProxy checks every 100 ms.

**MongoDB's clients** are PyMongo with retryable writes and `w: majority`, with the defaults of osvc_ha's keywords. The server is
mongod 8.0.23.
"""


def recorded() -> dict[str, Any]:
    """Part -> its measurements, the newest first. A figure stands in only one of them."""
    return json.loads(CURRENT.read_text(encoding="utf-8"))


def write(benches: Mapping[str, ModuleType], current: Mapping[str, Any]) -> None:
    """Write the page from the recorded figures."""
    PAGE.write_text(render(benches, current), encoding="utf-8")


def render(benches: Mapping[str, ModuleType], current: Mapping[str, Any]) -> str:
    """The whole page. Each bench's docstring is its section: the first line is the heading."""
    usual = Counter(each["measured"] for part in current.values() for each in part).most_common(1)[0][0]
    parts = [HEAD.format(usual=usual)]
    for name, bench in benches.items():
        title, _, method = (bench.__doc__ or "").strip().partition("\n")
        parts.append(f"## {title.rstrip('.')}\n\n{method.strip()}\n")
        left = list(bench.FIGURES)
        for found in current.get(name, ()):
            how = f"`{name}`, runs: {found['runs']}" + ("" if found["measured"] == usual else f", measured on {found['measured']}")
            if cases := [case for case in left if case.name in found["figures"]]:
                parts.append(_table(how, cases, found["figures"]))
                left = [case for case in left if case not in cases]
        if len(left) == len(bench.FIGURES) > LONGEST_LIST:
            parts.append(f"This page has no figures of `{name}`. `tests/bench/run.py --list` prints its limits.\n")
        elif left:
            parts.append("Not measured:\n\n" + "".join(f"- {case.name}\n" for case in left))
    return "\n".join(parts)


def _table(how: str, cases: Sequence[Case], figures: Mapping[str, Any]) -> str:
    rows = [f"| {how} | median | worst | limit | baseline |", "|---|---|---|---|---|"]
    for case in cases:
        middle, worst = figures[case.name], figures.get(f"{case.name}, worst")
        base = "-" if middle["baseline"] is None else f"{_value(middle['baseline'], case.unit)} (x {middle['ratio']:.3g})"
        over = remark(case, figures)
        cells = (
            case.name,
            _value(middle["value"], case.unit),
            _value(worst["value"], case.unit) if worst else "-",
            _limit(case, base != "-") + (f"; **{over}**" if over else ""),
            base,
        )
        rows.append(f"| {' | '.join(cells)} |")
    return "\n".join(rows) + "\n"


def remark(case: Case, figures: Mapping[str, Any]) -> str:
    """The words for a recorded figure that is over the limit which the bench has now; empty for any other figure."""
    for name, limit, what in ((case.name, case.limit, "median"), (f"{case.name}, worst", case.worst_limit, "worst run")):
        if name in figures and Entry(**{**figures[name], "limit": limit}).exceeded:
            return f"the {what} is over its limit"
    return ""


def _value(value: float, unit: str) -> str:
    # Units that are words stand in the figure's name already.
    return f"{value:.3g} {unit}" if unit in ("s", "ms", "us", "MB", "%") else f"{value:g}"


def _limit(case: Case, compared: bool) -> str:
    if case.limit == case.worst_limit:
        return "-" if case.limit is None else _value(case.limit, case.unit)
    limits = []
    if case.limit is not None:
        limits.append(f"{case.limit:g} x baseline" if compared else f"median {_value(case.limit, case.unit)}")
    if case.worst_limit is not None:
        limits.append(f"worst {_value(case.worst_limit, case.unit)}")
    return ", ".join(limits)


def remember(measured: Mapping[str, Sequence[Case]], report: Path) -> None:
    """Copy the figures of these cases from the report (bench.json) to current.json. A figure that was not measured keeps its record."""
    current, reported = recorded(), json.loads(report.read_text(encoding="utf-8"))
    for name, cases in measured.items():
        if not cases:
            continue
        new = [figure for case in cases for figure in (case.name, f"{case.name}, worst")]
        runs = Counter(len(case.runs) for case in cases).most_common(1)[0][0]
        figures = {figure: reported[figure] for figure in new if figure in reported}
        part = [{"runs": str(runs), "measured": ", ".join(_surroundings()), "figures": figures}]
        for older in current.get(name, ()):
            if kept := {figure: entry for figure, entry in older["figures"].items() if figure not in new}:
                part.append({**older, "figures": kept})
        current[name] = part
    CURRENT.write_text(json.dumps(current, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


def _surroundings() -> Iterator[str]:
    yield time.strftime("%Y-%m-%d")
    yield f"{os.cpu_count()} cores"
    yield platform.freedesktop_os_release().get("PRETTY_NAME", "Linux")
    yield f"Python {platform.python_version()}"
    for name, program, option in (("Redis", "redis-server", "--version"), ("HAProxy", "haproxy", "-v")):
        if version := _version(program, option):
            yield f"{name} {version}"


def _version(program: str, option: str) -> str | None:
    if not shutil.which(program):
        return None
    found = re.search(r"\d+\.\d+\.\d+", subprocess.run([program, option], capture_output=True, text=True, check=False).stdout)
    return found and found[0]
