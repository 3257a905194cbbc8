"""A pytest plugin: ``--resume FOLDER`` leaves out the files that have passed, so a long run goes on after an interruption.

A result holds until its test file changes, or something that the tests share.
A file counts once for each agent, because all tests run with one agent before any runs with the other. A file runs whole or not at
all, because its tests may build on each other.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import subprocess
from collections import Counter
from pathlib import Path

import pytest

from tests.support.runner.levels import AGENTS
from tests.support.runner.slowest import EARLIER_SECONDS

PASTED = re.compile(rb"^```(?s:.*?)^```|^(?:#|<!--|    ).*", re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--resume", type=Path, metavar="FOLDER", help="leave out the files that have passed with the same code")


def pytest_configure(config: pytest.Config) -> None:
    if folder := config.getoption("resume"):
        config.pluginmanager.register(Resume(folder / f"{digest_shared_files(config.rootpath)}.json"))


def digest_shared_files(tree: Path) -> str:
    """A digest of what any test may depend on: the product, the labs, the commands in the manual, and the agents' locations."""
    argv = ["git", "-c", f"safe.directory={tree}", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    done = subprocess.run(argv, cwd=tree, capture_output=True, check=False)
    if done.returncode:
        raise pytest.UsageError(f"--resume needs a git checkout: {tree}: {done.stderr.decode(errors='replace').strip()}")
    names = sorted(set(os.fsdecode(done.stdout).split("\0")))
    parts = [(name, read_shared_part(tree / name)) for name in names if (tree / name).is_file() and not Path(name).match("test_*.py")]
    return digest_value((parts, [os.environ.get(name) for name in AGENTS]))


def read_shared_part(file: Path) -> object:
    """The tests paste the blocks of a page, and find them by its headings and comments. Its prose decides no result."""
    return PASTED.findall(file.read_bytes()) if file.suffix == ".md" else file.read_bytes()


def digest_value(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


class Resume:
    """Keeps "passed" or "skipped", and the seconds, by test and version of its file, for the test files that have passed."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._before: dict[str, dict] = json.loads(file.read_text()) if file.exists() else {}
        self._kept = dict(self._before)
        self._outcomes: dict[str, str] = {}
        self._seconds: Counter[str] = Counter()
        self._finished: set[str] = set()
        self._siblings: dict[str, list[str]] = {}
        self._keys: dict[str, str] = {}
        self._left_out: list[str] = []

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        files: dict[tuple[Path, object], list[str]] = {}
        for item in items:
            agent = item.callspec.params.get("agent") if hasattr(item, "callspec") else None
            self._siblings[item.nodeid] = files.setdefault((item.path, agent), [])
            self._siblings[item.nodeid].append(item.nodeid)
            self._keys[item.nodeid] = f"{item.nodeid} {digest_value(item.path.read_bytes())}"
        done = [item for item in items if all(self._keys[test] in self._before for test in self._siblings[item.nodeid])]
        self._left_out = [self._keys[item.nodeid] for item in done]
        config.stash[EARLIER_SECONDS] = sum(self._before[test]["seconds"] for test in self._left_out)
        config.hook.pytest_deselected(items=done)
        items[:] = [item for item in items if item not in done]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration
        if report.failed or self._outcomes.get(report.nodeid, "passed") == "passed":
            self._outcomes[report.nodeid] = report.outcome
        if report.when != "teardown":
            return
        self._finished.add(report.nodeid)
        tests = self._siblings[report.nodeid]
        outcomes = {self._outcomes.get(test) for test in tests}
        if self._finished.issuperset(tests) and "passed" in outcomes and "failed" not in outcomes:
            self._kept.update({self._keys[test]: {"outcome": self._outcomes[test], "seconds": self._seconds[test]} for test in tests})
            self._file.parent.mkdir(parents=True, exist_ok=True)
            new = self._file.with_suffix(".new")
            new.write_text(json.dumps(self._kept, indent=0))
            new.replace(self._file)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._left_out:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if outcomes := [self._before[test]["outcome"] for test in self._left_out]:
            counts = f"{outcomes.count('passed')} passed and {outcomes.count('skipped')} skipped"
            terminalreporter.write_line(f"{counts} in an earlier run with the same code; remove {self._file} to run them again")
