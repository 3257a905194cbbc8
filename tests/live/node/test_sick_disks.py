"""Full and read-only disks, on small file systems in the test's own namespace."""

import errno
import os
import subprocess
from contextlib import suppress
from itertools import count

import pytest

from osvc_ha.cluster.sickness import MB, Kind
from osvc_ha.host import Host
from osvc_ha.machine import logs
from osvc_ha.node.sickness import reserve
from osvc_ha.node.sickness.checkup import list_own_faults
from osvc_ha.node.sickness.disks import find_disk_faults
from osvc_ha.planner.errors import ApplyError
from tests.support.nodes import namespaces

pytestmark = pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())


@pytest.fixture
def disk(tmp_path):
    """An ext4 of 128 MB with about 500 inodes."""
    image = tmp_path / "image"
    point = tmp_path / "disk"
    point.mkdir()
    with namespaces.own_mounts():
        subprocess.run(["mkfs.ext4", "-q", "-N", "500", "-b", "4096", image, "128M"], check=True, capture_output=True)
        subprocess.run(["mount", "-o", "loop,errors=remount-ro", image, point], check=True)
        try:
            (point / "store").mkdir()
            yield point
        finally:
            subprocess.run(["umount", point], check=True)
            image.unlink()


def fill_blocks(disk):
    with (disk / "filler").open("ab") as sink, suppress(OSError):
        os.posix_fallocate(sink.fileno(), 0, 1000 * MB)


def fill_inodes(disk):
    with suppress(OSError):
        for number in count():
            (disk / f"filler{number}").touch()


def list_kinds(disk):
    return [fault.kind for fault in find_disk_faults([disk / "store", disk, disk / "missing"], strictly=False)]


@pytest.mark.parametrize("fill", [fill_blocks, fill_inodes])
def test_a_full_disk_is_named_once_and_the_reserve_lets_root_write_again(disk, fill):
    """Also after the filler has taken the first part. The reserve comes back only with enough room."""
    folder = disk / "reserve"
    reserve.fill_reserve(folder)
    reserve.spend_reserve(folder)
    assert (list_kinds(disk), len(os.listdir(folder))) == ([], reserve.FILES)
    for name in ("first", "second"):
        fill(disk)
        assert list_kinds(disk) == [Kind.EXHAUSTED]
        assert list_own_faults(Host(), [disk / "store"])[0].startswith(f"the disk {disk} is full")
        with pytest.raises(ApplyError, match="No space left"):
            Host().replace(disk / name, "x" * 50_000)
        reserve.spend_reserve(folder)
        Host().replace(disk / name, "x" * 50_000)
    reserve.fill_reserve(folder)
    assert len(os.listdir(folder)) == reserve.FILES - 2
    for file in disk.glob("filler*"):
        file.unlink()
    os.sync()
    reserve.fill_reserve(folder)
    assert (list_kinds(disk), len(os.listdir(folder))) == ([], reserve.FILES)


@pytest.mark.parametrize("option", ["ro", "abort"])
def test_a_read_only_disk_is_found(disk, option):
    """`abort` is what an error of the disk does."""
    subprocess.run(["mount", "-o", f"remount,{option}", disk], check=False, capture_output=True)
    with pytest.raises(OSError, match=f"Errno ({errno.EROFS}|{errno.EIO})"):
        (disk / "file").touch()
    assert list_kinds(disk) == [Kind.READ_ONLY]


def test_a_log_that_has_filled_the_disk_is_emptied(disk):
    """Its server goes on writing to the same file."""
    log = disk / "filler"
    with log.open("ab", buffering=0) as server:
        fill_blocks(disk)
        assert logs.is_long(log)
        with suppress(ApplyError):
            logs.shorten(log, Host())
        os.sync()
        server.write(b"next\n")
    assert (log.read_text(), list_kinds(disk)) == ("next\n", [])


def test_a_link_in_the_place_of_a_log_is_not_followed(tmp_path):
    """A store's container may write in its folder."""
    (tmp_path / "other").write_text("secret")
    (tmp_path / "redis.log").symlink_to("other")
    with pytest.raises(ApplyError, match="cannot be emptied"):
        logs.shorten(tmp_path / "redis.log", Host(), 3)
    assert (sorted(os.listdir(tmp_path)), (tmp_path / "other").read_text()) == (["other", "redis.log"], "secret")
