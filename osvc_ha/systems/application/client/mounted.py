"""Reads and writes the files below the application's directory that containers mount.

A container with a writable mount can put a link, a pipe or a huge file in the place of any of them, at any moment. So no link is
followed, and whatever is not a plain file is replaced.
"""

from __future__ import annotations

import os
import stat
from contextlib import suppress

from osvc_ha.cluster.alphabets import shown
from osvc_ha.host import Host
from osvc_ha.machine.untrusted import open_entry, open_parent
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Installed


def read_file(config: Config, name: str, limit: int) -> Installed | None:
    """Return the first ``limit`` bytes of a plain file as text, and its rights; None if there is no such file."""
    try:
        with open_entry(config.file(""), name) as file:
            found = os.fstat(file)
            return os.read(file, limit).decode(errors="replace"), (stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise ObserveError(f"{config.file(shown(name))}: cannot be read: {error.strerror}") from error


def write_file(config: Config, name: str, text: str, rights: tuple[int, int, int], host: Host) -> None:
    """Replace a file. It gets its text and its owner where no container can reach it."""
    mode, user, group = rights
    staged = config.file(f".staged.{os.getpid()}")
    host.replace(staged, text, mode)
    try:
        os.chown(staged, user, group)
        if "/" in name:
            _make_folder(config, name.rpartition("/")[0])
        with open_parent(config.file(""), name) as (folder, last):
            # The engine makes a directory where the source of a mount is missing.
            with suppress(FileNotFoundError, NotADirectoryError):
                os.rmdir(last, dir_fd=folder)
            os.replace(staged, last, dst_dir_fd=folder)
    except OSError as error:
        host.remove(staged)
        raise ApplyError(f"{config.file(name)}: cannot be written: {error.strerror}") from error


def remove_file(config: Config, name: str) -> None:
    """Remove an entry, unless it is missing or a directory."""
    try:
        with suppress(FileNotFoundError, IsADirectoryError), open_parent(config.file(""), name) as (folder, last):
            os.unlink(last, dir_fd=folder)
    except OSError as error:
        raise ApplyError(f"{config.file(shown(name))}: cannot be removed: {error.strerror}") from error


def _make_folder(config: Config, name: str) -> None:
    remove_file(config, name)
    with open_entry(config.file(""), name, stat.S_IFDIR, make=True) as folder:
        os.fchmod(folder, 0o755)  # noqa: S103
