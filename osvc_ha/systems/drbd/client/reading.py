"""One reading of a resource on this node, with as few programs as possible: each costs a failover time."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import stat
from collections.abc import Callable
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Completed, Host
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.secrecy import embedded
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import all_same
from osvc_ha.systems.drbd.state import NO_DISK, STANDALONE, UP_TO_DATE, Actual, Configured, Metadata, Resource, Split, Versions
from osvc_ha.systems.drbd.state.configuration import parse_dump
from osvc_ha.systems.drbd.state.metadata import Lineage, parse_generations
from osvc_ha.systems.drbd.state.status import SPLIT, parse_code, parse_reason, parse_split, parse_version, with_names

from . import backing_file, kernel
from .marks import Fenced, Marks, Noted, is_fenced, is_outdone, lineage_of
from .programs import SECONDS, ask, message, without_noise

# ``drbdadm dump``, run again only after something that it reads has changed.
#
# It takes as long as everything else that a START asks, mostly for an answer that was given before. So its output is kept for the next
# process in RUNTIME_DIR/drbdadm-dump, together with all that it depends on, word for word. It holds the shared secrets of the net sections,
# so the file is for its owner alone, and in memory (/run).

ETC = Path("/etc")
NAME = "drbdadm-dump"
# A drbd.conf that includes files of drbd.d and nothing else, as every distribution has it.
PLAIN = re.compile(r'(?:\s|#[^\n]*\n|include\s+"?drbd\.d/[A-Za-z0-9._*-]+"?\s*;)*\Z')
# With these words in drbd.d, the output also depends on other files, or on this node's addresses.
MORE = re.compile(r"\b(?:include|template-file|floating|stacked-on-top-of|inherit)\b")


def dump(config: Config, proc: str, host: Host) -> Completed:
    """Return its output, kept or new. proc: the text of /proc/drbd. ObserveError when drbdadm does not run."""
    done = _kept_or_new(config, proc, host)
    if "shared-secret" in done.out:
        note(*embedded(done.out))
    return done


def _kept_or_new(config: Config, proc: str, host: Host) -> Completed:
    file = Path(config.runtime_dir) / NAME
    grounds = _grounds(config, proc, host)
    kept = _private(file) if grounds else ""
    if grounds and kept.startswith(grounds):
        return Completed(0, kept[len(grounds) :], "")
    done = ask(host, (config.drbdadm, "dump"))
    # Not if a file was edited meanwhile: drbdadm may have read it before or after.
    if done.code == 0 and grounds and grounds == _grounds(config, proc, host):
        # Where it cannot be kept, the next process runs drbdadm again.
        with contextlib.suppress(ApplyError):
            host.replace(file, grounds + done.out, 0o600)
    return done


def _grounds(config: Config, proc: str, host: Host) -> str:
    """Return all that the output depends on, as one line: the files, drbdadm, the module, and the node's name.

    "" when that is not certain.
    """
    try:
        conf = host.read(ETC / "drbd.conf")
        # drbdadm prefers a file of its own version, such as drbd-84.conf.
        if not conf or not PLAIN.match(conf) or any(name.startswith("drbd-") for name in host.names(ETC)):
            return ""
        texts = {name: host.read(ETC / "drbd.d" / name) or "" for name in host.names(ETC / "drbd.d")}
    except ObserveError:
        return ""
    if any(MORE.search(text) for text in texts.values()):
        return ""
    return json.dumps([os.uname().nodename, _program(config.drbdadm), proc.partition("\n")[0], conf, texts], sort_keys=True) + "\n"


def _program(name: str) -> str:
    """Another version of drbdadm may print the same configuration in another form."""
    path = shutil.which(name) or name
    with contextlib.suppress(OSError):
        found = os.stat(path)
        return f"{path} {found.st_ino} {found.st_size} {found.st_mtime_ns}"
    return path


def _private(file: Path) -> str:
    """Return the text of a regular file that only its owner, who is us, can use, in a folder that only we can change. "" for any other."""
    try:
        folder = os.lstat(file.parent)
        handle = os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return ""
    with os.fdopen(handle, encoding="utf-8", newline="") as source:
        found = os.fstat(handle)
        ours = {folder.st_uid, found.st_uid} == {os.geteuid()} and not found.st_mode & 0o077 and not folder.st_mode & 0o022
        with contextlib.suppress(OSError, UnicodeDecodeError):
            return source.read() if ours and stat.S_ISREG(found.st_mode) and stat.S_ISDIR(folder.st_mode) else ""
    return ""


RELEASE = Path("/proc/sys/kernel/osrelease")
NO_RESOURCES = "no resources defined"
# For so long a process need not ask again: one START of an agent checks several times.
HOLDS_SECONDS = 2.0


class Doubts:
    """What could not be read. A doubt forbids a promotion; only an unknown role forbids a demotion too."""

    def __init__(self) -> None:
        self.sentences: list[str] = []

    def ask[T](self, question: Callable[[], T]) -> T | None:
        """Return the answer, or None and a doubt."""
        try:
            return question()
        except ObserveError as error:
            self.sentences.append(str(error))
            return None


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return what is configured, what runs, and what is on the disk. ObserveError when the role is unknown; anything else is a doubt."""
    return look(config, cluster.local, host)


