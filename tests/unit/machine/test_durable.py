"""A new name reaches the disk with its directory. tests/agents/boot cuts the power of real disks."""

import os

import pytest


@pytest.fixture
def synced(monkeypatch):
    """Each directory that is synced, with the names in it at that moment."""
    found, real = {}, os.fsync

    def fsync(handle):
        if os.path.isdir(path := os.readlink(f"/proc/self/fd/{handle}")):
            found[path] = sorted(os.listdir(path))
        real(handle)

    monkeypatch.setattr(os, "fsync", fsync)
    return found


def test_a_file_is_synced_with_the_directories_that_were_made_for_it(synced, host, tmp_path):
    """After the rename, not before."""
    host.replace(tmp_path / "a/b/file", "text")
    assert synced == {str(tmp_path): ["a"], f"{tmp_path}/a": ["b"], f"{tmp_path}/a/b": ["file"]}


def test_a_move_and_a_removal_are_synced(synced, host, tmp_path):
    """Else the old name may be back after a power cut."""
    (tmp_path / "a").mkdir()
    (tmp_path / "a/file").touch()
    host.move(tmp_path / "a/file", tmp_path / "moved")
    assert synced == {str(tmp_path): ["a", "moved"], f"{tmp_path}/a": []}
    host.remove(tmp_path / "moved")
    assert synced[str(tmp_path)] == ["a"]
