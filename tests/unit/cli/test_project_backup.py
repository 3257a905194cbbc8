"""A project's backup that meets another one on its node."""

from contextlib import ExitStack

import pytest

from osvc_ha.cli import project_backup
from osvc_ha.cli.project_backup import await_other_run, take_lock
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan


@pytest.fixture
def other_run(tmp_path, monkeypatch):
    """It has the lock of the project shop until it is closed."""
    monkeypatch.setattr(project_backup, "LOCKS", tmp_path)
    with ExitStack() as held:
        held.enter_context(take_lock("shop", Host()))
        yield held


def test_a_backup_says_that_it_waits_and_then_goes_on(other_run):
    """At night, `--schedule nightly` starts one just before the user's own. Another project does not wait."""
    said = []

    def end_other_run(line):
        said.append(line)
        other_run.close()

    await_other_run("wiki", 60, said.append, Host())
    await_other_run("shop", 60, end_other_run, Host())
    assert said == ["waiting for another backup, verification or restore of shop"]


def test_the_wait_ends_with_the_time_limit(other_run):
    """The error says what runs."""
    with pytest.raises(UnsafePlan, match="another backup, verification or restore of shop runs on this node"):
        await_other_run("shop", 0.1, print, Host())
