"""What one command brings to a node: files, variables and the names of images. It travels as a stream of tar, so no argv shows it."""

from __future__ import annotations

import fcntl
import io
import os
import re
import stat
import tarfile
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, NamedTuple

import msgspec

from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError

# /tmp is often in memory.
PARENT = Path("/var/tmp")
PREFIX = "osvc-ha-sent-"
# It is the last member, so a stream that has it is whole.
SLIP = "slip.json"
# A parcel that no command has opened by then has lost its sender, or its node has lost power.
ABANDONED_SECONDS = 600.0
# Everything becomes root's, and so must not run as its owner.
KEPT_MODES = 0o777 | stat.S_ISVTX
# These describe this machine, or would steer the node's own programs. A path such as $PWD/data would name another folder there.
OF_MACHINE = re.compile(
    r"PATH|PWD|OLDPWD|HOME|USER|LOGNAME|HOSTNAME|SHELL|TERM|TMPDIR|PYTHON(?:PATH|HOME)|DOCKER_(?:HOST|CONTEXT|CONFIG|CERT_PATH|TLS_VERIFY)"
    r"|(?:LD|DYLD|XDG|COMPOSE|OSVC|OPENSVC)_\w*|SSH_AUTH_SOCK"
)


class Content(NamedTuple):
    """Holds a file that was read already, because it may be a pipe."""

    content: bytes
    mode: int = 0o600


class Slip(NamedTuple):
    """Holds what a command needs beside files. variables: for its environment. images: name -> the id that it is to mean on the node."""

    variables: Mapping[str, str] = {}
    images: Mapping[str, str] = {}


def select_variables(names: Iterable[str], environ: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
    """Return those of these variables that are set and may travel, and a warning of those that may not."""
    given = sorted(environ.keys() & names)
    kept = list(filter(OF_MACHINE.fullmatch, given))
    warnings = [f"! not sent, because the node has its own: the variables {', '.join(kept)}"] if kept else []
    return {name: environ[name] for name in given if name not in kept}, warnings


def write_parcel(entries: Mapping[str, Path | Content], slip: Slip, sink: IO[bytes]) -> None:
    """Write a parcel. entries: by their names in it. A folder goes without what it holds, and a link stays a link."""
    last = Content(msgspec.json.encode(slip))
    with tarfile.open(fileobj=sink, mode="w|") as archive:
        for name, entry in {**entries, SLIP: last}.items():
            if isinstance(entry, Content):
                member = tarfile.TarInfo(name)
                member.size = len(entry.content)
                member.mode = entry.mode
                archive.addfile(member, io.BytesIO(entry.content))
            else:
                # Each name gets a copy of its own, so that unpacking needs no hard links.
                archive.inodes.clear()  # type: ignore[attr-defined]
                archive.add(entry, name, recursive=False)


def unpack_parcel(source: IO[bytes], host: Host) -> Path:
    """Return a new folder with the parcel, which only root can enter. Nothing stays of a parcel that is not whole."""
    _remove_abandoned(host)
    folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=PARENT))
    try:
        with _locking(folder), tarfile.open(fileobj=source, mode="r|") as archive:
            archive.extractall(folder, filter=_adapt_member)
        if not (folder / SLIP).is_file():
            raise tarfile.ReadError("its end is missing")
    except BaseException as error:
        host.remove_tree(folder)
        if isinstance(error, tarfile.TarError):
            raise ApplyError(f"the files have not arrived whole: {error}; repeat the command") from error
        raise
    return folder


def _adapt_member(member: tarfile.TarInfo, folder: str) -> tarfile.TarInfo:
    """A link may point anywhere, because a container resolves it. tar's own filter lets nothing be written through one."""
    if not (member.isfile() or member.isdir() or member.issym()):
        raise tarfile.SpecialFileError(member)
    checked = tarfile.tar_filter(member, folder)
    return checked.replace(mode=member.mode & KEPT_MODES, uid=0, gid=0, uname="root", gname="root")


@contextmanager
def opening_parcel(folder: Path, host: Host) -> Iterator[Slip]:
    """Yield a parcel's slip, and remove the parcel afterwards."""
    if not _is_parcel(folder):
        raise ConfigError(f"{folder}: is no parcel of this node; if the host's name leads to several nodes, name each of them")
    with _locking(folder):
        try:
            slip = msgspec.json.decode((folder / SLIP).read_bytes(), type=Slip)
            host.remove(folder / SLIP)
            yield slip
        finally:
            host.remove_tree(folder)


@answerable
def discard_parcel(host: Host, folder: Path) -> None:
    """Remove a parcel, unless a command has it open."""
    with suppress(BlockingIOError, FileNotFoundError):
        if _is_parcel(folder):
            with _locking(folder):
                host.remove_tree(folder)


def _remove_abandoned(host: Host) -> None:
    for folder in PARENT.glob(f"{PREFIX}*"):
        with suppress(FileNotFoundError):
            if time.time() - folder.lstat().st_mtime > ABANDONED_SECONDS:
                discard_parcel(host, folder)


def _is_parcel(folder: Path) -> bool:
    """Any account may make an entry of such a name."""
    with suppress(FileNotFoundError):
        facts = folder.lstat()
        return folder.parent == PARENT and folder.name.startswith(PREFIX) and stat.S_ISDIR(facts.st_mode) and facts.st_uid == os.geteuid()
    return False


@contextmanager
def _locking(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)
