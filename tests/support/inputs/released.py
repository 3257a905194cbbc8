"""The releases, from this clone's history."""

from pathlib import Path

import pytest

from osvc_ha.host import Host

FIRST_RELEASE = "a3a02ac"
# The only one with which today's nodes share a cluster.
PREVIOUS_RELEASE = "54c18ec7"
RELEASES = (FIRST_RELEASE, "d596bbc", "4db54659", PREVIOUS_RELEASE)


def unpack(part: str, folder: Path, release: str = FIRST_RELEASE) -> None:
    """A top folder of a release. The test is skipped where there is no history."""
    line = 'git -C "$0" archive "$1" "$2" | tar -xC "$3"'
    if Host().run(["sh", "-c", line, str(Path(__file__).parents[3]), release, part, str(folder)], 60).code:
        pytest.skip("this is no clone with its history")
