"""What a release's own code has stored opens in today's, and the previous release opens what today's stores beside it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

import osvc_ha
from tests.support.inputs import stored_records
from tests.support.inputs.released import PREVIOUS_RELEASE, RELEASES, unpack

TODAY = Path(osvc_ha.__file__).parents[1]
# The kinds of record that each release has added. tests/live/install has the firewall's.
ADDED = dict(zip(RELEASES, ("labels", "keywords tuning", "last_backup folder login", "job alerts project version")))
# What the nodes share, in sec objects or on a volume that moves. A folder's sender also outlives an install.
SHARED = ["last_backup", "folder", "login", "alerts", "project", "version"]


def run_in(tree: Path, verb: str, folder: Path, kinds: list[str]) -> None:
    """Have the code of this tree write the records, or assert their values."""
    folder.mkdir(exist_ok=True)
    argv = [sys.executable, stored_records.__file__, verb, str(folder), *kinds]
    done = subprocess.run(argv, env={**os.environ, "PYTHONPATH": str(tree)}, cwd=folder, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stderr


def list_kinds(release: str) -> list[str]:
    """Return all kinds that a release has."""
    return [kind for other in RELEASES[: RELEASES.index(release) + 1] for kind in ADDED[other].split()]


@pytest.mark.parametrize("release", RELEASES)
def test_todays_code_reads_the_records_of_a_release(release: str, tmp_path: Path) -> None:
    """Without a migration, as between `pip install` and `osvc-ha install`."""
    unpack("osvc_ha", tmp_path, release)
    run_in(tmp_path, "write", tmp_path / "stored", list_kinds(release))
    run_in(TODAY, "read", tmp_path / "stored", list_kinds(release))


def test_the_previous_release_reads_todays_records(tmp_path: Path) -> None:
    """It skips the format number."""
    unpack("osvc_ha", tmp_path, PREVIOUS_RELEASE)
    run_in(TODAY, "write", tmp_path / "stored", SHARED)
    run_in(tmp_path, "read", tmp_path / "stored", SHARED)
