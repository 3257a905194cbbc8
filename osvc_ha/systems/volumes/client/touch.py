"""A program of its own: touch a mount point and a device, and tell as JSON how they are. Imports the standard library alone.

    python -I -S touch.py '{"place": "/srv/shop", "device": "/dev/drbd0", "sort": "block", "client": "", "write": false,
                            "seconds": 5, "lock": "/run/osvc_ha/volumes/shop.lock", "apart": false, "superblock": false}'

A file operation on a hung mount may never return, and cannot always be killed: once the FUSE process has read a request, the
kernel waits for the answer (fs/fuse/dev.c, request_wait_answer). So a child does it, this process waits only for the given time,
and the child holds a lock meanwhile: the next one waits for the lock, where it can be killed. One process waits in the
kernel for ever, not one for each check.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import json
import os
import re
import select
import signal
import stat
import sys
import time
from collections.abc import Callable
from typing import Any

LEFT_BEHIND_SECONDS = 0.2
# Of ceph-fuse: client/mounting.py sets it to 2 s.
BOUNDED = "rados_mon_op_timeout"
SPACE_SECONDS = 4.0
ENTRIES = 3
PROBE = ".osvc_ha.probe"
TAGS = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}


def real_place(path: str) -> str:
    """Return the path without symbolic links above it. The last part is not looked at: something that hangs may be mounted there."""
    return os.path.join(os.path.realpath(os.path.dirname(path)), os.path.basename(path))


def is_mounted(path: str) -> bool:
    """Is something mounted there?"""
    written = re.sub(r"[ \t\n\\]", lambda found: f"\\{ord(found.group()):03o}", path)
    with open("/proc/self/mountinfo", encoding="utf-8", errors="replace") as table:
        return any(row[4] == written for row in (line.split(" ", 5) for line in table) if len(row) > 5)


def client_of(path: str, program: str) -> dict[str, Any]:
    """Return the FUSE process that serves the mount: pid 0 when there is none here. The youngest, because a client outlives its unmount."""
    found = [(-1, 0, [""])]
    for name in os.listdir("/proc") if program else ():
        with contextlib.suppress(OSError), open(f"/proc/{name}/cmdline", encoding="utf-8", errors="replace") as source:
            argv = source.read().split("\0")
            if name.isdecimal() and os.path.basename(argv[0]) == program and path in argv:
                found.append((begun(name), int(name), argv))
    _, pid, argv = max(found)
    return {"pid": pid, "argv": argv[:-1]}


def begun(pid: str) -> int:
    """Return when a process was started, in clock ticks since the boot: proc_pid_stat(5)."""
    with open(f"/proc/{pid}/stat", "rb") as source:
        return int(source.read().rpartition(b")")[2].split()[19])


def device_of(name: str, sort: str) -> dict[str, str]:
    """Return its number, or why it cannot be used, and where a folder is without links. sort: block, folder, or "" for what is no file."""
    if not sort:
        return {"number": "", "trouble": ""}
    block = sort == "block"
    tag, equals, value = name.partition("=")
    path = f"/dev/disk/{TAGS[tag]}/{value}" if equals and tag in TAGS else name
    try:
        found = os.stat(path)
    except OSError as error:
        words = "there is no such device" if block and error.errno == errno.ENOENT else error.strerror
        return {"number": "", "trouble": f"{name}: {words}"}
    if block and not stat.S_ISBLK(found.st_mode):
        return {"number": "", "trouble": f"{name}: is not a block device"}
    if block:
        return {"number": f"{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}", "trouble": ""}
    return {"number": "", "trouble": "" if stat.S_ISDIR(found.st_mode) else f"{name}: is not a directory", "real": os.path.realpath(path)}


def superblock(name: str) -> str:
    """Return a digest of ext4's, which changes with every repair or mount; "" when it cannot be read."""
    with contextlib.suppress(OSError), open(name, "rb") as source:
        source.seek(1024)
        return hashlib.sha256(source.read(1024)).hexdigest()
    return ""


def bare(path: str) -> dict[str, Any]:
    """Return a mount point on which nothing is mounted."""
    try:
        mode = os.lstat(path).st_mode
    except FileNotFoundError:
        return {"kind": "absent"}
    if stat.S_ISLNK(mode):
        return {"kind": "other", "link": os.readlink(path)}
    if not stat.S_ISDIR(mode):
        return {"kind": "other"}
    with os.scandir(path) as entries:
        return {"kind": "directory", "entries": [entry.name for entry, _ in zip(entries, range(ENTRIES))]}


