"""After a split brain: reads both copies without mounting them, here and by ssh on the other node, and makes one a copy of the other.

plan/split_brain.py decides.
"""

from __future__ import annotations

import base64
import binascii
import contextlib
import json
import mmap
import os
import re
import shlex
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import durable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import progress
from osvc_ha.systems.drbd.plan.split_brain import Course, Side, course
from osvc_ha.systems.drbd.state import Actual, OnHost, Resource
from osvc_ha.systems.drbd.state.metadata import BLOCK, Generations, Superblock, parse_identifiers, parse_superblock
from osvc_ha.systems.drbd.state.status import parse_events

from .programs import over
from .reading import look
from .steps import demote, drbdadm, holders

# A volume's data as a sparse image, read past the page cache, because DRBD writes below it.

CHUNK = 1 << 20
SaveProgress = Callable[[int, int], None]


def save(device: str, kib: int, target: Path, tell: SaveProgress) -> int:
    """Copy the first ``kib`` of the device to a new file; returns how many bytes are not zero. When it fails: ApplyError, and no file.

    tell: called with the bytes read, and of how many. The data is first on the device, DRBD's internal metadata after it.
    """
    part = target.with_name(f".{target.name}.part")
    try:
        durable.make_folders(target.parent, 0o700)
        if target.exists():
            raise ApplyError(f"{target} already exists; choose another directory")
        source = _opened(device)
        try:
            with open(part, "wb") as sink:
                os.fchmod(sink.fileno(), 0o600)
                kept = _copy(source, sink.fileno(), kib * 1024, tell)
                os.ftruncate(sink.fileno(), kib * 1024)
                os.fsync(sink.fileno())
        finally:
            os.close(source)
        durable.rename(part, target)
        return kept
    except OSError as error:
        raise ApplyError(f"cannot save {device} to {target}: {error.strerror}; nothing was discarded") from error
    finally:
        with contextlib.suppress(OSError):
            part.unlink()


def _opened(device: str) -> int:
    try:
        return os.open(device, os.O_RDONLY | os.O_DIRECT)
    except OSError as error:
        # EINVAL: tmpfs, in tests, has no direct I/O. Nothing writes below its page cache.
        if error.errno != 22:
            raise
        return os.open(device, os.O_RDONLY)


def _copy(source: int, sink: int, size: int, tell: SaveProgress) -> int:
    kept = 0
    at = 0
    # O_DIRECT needs memory that is aligned to a page, which mmap gives.
    with mmap.mmap(-1, CHUNK) as buffer:
        zeros = bytes(CHUNK)
        while at < size:
            got = os.preadv(source, [buffer], at)
            if got <= 0:
                raise OSError(5, f"the device ends after {at} of {size} bytes")
            count = min(got, size - at)
            if buffer[:count] != zeros[:count]:
                _write(sink, buffer[:count], at)
                kept += count
            at += count
            tell(at, size)
    return kept


def _write(sink: int, chunk: bytes, at: int) -> None:
    done = 0
    while done < len(chunk):
        done += os.pwrite(sink, chunk[done:], at + done)


def name_files(directory: Path, res: str, node: str, stamp: str, number: int) -> tuple[Path, Path]:
    """Return the files for a volume: its image, and a description beside it."""
    image = directory / f"{res}-{number}-{node}-{stamp}.img"
    return image, image.with_suffix(".json")


SECONDS = 15.0
EVERY = 0.2
# What happens, in words, and how many percent are done (-1: unknown).
Tell = Callable[[str, float], None]
MARK = re.compile(r"@([a-z]+)([0-9]*)\Z")


def with_holders(actual: Actual, host: Host) -> Actual:
    """Return the reading, with those who hold the devices open."""
    resource = actual.resource
    if resource is None:
        return actual
    volumes = tuple(replace(volume, holders=holders((volume.minor,), host)) for volume in resource.volumes)
    return replace(actual, resource=replace(resource, volumes=volumes))


