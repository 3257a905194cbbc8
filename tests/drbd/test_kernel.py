"""Whether a node's kernel boots on this machine, and what `make test` says where none does."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from osvc_ha.lab.uml.kernel import KERNEL, last_words, why_not
from osvc_ha.lab.uml.lab import missing, roomy, why_no_boot

needs_programs = pytest.mark.skipif(bool(missing()), reason=f"not installed: {' '.join(missing())}")
PANIC = "userspace - ptrace set fp regs failed, errno = 14"
# What a kernel prints that cannot run its first program.
DYING = f"""#!/bin/sh
printf '%s\\n' 'Run /bin/busybox as init process' 'Kernel panic - not syncing: {PANIC}' 'CPU: 0 PID: 1 Comm: busybox' 'Call Trace:' >&2
exit 1
"""


@pytest.fixture
def kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Have this shell script for the nodes' kernel, found before the real one."""

    def stand_in(script: str) -> None:
        (tmp_path / KERNEL).write_text(script)
        (tmp_path / KERNEL).chmod(0o755)
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    return stand_in


@pytest.fixture
def room() -> Iterator[Path]:
    """Where a kernel may have its memory."""
    with tempfile.TemporaryDirectory(prefix="osvc_ha-uml-", dir=roomy()) as directory:
        yield Path(directory)


def test_a_node_boots_here() -> None:
    """A kernel with a first program, whatever vector registers this CPU has."""
    assert why_no_boot() == ""


@needs_programs
def test_the_reason_is_the_kernels_own(kernel: Callable[[str], None], room: Path) -> None:
    """Not the trace below it."""
    kernel(DYING)
    assert why_not(room) == f"exit code 1: Run /bin/busybox as init process | Kernel panic - not syncing: {PANIC}"


@needs_programs
def test_a_kernel_that_is_killed_does_not_boot(kernel: Callable[[str], None], room: Path) -> None:
    """It has no last words: the signal is the reason."""
    kernel("#!/bin/sh\nkill -9 $$\n")
    assert why_not(room) == "ended by signal 9"


@needs_programs
def test_a_kernel_that_hangs_does_not_boot(kernel: Callable[[str], None], room: Path) -> None:
    """It is ended, and what it said last is told."""
    kernel("#!/bin/sh\necho 'Checking that ptrace can change system call numbers...' >&2\nexec sleep 600\n")
    assert why_not(room, 0.5) == "timed out after 0.5 s: Checking that ptrace can change system call numbers..."


@needs_programs
def test_a_run_skips_the_level_and_ends_with_the_reason(kernel: Callable[[str], None]) -> None:
    """As `make test` prints it."""
    kernel(DYING)
    tests = Path(__file__).parents[1]
    argv = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-m", "drbd", str(tests / "drbd/test_kernel.py")]
    done = subprocess.run(argv, cwd=tests.parent, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    *_, said, closing = done.stdout.strip().splitlines()
    assert " skipped: drbd level: no User-Mode-Linux kernel boots on this machine: " in said and PANIC in said
    assert " skipped in " in closing and "passed" not in closing


def test_last_words_of_a_kernel_without_a_panic() -> None:
    """The last lines, one after the other."""
    assert last_words("a\nb\nc\n") == "b | c"