def look(config: Config, local: str, host: Host, states: bool = False) -> Actual:
    """Read the same for a step that waits. states: only what changes by itself."""
    doubts = Doubts()
    marks = Marks(config, host)
    # Read before the kernel is asked, so that a mark is removed only if it is older than the kernel's answer.
    mark = doubts.ask(marks.split)
    proc = host.read(kernel.PROC) or ""
    module = doubts.ask(lambda: versions(proc, host, config.drbdadm)) or Versions(loaded=False)
    configured, trouble = doubts.ask(lambda: _configuration(config, proc, host, states)) or (None, "")
    resource, running, doubt = kernel.look_at_kernel(config, module, proc, states, host)
    doubts.sentences += [doubt] if doubt else []
    if resource is not None:
        resource = with_names(resource, configured, local)
    dropped = _dropped(config, resource, host)
    split, resyncing = doubts.ask(lambda: _marked(marks, mark, resource, dropped)) or (None, ())
    noted: Noted = doubts.ask(Fenced(config.res, host).read) or frozenset()
    apart = split is not None or (resource is not None and any(peer.connection == STANDALONE for peer in resource.copies))
    lineage = _lineage(config, noted, local, apart, host)
    return Actual(
        local,
        versions=module,
        file=doubts.ask(lambda: host.read(Path(config.file), lossy=True)),
        configured=configured,
        config_trouble=trouble,
        running=running,
        resource=resource,
        dropped=dropped,
        metadata=() if states else _metadata(config, resource, configured, local, host),
        resyncing=resyncing,
        split=split,
        fenced=tuple(sorted({node for node, _ in noted if node != local or is_fenced(noted, local, lineage)})),
        outdone=tuple(sorted({node for node, _ in noted if apart and node != local and is_outdone(noted, node, lineage)})),
        backing=doubts.ask(lambda: backing_file.observe(config, host)) if config.disk_file else None,
        doubts=tuple(doubts.sentences),
    )


def versions(proc: str, host: Host, drbdadm: str = "drbdadm") -> Versions:
    """Read the versions of the kernel's module.

    proc: the text of /proc/drbd, "" where it is not loaded. ObserveError when it is unknown.
    """
    if proc:
        return Versions(parse_version(proc))
    done = ask(host, (drbdadm, "--version"))
    found = parse_code(done.out)
    if found:
        return Versions(found, loaded=False)
    reason = next((line.strip() for line in done.err.splitlines() if "Module drbd" in line), "")
    return Versions(loaded=False, release=(host.read(RELEASE, lossy=True) or "").strip(), said=reason)


def _configuration(config: Config, proc: str, host: Host, again: bool) -> tuple[Configured | None, str]:
    """Return the resource by `drbdadm dump`, and why drbdadm rejects the files, or "": one broken file fails every resource.

    again: the last answer will do, however old. ObserveError when drbdadm does not run.
    """
    last = kernel.memory(config, host)
    if last.files is not None and (again or host.monotonic() - last.files[0] <= HOLDS_SECONDS):
        return last.files[1:]
    done = dump(config, proc, host)
    if done.code:
        found = None
        trouble = "" if NO_RESOURCES in done.words else message(done)
    else:
        found = parse_dump(done.out, config.res)
        trouble = ""
    last.files = (host.monotonic(), found, trouble)
    return found, trouble


def _marked(marks: Marks, text: str | None, resource: Resource | None, dropped: str) -> tuple[Split | None, tuple[int, ...]]:
    """Return the marks after this check: it leaves one where it sees a split brain, and removes those that no longer hold."""
    resyncing = marks.resyncing(volume.number for volume in resource.volumes) if resource else ()
    if resource is not None and all_same(resource):
        # A mark that this process may not remove is ignored while all copies are identical.
        with contextlib.suppress(ApplyError):
            marks.lift_resync(resyncing)
            if text is not None:
                marks.lift_split(text)
        return None, ()
    found = parse_split(text) if text is not None else None
    if SPLIT in dropped and (found is None or not found.known):
        found = Split()
        # Without the mark it is known all the same, as long as the kernel's log has it.
        with contextlib.suppress(ApplyError):
            found = parse_split(marks.note_split(known=True))
    return found, resyncing


def _dropped(config: Config, resource: Resource | None, host: Host) -> str:
    if resource is None or not any(peer.connection == STANDALONE for peer in resource.copies):
        return ""
    try:
        log = host.run(("dmesg",), SECONDS).out
    except ApplyError:
        # The reason is missing then; that it is StandAlone is known without.
        return ""
    return parse_reason(log, config.res, tuple(volume.minor for volume in resource.volumes))


def _metadata(config: Config, resource: Resource | None, configured: Configured | None, local: str, host: Host) -> tuple[Metadata, ...]:
    """Only before `up`, and of disks that are not UpToDate. Not of a Primary: a failed disk would hang whoever reads it."""
    here = next((host for host in configured.hosts if host.host == local), None) if configured else None
    if here is None or (resource is not None and (resource.primary or all(volume.disk == UP_TO_DATE for volume in resource.volumes))):
        return ()
    disks = dict(zip(here.numbers, here.disks)) if here.numbers else dict(enumerate(here.disks))
    numbers = [volume.number for volume in resource.volumes] if resource else list(disks)
    found: list[Metadata] = []
    for number in numbers:
        if disks.get(number, "") == NO_DISK or (resource is None and not disks[number]):
            continue
        try:
            done = ask(host, (config.drbdadm, "get-gi", f"{config.res}/{number}"))
        except ObserveError as error:
            return (*found, Metadata(number, "unknown", str(error)))
        found.append(parse_generations(done.out, without_noise(done) if done.code else "", number, done.code))
    return tuple(found)


def _lineage(config: Config, noted: Noted, local: str, apart: bool, host: Host) -> Lineage:
    """Read only when this node is recorded as fenced (which a resync ends), or a peer that has not been met since."""
    needed = any(node == local or apart for node, _ in noted)
    return lineage_of(config.res, host, config.drbdadm) if needed else Lineage()
