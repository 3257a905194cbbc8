"""What an import says during a long copy. The sizes are those of real files."""

import os
import threading
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations import filling
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

SHOP = "prod/svc/shop"


def write(file, megabytes):
    """Random bytes, which no file system compresses."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("wb") as opened:
        opened.write(os.urandom(megabytes << 20))
        opened.flush()
        os.fsync(opened)


def fill(tmp_path, say):
    """Two originals with 5 MB in all. Each node's files are below a directory with its name."""
    write(tmp_path / "uploads/file", 3)
    write(tmp_path / "app.db", 2)

    def reach(node, seconds):
        return SimpleNamespace(
            ask=lambda function, paths, left_out: function(Host(), [f"{tmp_path / node}{path}" for path in paths], left_out)
        )

    sources = {"uploads": str(tmp_path / "uploads"), "app.db": str(tmp_path / "app.db"), "new": ""}
    return filling.Filling(SHOP, {}, sources, SimpleNamespace(host=Host(), reach=reach, say=say))


def test_a_long_copy_tells_how_much_each_node_has(tmp_path, monkeypatch):
    """n2 has no folder at first, and then files beside it that are not in place yet. n1 has more than the originals."""
    monkeypatch.setattr(filling, "PROGRESS_SECONDS", 0.01)
    data, said, told_twice = filling.data_of(SHOP).lstrip("/"), [], threading.Event()
    write(tmp_path / "n1" / data / "file", 1)

    def say(line):
        said.append(line)
        if len(said) == 1:
            write(tmp_path / "n1" / data / "file", 7)
            write((tmp_path / "n2" / data).with_name("arriving"), 2)
        else:
            told_twice.set()

    fill(tmp_path, say)._show_progress(lambda: told_twice.wait(30), ("n1", "n2"))
    assert said[:2] == [f"{SHOP}: n1 has 1, n2 has 0 of 5 MB", f"{SHOP}: n1 has 5, n2 has 2 of 5 MB"]


def test_a_copy_that_fails_at_once_raises_and_tells_no_progress(tmp_path):
    """The copy runs in another thread."""
    said = []

    def copy():
        raise ApplyError("the disk is full")

    with pytest.raises(ApplyError, match="the disk is full"):
        fill(tmp_path, said.append)._show_progress(copy, ("n1",))
    assert said == []
