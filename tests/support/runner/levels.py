"""A pytest plugin: a test's level follows from its folder, and the last lines of a run name the levels that could not run."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Generator
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.lab.uml.lab import missing, why_no_boot
from osvc_ha.planner.registry import SYSTEMS

TESTS = Path(__file__).parents[2]
# Folder -> level. The slowest level comes first, so that the many quick files fill the gaps at the end of a run.
FOLDERS = {"agents": "agent", "drbd": "drbd", "live": "live", "": "unit"}
# `make test` leaves the tests with this mark to `make test ALL=1`. A folder of this name gives it to all of its tests.
LONG = "long"
SMOKE = TESTS / "live" / "smoke"
OWN_NODES = ("drbd/long/test_demo.py", "drbd/test_kernel.py")
SERVERS = ("redis-server", "redis-sentinel", "haproxy", "podman", "knotd", "named", "nsupdate")
AGENTS = ("OSVC2_AGENT", "OSVC3_OM")
# A unit test may ask a server program for its version, or have it check a file.
SERVER_PROGRAMS = {*SERVERS, "mongod", "postgres", "etcd", "patroni", "pgbouncer", "traefik"}
NOT_SERVING = {"-v", "-vv", "-V", "--version", "version", "-c"}
INSTALL = "`make test` as root installs them"

_unit_test: list[str] = []


@cache
def level_of(path: Path) -> str:
    """The level of a test file."""
    return next((level for folder, level in FOLDERS.items() if TESTS / folder in path.parents), "unit")


@cache
def why_not(level: str) -> str:
    """The reason a level cannot run on this machine; empty when it can."""
    if level == "live" and (absent := [name for name in SERVERS if shutil.which(name) is None]):
        return f"not installed: {', '.join(absent)}; {INSTALL}"
    if level == "agent" and not any(os.environ.get(name) for name in AGENTS):
        return f"{' and '.join(AGENTS)} not set"
    if level == "drbd" and missing():
        return f"not installed: {' '.join(missing())}; {INSTALL}"
    if level == "drbd" and (words := why_no_boot()):
        return f"no User-Mode-Linux kernel boots on this machine: {words}"
    return ""


def is_about(item: pytest.Item, system: str) -> bool:
    """Does the system's name stand in the test's folder, file, name, parameters or fixtures?"""
    return system in item.nodeid.lower() or system in getattr(item, "fixturenames", ())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--check", action="store_true", help="only the unit tests and tests/live/smoke")
    parser.addoption("--skip-long", action="store_true", help=f"skip the tests that are marked {LONG}")
    parser.addoption("--system", choices=SYSTEMS, help="with --check: also this system's tests on real servers")


def pytest_configure(config: pytest.Config) -> None:
    for folder, level in FOLDERS.items():
        config.addinivalue_line("markers", f"{level}: given to the tests in tests/{folder}")
    config.addinivalue_line("markers", f"{LONG}: runs only without --skip-long")
    sys.addaudithook(_refuse_servers)


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(level_of(item.path))
    if item.path.parent.name == LONG:
        item.add_marker(LONG)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    system = config.getoption("system")

    def checked(item: pytest.Item) -> bool:
        level = level_of(item.path)
        return level == "unit" or SMOKE in item.path.parents or (level != "agent" and bool(system) and is_about(item, system))

    if config.getoption("check"):
        config.hook.pytest_deselected(items=[item for item in items if not checked(item)])
        items[:] = filter(checked, items)
    items.sort(key=lambda item: list(FOLDERS.values()).index(level_of(item.path)))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """A worker gets a file at a time, because a file's tests may share servers."""
    from xdist.scheduler import LoadScopeScheduling

    class ByFile(LoadScopeScheduling):
        def _split_scope(self, nodeid: str) -> str:
            file = nodeid.partition("::")[0]
            # The DRBD tests share three nodes. The conformance tests share nothing.
            if level_of(config.rootpath / file) == "drbd" and not file.endswith(OWN_NODES):
                return "drbd"
            return nodeid if "/live/conformance/" in file else file

    config.option.loadscopereorder = False
    return ByFile(config, log)


def pytest_runtest_setup(item: pytest.Item) -> None:
    level = level_of(item.path)
    if item.get_closest_marker(LONG) and item.config.getoption("skip_long"):
        pytest.skip("long tests: `make test ALL=1` runs them too")
    if why_not(level):
        pytest.skip(f"{level} level: {why_not(level)}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    _unit_test[:] = [item.nodeid] if level_of(item.path) == "unit" else []
    try:
        return (yield)
    finally:
        _unit_test.clear()


def _refuse_servers(event: str, arguments: tuple[Any, ...]) -> None:
    """A test in the wrong folder would make `make check` slow, and fail on a machine without that server."""
    if event != "subprocess.Popen" or not _unit_test:
        return
    program, *words = map(os.fsdecode, arguments[1])
    name = os.path.basename(program)
    if name in SERVER_PROGRAMS and not NOT_SERVING & set(words) and _is_installed(program):
        pytest.fail(f"{_unit_test[0]} starts {name}, so it belongs in tests/live")


def _is_installed(program: str) -> bool:
    """Not a test's own script that has a server's name."""
    found = shutil.which(program)
    return found is not None and (found.startswith(sys.prefix) or not found.startswith(tempfile.gettempdir()))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None]:
    """One line for each reason why tests were skipped, right above pytest's closing line."""
    yield
    reasons = [str(report.longrepr[2]).removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ())]
    for reason in sorted(set(reasons)):
        terminalreporter.write_line(f"{reasons.count(reason)} skipped: {reason}")
