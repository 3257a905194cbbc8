"""Snapshots, scans and the setting aside, on one node, at moments that a running sender meets only by chance."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.client import databases
from osvc_ha.systems.folder.client.changes import Changes
from osvc_ha.systems.folder.client.merging import Merge
from osvc_ha.systems.folder.client.outgoing import Outgoing
from osvc_ha.systems.folder.client.rsync_output import find_failed, has_disk_failed
from tests.support.folders.folder_nodes import WHY_NOT

pytestmark = pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)


def write_files(root, *names):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)


@pytest.mark.parametrize("swapped", ["a", "a/b", "a/b/app.db"])
def test_sqlite_follows_no_link_that_comes_just_before_its_backup(tmp_path, swapped):
    """SQLite resolves links by itself, whatever the mount allows."""
    for top in ("data", "outside"):
        (tmp_path / top / "a/b").mkdir(parents=True)
        with closing(sqlite3.connect(tmp_path / top / "a/b/app.db")) as database:
            database.execute(f"CREATE TABLE {top} (i)")

    class Busy(Outgoing):
        def copy_file(self, name):
            super().copy_file(name)
            os.utime(self.data / name)

    class Swapping(Host):
        def run(self, *arguments):
            (tmp_path / "data" / swapped).rename(tmp_path / "data/away")
            (tmp_path / "data" / swapped).symlink_to(tmp_path / "outside" / swapped)
            return super().run(*arguments)

    with Busy(tmp_path / "data", tmp_path / "outgoing", Swapping()) as outgoing:
        for error in (ApplyError, FileNotFoundError):
            with pytest.raises(error):
                databases.take_snapshot("a/b/app.db", {"a/b/app.db"}, outgoing)
        assert not list(outgoing.root.rglob("app.db"))


def test_a_change_that_keeps_size_and_date_is_found_after_inotify_has_overflowed(tmp_path):
    """rsync's comparison would miss it."""
    write_files(tmp_path, "0", "1", "changed", "kept")
    with closing(Changes(tmp_path)) as changes:
        changes.take()
        for number in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) + 1):
            os.utime(tmp_path / str(number % 2))
        before = (tmp_path / "changed").stat()
        (tmp_path / "changed").write_text("CHANGED")
        os.utime(tmp_path / "changed", ns=(before.st_atime_ns, before.st_mtime_ns))
        assert changes.take() == ({"0", "1", "changed"}, True)


def test_a_directory_is_set_aside_after_one_of_its_files_and_nothing_behind_a_link_is(tmp_path):
    """A file takes the directory's place, and a directory that of the link."""
    write_files(tmp_path, "data/a/one", "data/a/two", "outside/file", "staged/a", "staged/link/file")
    (tmp_path / "data/link").symlink_to(tmp_path / "outside")
    merge = Merge(tmp_path / "data", tmp_path, tmp_path / "aside/now")
    merge.discard_entries(["a/one", "link/file", "../outside/file"])
    merge.take_entries(tmp_path / "staged")
    assert sorted(file.read_text() for file in tmp_path.glob("aside/now/a*/*")) == ["data/a/one", "data/a/two"]
    assert [(tmp_path / name).read_text() for name in ("outside/file", "data/link/file")] == ["outside/file", "staged/link/file"]


def test_an_error_of_one_file_is_told_from_a_full_disk():
    """Both may have the same number."""
    errors = """rsync: [receiver] rsync_xal_set: lsetxattr("/t/a/.big.Ab12Cd","user.x") failed: No space left on device (28)
rsync: [sender] read errors mapping "/s/bad\\#012line": Input/output error (5)"""
    assert find_failed(errors, ["a/big", "a/good", "bad\nline"]).keys() == {"a/big", "bad\nline"} and not has_disk_failed(errors)
    assert has_disk_failed('rsync: [receiver] mkstemp "/t/.xattr.Ab12Cd" failed: No space left on device (28)')