def look_here(config: Config, actual: Actual, peer: str, host: Host) -> Side:
    """Return this node's copy."""
    command = _questions(config, actual, actual.local, peer)
    try:
        text = host.run(("sh", "-c", command), SECONDS).out
    except HaError as error:
        return Side(actual.local, trouble=str(error))
    return _side(actual.local, config, text, actual)


def look_there(config: Config, actual: Actual, node: str, remote: str, host: Host) -> Side:
    """Return the copy of another node. ``trouble`` when it does not answer."""
    command = _questions(config, actual, node, actual.local)
    try:
        done = host.run(over(remote, node, command), SECONDS)
    except HaError as error:
        return Side(node, trouble=str(error))
    found = _side(node, config, done.out, actual)
    return found if found.role or any(found.generations) else replace(found, trouble=found.trouble or f"`{remote}` failed: {done.words}")


def connect_there(config: Config, node: str, remote: str, host: Host) -> str:
    """Return a plain connect on another node; why it failed, or ""."""
    try:
        done = host.run(over(remote, node, f"{config.drbdadm} connect {config.res}"), SECONDS)
    except HaError as error:
        return str(error)
    return done.words if done.code else ""


def given(words: Sequence[str]) -> tuple[Generations | None, ...]:
    """Return the identifiers that a person copied from the other node. ConfigError for anything but a line of get-gi."""
    found = tuple(parse_identifiers(word) for word in words)
    for word, generation in zip(words, found):
        if generation is None:
            raise ConfigError(
                f"--peer-gi {word}: not a line of `drbdadm get-gi`, such as 6BC7C8F31FC309D5:52746FFE7952A516:4CB8…:0000…:1:1:…"
            )
    return found


def _questions(config: Config, actual: Actual, node: str, peer: str) -> str:
    """Return one shell command. A mark precedes each answer, because a login shell may print other text."""
    res = config.res
    lines = [f"echo @events; {config.drbdsetup} events2 --now --statistics {config.res}"]
    for number, disk in _disks(actual, node):
        # DRBD 9 keeps identifiers for each peer.
        of = f"{res}:{peer}/{number}" if actual.versions.nine else f"{res}/{number}"
        lines.append(f"echo @gi{number}; {config.drbdadm} get-gi {of}")
        if disk not in ("", "none"):
            # Past the page cache, because DRBD writes below it.
            lines.append(f"echo @head{number}; dd if={shlex.quote(disk)} iflag=direct bs={BLOCK} count=1 2>/dev/null | base64 -w0; echo")
    return "; ".join(lines)


def _disks(actual: Actual, node: str) -> list[tuple[int, str]]:
    of: OnHost | None = next((host for host in actual.configured.hosts if host.host == node), None) if actual.configured else None
    return list(enumerate(of.disks)) if of else []


def _side(node: str, config: Config, text: str, actual: Actual) -> Side:
    parts: dict[tuple[str, str], list[str]] = {}
    current: list[str] = []
    for line in text.splitlines():
        mark = MARK.match(line)
        if mark:
            current = parts.setdefault((mark.group(1), mark.group(2)), [])
        else:
            current.append(line)
    numbers = [str(number) for number, _ in _disks(actual, node)]
    side = Side(
        node,
        generations=tuple(parse_identifiers("\n".join(parts.get(("gi", number), []))) for number in numbers),
        superblocks=tuple(_superblock(parts.get(("head", number), [])) for number in numbers),
    )
    try:
        resource = parse_events("\n".join(parts.get(("events", ""), [])), config.res)
    except ObserveError as error:
        return replace(side, trouble=str(error))
    return _filled(side, resource) if resource else replace(side, trouble=f"{config.res} is not up on {node}")


def _filled(side: Side, resource: Resource) -> Side:
    count = sum(volume.out_of_sync for peer in resource.peers for volume in peer.volumes)
    connection = next((peer.connection for peer in resource.peers), "StandAlone")
    return replace(
        side, role=resource.role, connection=connection, disks=tuple(volume.disk for volume in resource.volumes), out_of_sync=count
    )


