"""hooks/sentinel-reconfig without a Sentinel."""

import subprocess

import pytest

from tests.support.calls.hooked_node import HOOKS


@pytest.mark.parametrize("words", [[], ["grp", "leader", "start", "10.0.0.1", "6379", "10.0.0.2", "6379"], ["--bogus"], ["--seconds", "x"]])
def test_it_never_fails(words: list[str]) -> None:
    """Sentinel would call it again, and again."""
    assert subprocess.run([HOOKS / "sentinel-reconfig", *words], timeout=10, env={}).returncode == 0
