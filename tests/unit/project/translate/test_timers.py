"""An import also shortens the agents' timers."""

import os

import pytest

from osvc_ha.cli import timers
from tests.support.calls.command_line import bare_node  # noqa: F401


@pytest.mark.parametrize("step", [timers.foresee_timers, timers.shorten_timers])
def test_timers_that_cannot_be_read_are_a_warning(step, tmp_path, monkeypatch, host):
    """An error would hide the result of a trial, and make a finished move look like a failed one."""
    (tmp_path / "om").symlink_to("/bin/true")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (warning,) = step(host)
    assert warning.startswith("! ") and "timers" in warning and f"{tmp_path}/om: belongs neither to agent 3" in warning
