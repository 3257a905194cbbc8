"""What one node asks another about its files, or has it do with them. Work on whole trees is left to programs, which can be killed."""

from __future__ import annotations

import hashlib
import os
import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError

# Seconds for a program that reads or writes all files.
LONGEST = 86400.0
CHUNK = 1 << 20


@answerable
def read_file(host: Host, file: Path) -> str | None:
    """Return the text of a file of ours; None if there is none."""
    return host.read(file)


@answerable
def hash_file(host: Host, file: Path) -> str | None:
    """Return the SHA-256 of a file; None if there is none. No link is followed."""
    digest = hashlib.sha256()
    try:
        with open(file, "rb", buffering=0, opener=_open_untrusted) as source:
            while chunk := source.read(CHUNK):
                digest.update(chunk)
    except FileNotFoundError:
        return None
    return digest.hexdigest()


@answerable
def overwrite_file(host: Host, file: Path, text: str) -> None:
    """Write a file in place, so that it keeps its owner and a container keeps its mount. No link is followed."""
    with open(file, "wb", opener=_open_untrusted) as sink:
        sink.write(text.encode())
        sink.flush()
        os.fsync(sink.fileno())


@answerable
def measure_trees(host: Host, paths: Sequence[str], excluded: Sequence[str] = ()) -> dict[str, int]:
    """Return the bytes that each of these files and folders takes on the disk. One that is missing is left out."""
    if not paths:
        return {}
    options = [f"--exclude={path}" for path in excluded]
    # du also fails when a file disappears, and still prints the sum.
    done = host.run(["du", "--summarize", "--block-size=1", "--null", *options, "--", *paths], LONGEST)
    rows = (row.partition("\t") for row in done.out.split("\0") if row)
    return {path: int(size) for size, _, path in rows}


@answerable
def read_used_bytes(host: Host, mount_point: str) -> int:
    """Return the used bytes of the file system that is mounted there; 0 if none is."""
    return shutil.disk_usage(mount_point).used if os.path.ismount(mount_point) else 0


@answerable
def read_free_bytes(host: Host, folder: str) -> int:
    """Return the room for a folder, which need not exist yet."""
    path = Path(folder).absolute()
    return shutil.disk_usage(next(place for place in (path, *path.parents) if place.is_dir())).free


@answerable
def has_entries(host: Host, paths: Sequence[Path]) -> bool:
    """Is one of these a file, or a folder that is not empty?"""
    return any(os.listdir(path) if path.is_dir() else path.exists() for path in paths)


@answerable
def has_files(host: Host, path: str) -> bool:
    """Is there anything but folders at or below this path?"""
    return os.path.exists(path) and bool(run_program(["find", path, "-not", "-type", "d", "-print", "-quit"], host))


@answerable
def make_folders(host: Host, paths: Sequence[str], mode: int | None = None) -> None:
    """Make a folder and its parents at each path that has nothing yet. mode: of each new folder itself, whatever the umask is."""
    for path in paths:
        if not os.path.exists(path):
            os.makedirs(path, exist_ok=True)
            if mode is not None:
                os.chmod(path, mode)


@answerable
def close_folder(host: Host, folder: Path) -> None:
    """Make a folder if it is missing, and let only root enter it."""
    for parent in reversed(folder.parents):
        make_folders(host, [str(parent)], 0o755)
    folder.mkdir(0o700, exist_ok=True)
    folder.chmod(0o700)


@answerable
def touch_file(host: Host, file: Path) -> None:
    """Give a file the present time, if it exists."""
    if file.exists():
        os.utime(file)


@answerable
def flush_files(host: Host, paths: Sequence[Path]) -> None:
    """Write these files and folders to the disk."""
    run_program(["sync", "--", *map(str, paths)], host)


@answerable
def flush_file_system(host: Host, path: str) -> None:
    """Write all changes of the file system that has this path to its disk."""
    run_program(["sync", "--file-system", "--", path], host)


@answerable
def remove_trees(host: Host, paths: Sequence[str]) -> None:
    """Delete these files and folders, if they exist. What is mounted below them stays, and is an error."""
    run_program(["rm", "-rf", "--one-file-system", "--", *paths], host)


def _open_untrusted(path: str, flags: int) -> int:
    """Open a file that exists. A container may have put a link or a pipe in its place."""
    return os.open(path, (flags & ~os.O_CREAT) | os.O_NOFOLLOW | os.O_NONBLOCK)


def run_program(argv: Sequence[str], host: Host) -> str:
    """Return the output of a program that works on files, and has to succeed."""
    done = host.run(argv, LONGEST)
    if done.code:
        raise ApplyError(f"{shlex.join(argv)}: {done.words}")
    return done.out
