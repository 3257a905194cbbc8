"""The agents keep the copy of an object with the latest date."""

import os
import time

import pytest

from osvc_ha.agents import config_files
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError


@pytest.mark.parametrize(
    ("path", "file"), [("prod/sec/db", "namespaces/prod/sec/db.conf"), ("root/sec/db", "sec/db.conf"), ("root/svc/db", "db.conf")]
)
@pytest.mark.parametrize("ahead", [3600, -3600])
def test_a_change_is_dated_after_the_copy_that_it_replaces(tmp_path, monkeypatch, path, file, ahead):
    """It is in the future only if that copy was."""
    monkeypatch.setattr(config_files, "ETC", tmp_path)
    file, before = tmp_path / file, int(time.time()) + ahead
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("old")
    os.utime(file, (before, before))
    with config_files.superseding(path):
        file.write_text("new")
    assert before < file.stat().st_mtime < max(before, time.time()) + 1


def test_a_change_that_an_agent_undoes_anyway_is_an_error(tmp_path, monkeypatch):
    """The date is set while the command runs, but a fetch may have begun by then."""
    monkeypatch.setattr(config_files, "ETC", tmp_path)
    file, ahead = tmp_path / "cluster.conf", int(time.time()) + 3600
    file.write_text("old")
    os.utime(file, (ahead, ahead))
    with pytest.raises(ApplyError, match=r"cluster\.conf: the agent has undone the change"), config_files.superseding(config_files.CLUSTER):
        file.write_text("new")
        assert Host().wait(lambda: file.stat().st_mtime > ahead, 10)
        file.write_text("old")