def _superblock(lines: list[str]) -> Superblock:
    try:
        return parse_superblock(base64.b64decode("".join(lines)))
    except binascii.Error, ValueError:
        return Superblock()


class Resolver:
    """One run on the victim."""

    def __init__(self, config: Config, actual: Actual, keep: str, remote: str, tell: Tell, host: Host) -> None:
        self._config = config
        self._actual = actual
        self._keep = keep
        self._remote = remote
        self._tell = tell
        self._host = host

    def do(self, step: Step, victim: Side) -> list[str]:
        """Return one step; sentences about it. ApplyError with the program's message."""
        config = self._config
        host = self._host
        if step.do == "demote":
            demote(config, step, host)
        elif step.do == "disconnect":
            drbdadm(config, host, "disconnect")
        elif step.do == "invalidate":
            drbdadm(config, host, "invalidate")
        elif step.do == "connect":
            drbdadm(config, host, "connect", *(["--discard-my-data"] if step.arg("discard") == "true" else []))
        elif step.do == "save":
            return self._save(Path(step.on), victim)
        elif step.do == "connect-there":
            wrong = connect_there(config, self._keep, self._remote, host)
            return [f"{self._keep} did not connect ({wrong}); run there: drbdadm connect {config.res}"] if wrong else []
        return []

    def _save(self, directory: Path, victim: Side) -> list[str]:
        resource = self._actual.resource
        configured = self._actual.configured
        assert resource is not None and configured is not None
        here = next(host for host in configured.hosts if host.host == self._actual.local)
        stamp = datetime.fromtimestamp(self._host.now(), UTC).strftime("%Y%m%dT%H%M%SZ")
        lines = []
        for at, volume in enumerate(resource.volumes):
            image, note = name_files(directory, resource.name, self._actual.local, stamp, volume.number)

            def tell(done: int, size: int, image: Path = image) -> None:
                self._tell(f"saving {image}", 100.0 * done / size)

            kept = save(here.disks[at], volume.size, image, tell)
            gi = victim.generations[at] if at < len(victim.generations) else None
            content = {"resource": resource.name, "volume": volume.number, "node": self._actual.local, "size_kib": volume.size}
            self._host.replace(note, json.dumps({**content, "generations": gi.text if gi else ""}, indent=2) + "\n", 0o600)
            lines.append(f"saved {image}: {volume.size} KiB, of which {kept // 1024} are not zero")
        return lines

    def wait(self, patience: float) -> None:
        """Wait until both are UpToDate. NotConverged when the other node does not connect; ApplyError when DRBD disconnects them again."""
        last = time.monotonic()
        while True:
            actual = look(self._config, self._actual.local, self._host, states=True)
            now = course(actual.resource, self._keep)
            if now is Course.DONE:
                return
            if now is Course.WRONG:
                drbdadm(self._config, self._host, "disconnect")
                raise ApplyError(f"disconnected, because {self._actual.local} was about to overwrite {self._keep}; see dmesg")
            if now is Course.DROPPED:
                raise ApplyError(f"{self._config.res} is StandAlone again: {actual.dropped or 'see dmesg on both nodes'}")
            last = time.monotonic() if now is Course.SYNCING else last
            if time.monotonic() - last > patience:
                raise NotConverged(f"{self._keep} does not connect; run there: drbdadm connect {self._config.res}, which starts the resync")
            self._tell(*moving(actual.resource, f"waiting for {self._keep} to connect"))
            self._host.sleep(EVERY)


def moving(resource: Resource | None, otherwise: str) -> tuple[str, float]:
    """Return the resync or verify that is running, and how many percent are done."""
    for peer in resource.peers if resource else ():
        for volume in peer.volumes:
            if volume.done is not None:
                return progress(peer, volume), volume.done
    return otherwise, -1.0
