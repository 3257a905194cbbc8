"""How ``osvc-ha conformance`` tries volumes: a folder that is mounted elsewhere, and an ext4 on a loop device."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.lab.conformance.bodies import Mounts
from osvc_ha.lab.conformance.loop import attach, detach, lacks_loop, needs_root, run_program
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.systems.volumes.client.looking import lock_of

NO_FILE = "the driver writes no file that it reads again"
HANGS_NOT = "a local folder or disk does not hang; Gluster and CephFS may, but the suite has no volume on them"
NEVER = {
    "missing_program": "no keyword names a program; the driver uses the mount, umount and fsck of the operating system",
    "spoiled_files": NO_FILE,
    "spoiled_files_while_running": NO_FILE,
    "hung_status": HANGS_NOT,
    "hung_stop": HANGS_NOT,
    "hung_start": "a mount does not wait for a program to become ready",
}


def _make_folder_keywords(place: Place) -> Keywords:
    return {"kind": "local", "device": str(place.home / "source"), "mount": str(place.home / "mounted")}


def _make_folder(place: Place, keywords: Keywords) -> None:
    (place.home / "source").mkdir()
    (place.home / "source" / "file").write_text("what is mounted\n", encoding="utf-8")


def _forget_lock(place: Place) -> None:
    """Remove the driver's lock file, which is in /run."""
    lock_of(str(place.home / "mounted")).unlink(missing_ok=True)


def _make_disk_keywords(place: Place) -> Keywords:
    return {"kind": "ext4", "device": attach(place), "mount": str(place.home / "mounted")}


def _make_disk(place: Place, keywords: Keywords) -> None:
    run_program("mkfs.ext4", "-q", "-F", attach(place))


def _lacks_ext4(given: Keywords) -> str:
    return lacks_loop(**{"mkfs.ext4": "e2fsprogs", "fsck.ext4": "e2fsprogs"})


def _forget_disk(place: Place) -> None:
    _forget_lock(place)
    detach(place)


FOLDER = Subject(
    system="volumes",
    about="a folder, mounted elsewhere",
    wants="root",
    keywords=_make_folder_keywords,
    programs=(),
    wrong=("mount_timeout", "soon"),
    owned=(),
    body=Mounts(),
    stays=("file",),
    never=NEVER,
    lacking=needs_root,
    prepare=_make_folder,
    finish=_forget_lock,
)
DISK = replace(
    FOLDER,
    about="an ext4 on a loop device",
    wants="root, losetup, mkfs.ext4",
    keywords=_make_disk_keywords,
    stays=(),
    lacking=_lacks_ext4,
    prepare=_make_disk,
    finish=_forget_disk,
)
SUBJECTS = {"volumes": FOLDER, "volumes-ext4": DISK}