def mounted(asked: dict[str, Any], path: str) -> dict[str, Any]:
    """Does it answer?"""
    about = os.stat(path)
    with os.scandir(path) as entries:
        next(entries, None)
    if asked["write"]:
        write(os.path.join(path, f"{PROBE}.{os.uname().nodename}"))
    same = True
    if asked["sort"] == "folder":
        source = os.stat(asked["device"])
        same = (source.st_dev, source.st_ino) == (about.st_dev, about.st_ino)
    # CephFS asks its monitors for that, and serves on without them: ``main`` asks apart.
    return {"same": same} if asked["apart"] else {"same": same, "used": space_of(path)}


def space_of(path: str) -> int:
    """Return how full it is, in percent; -1 where that means nothing."""
    space = os.statvfs(path)
    usable = space.f_blocks - space.f_bfree + space.f_bavail
    return -(-100 * (space.f_blocks - space.f_bfree) // usable) if usable else -1


def write(path: str) -> None:
    """Write a small file, on disk, and away again."""
    handle = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        os.write(handle, b"osvc_ha\n")
        os.fsync(handle)
    finally:
        os.close(handle)
        os.unlink(path)


def touch(asked: dict[str, Any], path: str) -> dict[str, Any]:
    """Touch the volume, in the child. What the caller shows of an error is its name and the system's words."""
    device = device_of(asked["device"], asked["sort"])
    if asked["superblock"]:
        device["superblock"] = superblock(asked["device"])
    try:
        return {"device": device, **(mounted(asked, path) if is_mounted(path) else bare(path))}
    except OSError as error:
        return {"device": device, "error": errno.errorcode.get(error.errno or 0, str(error.errno)), "words": error.strerror or str(error)}


def in_child(work: Callable[[], dict[str, Any]], lock: str, seconds: float) -> dict[str, Any]:
    """Done in a child that holds a lock, for so long; it is killed then, and left behind if it cannot be."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(reading)
        # Nobody shall wait for our output because this one cannot end.
        null = os.open(os.devnull, os.O_RDWR)
        for handle in (0, 1, 2):
            os.dup2(null, handle)
        # Without a place for the lock we go on: it only keeps the number of hung children down.
        with contextlib.suppress(OSError):
            os.makedirs(os.path.dirname(lock), 0o755, exist_ok=True)
            fcntl.flock(os.open(lock, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600), fcntl.LOCK_EX)
        os.write(writing, json.dumps(work()).encode())
        os._exit(0)
    os.close(writing)
    if select.select([reading], [], [], seconds)[0]:
        reported = os.read(reading, 65536)
        os.waitpid(child, 0)
        return dict(json.loads(reported)) if reported else {"error": "EIO", "words": "the process that checked ended without an answer"}
    os.kill(child, signal.SIGKILL)
    give_up = time.monotonic() + LEFT_BEHIND_SECONDS
    while os.waitpid(child, os.WNOHANG)[0] == 0:
        if time.monotonic() > give_up:
            return {"hung": True, "stuck": child}
        time.sleep(0.01)
    return {"hung": True}


def apart(path: str, lock: str) -> dict[str, Any]:
    """Return how full a CephFS is, where its client gives up on monitors that do not answer; a process that waits would keep the mount
    busy.
    """

    def ask() -> dict[str, Any]:
        try:
            return {"used": space_of(path)}
        except OSError:
            return {"alone": True}

    found = in_child(ask, lock, SPACE_SECONDS)
    return {"alone": True} if found.get("hung") else found


def main(text: str) -> None:
    """Print the answer."""
    asked = json.loads(text)
    path = real_place(asked["place"])
    found = in_child(lambda: touch(asked, path), asked["lock"], asked["seconds"])
    client = client_of(path, asked["client"])
    if asked["apart"] and "same" in found and (not client["pid"] or any(BOUNDED in word for word in client["argv"])):
        found.update(apart(path, f"{asked['lock']}.space"))
    place: dict[str, Any] = {"path": path, "link": "", "kind": "directory", "entries": []}
    answer: dict[str, Any] = {"hung": False, "error": "", "words": "", "same": True, "used": -1, "stuck": 0, "alone": False}
    for part in (place, answer):
        part.update({key: value for key, value in found.items() if key in part})
    # A folder may hang as its mount does; a device's name does not.
    device = found.get("device") or device_of(asked["device"], asked["sort"] if asked["sort"] == "block" else "")
    sys.stdout.write(json.dumps({"place": place, "device": device, "answer": answer, "client": client}))


if __name__ == "__main__":
    main(sys.argv[1])
