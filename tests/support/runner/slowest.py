"""A pytest plugin that says where a run has spent its time, and compares the run with its budget.

The servers of a test are no children of pytest, so the CPU time is that of the whole machine. Each worker counts an equal share.
"""

from __future__ import annotations

import os
import time
from collections import Counter, defaultdict
from collections.abc import Generator
from pathlib import Path

import psutil
import pytest

COLUMNS = ("total", "set-up", "waiting", "CPU")
BEGAN, STOLEN_BEFORE = time.monotonic(), psutil.cpu_times().steal
LAST_READING = pytest.StashKey[Counter]()
# Of the tests that --resume has left out.
EARLIER_SECONDS = pytest.StashKey[float]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slowest-files", type=int, default=0, metavar="N", help="show the N slowest files, with their fixtures")
    parser.addoption("--times", type=Path, metavar="FILE", help="write the seconds of every file there")
    parser.addoption("--budget", type=float, metavar="MINUTES", help="show the run's minutes beside these")


def read_processors() -> Counter[str]:
    """Seconds since the boot. waiting: for how long the average core was idle."""
    times, workers = psutil.cpu_times(), int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1))
    busy = times.user + times.nice + times.system + times.irq + times.softirq
    return Counter(waiting=(times.idle + times.iowait) / os.cpu_count(), CPU=busy / workers)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    item.stash[LAST_READING] = read_processors()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    # After the teardown no test has patched psutil, or hidden /proc.
    if report.when == "teardown":
        report.processors = dict(read_processors() - item.stash[LAST_READING])
    return report


def tabulate_files(reports: list[pytest.TestReport]) -> list[str]:
    """A heading, and a line for each file, the slowest first. Set-up includes the teardown."""
    files: dict[str, Counter[str]] = defaultdict(Counter)
    for report in reports:
        seconds = {"total": report.duration, "set-up": 0 if report.when == "call" else report.duration}
        files[report.nodeid.partition("::")[0]].update({**seconds, **getattr(report, "processors", {})})
    ordered = sorted(files, key=lambda file: -files[file]["total"])
    rows = ("".join(f"{files[file][column]:8.1f}" for column in COLUMNS) + f"  {file}" for file in ordered)
    return ["".join(f"{column:>8}" for column in COLUMNS) + "  seconds", *rows]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    reports = [report for kind in terminalreporter.stats.values() for report in kind if isinstance(report, pytest.TestReport)]
    heading, *rows = tabulate_files(reports)
    if slowest := rows[: config.getoption("slowest_files")]:
        terminalreporter.write_sep("=", f"slowest {len(slowest)} files")
        terminalreporter.write_line("\n".join((heading, *slowest)))
    if file := config.getoption("times"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("\n".join((heading, *rows, "")))
    if budget := config.getoption("budget"):
        seconds = time.monotonic() - BEGAN
        minutes = (seconds + config.stash.get(EARLIER_SECONDS, 0.0)) / 60
        verdict = "over" if minutes > budget else "within"
        # The host of a virtual machine may give its cores to others, and the load does not show that.
        stolen = (psutil.cpu_times().steal - STOLEN_BEFORE) / os.cpu_count() / seconds
        terminalreporter.write_line(f"{minutes:.1f} minutes, {verdict} the budget of {budget:g} for two cores; steal time: {stolen:.0%}")
