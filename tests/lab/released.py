"""The first release, from this clone's history."""

from pathlib import Path

import pytest

from osvc_ha.host import Host

FIRST_RELEASE = "a3a02ac"


def unpack(part: str, folder: Path) -> None:
    """One of its top folders. The test is skipped where there is no history."""
    line = 'git -C "$0" archive "$1" "$2" | tar -xC "$3"'
    if Host().run(["sh", "-c", line, str(Path(__file__).parents[2]), FIRST_RELEASE, part, str(folder)], 60).code:
        pytest.skip("this is no clone with its history")
