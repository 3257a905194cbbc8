"""A pytest plugin: a failed test comes with the end of every log of its nodes, which are removed a moment later.

Servers live in a ``Run``, on ``Machines`` or in the test's ``tmp_path``. The plugin watches both classes, so no test has to ask.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.lab.processes import Run
from tests.support.nodes.booting import BootingMachines
from tests.support.nodes.namespaces import Machines

LAST_LINES, LAST_BYTES, LINE_WIDTH = 60, 1_000_000, 500
# Most lines of mongod are about connections and checkpoints.
NOISE = re.compile(r'"c":"(NETWORK|ACCESS|STORAGE|WT|CONNPOOL)')

_open: list[Any] = []
_saved: list[tuple[str, str]] = []


def logs_in(directory: Path) -> Iterator[tuple[str, str]]:
    """The name and the end of each log below a directory."""
    mounts = {line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()}
    for folder, folders, names in os.walk(directory):
        # A volume under test may hang.
        folders[:] = sorted(name for name in folders if os.path.join(folder, name) not in mounts)
        for file in sorted(Path(folder, name) for name in names if name.endswith(".log")):
            with contextlib.suppress(OSError):
                if text := _end_of(file):
                    yield f"log {file.relative_to(directory)}", text


def logs_on_disks(machines: BootingMachines) -> Iterator[tuple[str, str]]:
    """The disk of a node that boots can be read only through its processes."""
    for node in filter(machines.running, machines.names):
        for folder in ("/run/osvc_ha", "/var/lib/osvc_ha", "/var/log/opensvc"):
            for title, text in logs_in(Path(f"/proc/{machines.process(node)}/root{folder}")):
                yield f"{title} in {node}:{folder}", text


def _end_of(file: Path) -> str:
    if not file.is_file():
        return ""
    with open(file, "rb") as log:
        log.seek(max(0, file.stat().st_size - LAST_BYTES))
        text = log.read().decode(errors="replace")
    # Databases name their binary journals .log too.
    lines = [] if "\0" in text else [line[:LINE_WIDTH] for line in text.splitlines() if not NOISE.search(line)]
    return "\n".join(lines[-LAST_LINES:])


def _watch(kind: type, opens: str, closes: str) -> None:
    opening, closing = getattr(kind, opens), getattr(kind, closes)

    def opened(self: Any, *arguments: Any, **keywords: Any) -> Any:
        result = opening(self, *arguments, **keywords)
        _open.append(self)
        return result

    def closed(self: Any, *arguments: Any) -> Any:
        if self in _open:
            _open.remove(self)
            # Whether the test fails is not known yet.
            _saved.extend(logs_in(self.directory))
        return closing(self, *arguments)

    setattr(kind, opens, opened)
    setattr(kind, closes, closed)


def pytest_configure() -> None:
    _watch(Run, "__enter__", "__exit__")
    _watch(Machines, "__init__", "close")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        directories = [nodes.directory for nodes in _open]
        if own := (getattr(item, "funcargs", None) or {}).get("tmp_path"):
            directories.append(own)
        report.sections += [*_saved, *(log for directory in directories for log in logs_in(directory))]
        report.sections += [log for nodes in _open if isinstance(nodes, BootingMachines) for log in logs_on_disks(nodes)]
    _saved.clear()
    return report
