"""docs/tour.md, typed: who follows it sees what the page shows."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

TREE = Path(__file__).parents[3]
TEXT = (TREE / "docs/tour.md").read_text(encoding="utf-8")
# Each command, its continuation lines included, and what the page shows below it.
STEPS = re.findall(r"^ {4}\$ osvc-ha ((?:[^\n]*\\\n)*[^\n]*)\n((?:(?: {4}(?!\$ )[^\n]*)?\n)*)", TEXT, re.M)
# `apply` starts and stops a real HAProxy: tests/live does that.
SHOWN = [(command.replace("\\\n", " "), output) for command, output in STEPS if not command.startswith("apply")]


def lines(text: str) -> list[str]:
    """Without indentation and empty lines."""
    return [line.strip() for line in text.splitlines() if line.strip()]


def test_the_tour_has_steps() -> None:
    """The page is read as a reader does."""
    assert len(SHOWN) >= 3


@pytest.mark.parametrize(("command", "output"), SHOWN, ids=lambda text: text.split()[0] if text.split() else "-")
def test_each_step_prints_what_the_page_shows(command: str, output: str) -> None:
    """In a clone, with no agent and no settings."""
    done = subprocess.run(
        [sys.executable, "-c", "from osvc_ha.cli import main; main()", *shlex.split(command)],
        cwd=TREE,
        capture_output=True,
        text=True,
        timeout=60,
        env={**os.environ, "COLUMNS": "160"},
        check=False,
    )
    assert lines(done.stdout + done.stderr) == lines(output)
