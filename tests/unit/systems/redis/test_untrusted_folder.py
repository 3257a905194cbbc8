"""A container can write redis.conf and everything beside it, and root prepares that folder for each start."""

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis import SYSTEM
from osvc_ha.systems.redis.client.dumps import ignored_dump
from osvc_ha.systems.redis.client.folders import obstacle, torn_file


@pytest.fixture
def config(tmp_path):
    for name in ("server/dump.rdb", "private/dump.rdb", "private/a.incr.aof"):
        Host().replace(tmp_path / name, f"{name}\0")
    (tmp_path / "server/link").symlink_to(tmp_path / "private")
    (tmp_path / "server/link.rdb").symlink_to(tmp_path / "private/dump.rdb")
    return SYSTEM.parse({"path": "prod/svc/redis", "directory": str(tmp_path), "launch": "false"})


@pytest.mark.parametrize("line", ["dbfilename link.rdb", "dir {}/private", "dir {}/server/link", "appendfilename ../private/new"])
def test_a_dump_is_copied_only_within_the_folder(config, tmp_path, line):
    """No other file is read or written."""
    (tmp_path / "server/redis.conf").write_text(f"appendonly yes\n{line.format(tmp_path)}\n")
    before = sorted(tmp_path.rglob("*"))
    with pytest.raises(ApplyError, match="the dump is untouched"):
        SYSTEM.apply(config, Step("load-dump", "n1", "", (("dump", ignored_dump(tmp_path / "server", Host())),)), Host())
    assert sorted(tmp_path.rglob("*")) == before


def test_no_file_behind_a_link_is_cut_or_taken_for_the_configuration(config, tmp_path):
    """The link may also appear after the plan was made."""
    assert torn_file(tmp_path / "server") == ""
    with pytest.raises(ApplyError):
        SYSTEM.apply(config, Step("trim-aof", "n1", "", (("file", f"{tmp_path}/server/link/a.incr.aof"),)), Host())
    (tmp_path / "server/redis.conf").symlink_to(tmp_path / "private/dump.rdb")
    assert "redis.conf is a symbolic link" in obstacle(config, Host())
