"""Opens entries of a folder in which a container may replace anything at any moment.

Each function takes a trusted root and a name below it. It opens one level after the other, relative to the descriptor of the level above,
and follows no symbolic link. An entry behind a link, or of the wrong type, raises FileNotFoundError like a missing one.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path

MISSING = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)


@contextmanager
def _locate_entry(root: Path, name: str, make: bool = False) -> Iterator[int]:
    """Yield an O_PATH descriptor, which neither opens a device nor waits for a pipe."""
    entry = os.open(root, os.O_PATH | os.O_DIRECTORY)
    try:
        try:
            for part in filter(None, name.split("/")):
                if part in (".", ".."):
                    raise OSError(errno.ENOENT, "leaves the folder")
                if make:
                    with suppress(FileExistsError):
                        os.mkdir(part, 0o700, dir_fd=entry)
                above = entry
                entry = os.open(part, os.O_PATH | os.O_NOFOLLOW, dir_fd=entry)
                os.close(above)
        except OSError as error:
            raise OSError(errno.ENOENT if error.errno in MISSING else error.errno, error.strerror, f"{root}/{name}") from error
        yield entry
    finally:
        os.close(entry)


@contextmanager
def open_entry(root: Path, name: str, kind: int = stat.S_IFREG, make: bool = False) -> Iterator[int]:
    """Yield a descriptor that reads a regular file, or with S_IFDIR a directory. make: create the missing directories."""
    with _locate_entry(root, name, make) as entry:
        if stat.S_IFMT(os.fstat(entry).st_mode) != kind:
            raise FileNotFoundError(errno.ENOENT, "has another type", f"{root}/{name}")
        # Without O_NONBLOCK a lease on the file would make this wait.
        opened = os.open(name_descriptor(entry), os.O_RDONLY | os.O_NONBLOCK)
    try:
        yield opened
    finally:
        os.close(opened)


def open_directory(path: Path) -> AbstractContextManager[int]:
    """Open a directory in a trusted one."""
    return open_entry(path.parent, path.name, stat.S_IFDIR)


@contextmanager
def open_parent(root: Path, name: str, make: bool = False) -> Iterator[tuple[int, str]]:
    """Yield the descriptor of an entry's directory, and its name there."""
    parent, _, last = name.rpartition("/")
    with open_entry(root, parent, stat.S_IFDIR, make) as directory:
        yield directory, last


def name_descriptor(descriptor: int) -> str:
    """Return a path that leads this process to an open entry, whatever has its name by now."""
    return f"/proc/self/fd/{descriptor}"


def stat_entry(root: Path, name: str) -> os.stat_result | None:
    """Return the lstat of an entry; None if it is missing."""
    with suppress(FileNotFoundError), _locate_entry(root, name) as entry:
        return os.fstat(entry)
    return None


def read_type(root: Path, name: str) -> int:
    """Return the type of an entry, such as S_IFREG; 0 if it is missing."""
    return stat.S_IFMT(facts.st_mode) if (facts := stat_entry(root, name)) else 0


def read_start(root: Path, name: str, size: int) -> bytes:
    """Return the first bytes of a regular file; none of any other entry, or of one that cannot be read."""
    with suppress(OSError), open_entry(root, name) as file:
        return os.read(file, size)
    return b""


def list_entries(directory: int) -> dict[str, os.stat_result]:
    """Return the lstat of each entry of an open directory."""
    found = {}
    for name in os.listdir(directory):
        # Not `suppress`, which would add a third to the time for a large folder.
        try:  # noqa: SIM105
            found[name] = os.lstat(name, dir_fd=directory)
        except FileNotFoundError:
            pass
    return found


def walk_entries(root: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the name and lstat of each entry below a root."""
    left = [""] if root.is_dir() else []
    while left:
        prefix = left.pop()
        with suppress(FileNotFoundError), open_entry(root, prefix, stat.S_IFDIR) as directory:
            for name, facts in list_entries(directory).items():
                if stat.S_ISDIR(facts.st_mode):
                    left.append(f"{prefix}{name}/")
                yield prefix + name, facts


def leaves_folder(path: str, folder: str) -> bool:
    """Do symbolic links lead a path out of a folder, at this moment?"""
    try:
        real = os.path.realpath(path)
        if not f"{real}/".startswith(f"{os.path.realpath(folder)}/"):
            return True
        # realpath gives up at a very long path, without an error.
        return os.path.exists(path) and not os.path.samestat(os.stat(path), os.lstat(real))
    except OSError, RecursionError:
        return True


def copy_attributes(original: int, copy: int, keep_others: bool = False) -> None:
    """Give an open entry the owner, mode, times, ACLs and extended attributes of another. keep_others: remove no extended attribute."""
    facts = os.fstat(original)
    os.chown(copy, facts.st_uid, facts.st_gid)
    with _ignore_unsupported():
        wanted = os.listxattr(original)
        for key in () if keep_others else set(os.listxattr(copy)).difference(wanted):
            with _ignore_unsupported():
                os.removexattr(copy, key)
        for key in wanted:
            with _ignore_unsupported():
                os.setxattr(copy, key, os.getxattr(original, key))
    os.chmod(copy, stat.S_IMODE(facts.st_mode))
    os.utime(copy, ns=(facts.st_atime_ns, facts.st_mtime_ns))


@contextmanager
def _ignore_unsupported() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOTSUP, errno.ENODATA, errno.EINVAL, errno.EPERM, errno.EACCES):
            raise
