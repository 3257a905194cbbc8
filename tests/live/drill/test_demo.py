"""The demo is the product's promise: it ends with a table, and leaves nothing behind. tests/live/smoke plays its failovers."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from osvc_ha.lab.process import residents
from osvc_ha.lab.processes import wait_until

pytestmark = pytest.mark.timeout(300)
TREE = Path(__file__).resolve().parents[3]
DEMO = [sys.executable, "-m", "osvc_ha.cli", "demo"]
LIKE_CONDA = """
import os, signal
for module, name in ((os, "memfd_create"), (os, "pidfd_open"), (signal, "pidfd_send_signal")):
    vars(module).pop(name, None)
"""


@pytest.fixture
def place() -> Iterator[Path]:
    """A temporary directory of the test's own, with a name that is short enough for unix sockets."""
    with tempfile.TemporaryDirectory(prefix="d-", dir="/tmp") as name:
        yield Path(name)


def in_place(place: Path) -> dict[str, str]:
    """An environment in which temporary files go there."""
    return {**os.environ, "TMPDIR": str(place)}


def test_ctrl_c_leaves_nothing_behind(place: Path) -> None:
    """Not a process and not a file, when it comes while three nodes serve clients."""
    demo = subprocess.Popen(DEMO, stderr=subprocess.PIPE, text=True, env=in_place(place))
    try:
        assert demo.stderr is not None
        seen = next(line for line in demo.stderr if "[1/" in line)
        assert "calm" in seen
        wait_until("load on the cluster", lambda: any("osvc_ha.lab.client" in words(pid) for pid in residents(place)), 60)
        demo.send_signal(signal.SIGINT)
        assert demo.wait(60) == 130
    finally:
        demo.kill()
    assert list(place.iterdir()) == [] and residents(place) == []


def words(pid: int) -> str:
    """The command line of a process, empty when it is gone."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
    except OSError:
        return ""


def test_a_python_without_pidfd_and_mongod_ends_with_a_table(place: Path, tmp_path: Path) -> None:
    """Neither conda-forge's Python nor a machine without MongoDB is a reason to fail. The skipped scenes are named."""
    (tmp_path / "sitecustomize.py").write_text(LIKE_CONDA)
    for program in ("redis-server", "redis-sentinel", "haproxy"):
        (tmp_path / program).symlink_to(str(shutil.which(program)))
    # The demo looks for mongod beside its Python, too.
    (tmp_path / "python").symlink_to(os.path.realpath(sys.executable))
    env = {**in_place(place), "PATH": str(tmp_path), "PYTHONPATH": os.pathsep.join([str(tmp_path), str(TREE), *sys.path])}
    demo = [str(tmp_path / "python"), *DEMO[1:], "--scene", "1", "--scene", "9"]
    done = subprocess.run(demo, capture_output=True, text=True, env=env, timeout=280)
    assert done.returncode == 0 and "[1/19]" in done.stderr, done.stderr
    said = [line for line in done.stderr.splitlines() if "MongoDB" in line]
    assert len(said) == 1 and "skipping the MongoDB scenes: mongod is neither on PATH nor in /" in said[0]
    assert re.search(r"^ 1  calm: nothing happens .* 0  pass$", done.stdout, re.MULTILINE), done.stdout
    assert "The MongoDB scenes were skipped" in done.stdout and "Passed: 1 of 1 scenes" in done.stdout
    assert list(place.iterdir()) == [] and residents(place) == []
