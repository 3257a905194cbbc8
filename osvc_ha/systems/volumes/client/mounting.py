"""Mounting, each kind by its own program."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.host import Completed, Host
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.volumes.config import CEPH_NAME, Config, Kind
from osvc_ha.systems.volumes.plan.status import by_hand, no_quorum

from . import servers
from .looking import damage_of, folder_of, touch

# Checking a filesystem before it is mounted, and making one.

# fsck(8): 1, errors were corrected; 2, and the system should be rebooted, which is about a mounted root.
MENDED = 1 | 2
DIRTY = "valuable metadata changes in a log"


def check(config: Config, step: Step, host: Host) -> None:
    """Check the filesystem by its own program, as far as the keyword fsck lets it."""
    if config.kind is Kind.XFS:
        _read_xfs(config, host)
    else:
        _preen(config, host)


def _preen(config: Config, host: Host) -> None:
    """-p repairs what is safe, and says 4 for what a person has to decide."""
    force = ["-f"] if config.fsck == "force" else []
    done = host.run(["fsck.ext4", *force, "-p", config.device], seconds=config.fsck_timeout)
    if done.code & 4:
        remember(config, last_of(done), host)
        raise ApplyError(f"{by_hand(config)}; fsck.ext4 -p says: {last_of(done)} (exit code {done.code})")
    if done.code & ~MENDED:
        raise ApplyError(f"fsck.ext4 -p {config.device}: {last_of(done)} (exit code {done.code}); see what uses it")


def remember(config: Config, words: str, host: Host) -> None:
    """Keep the result for the status, until the filesystem has changed. If it cannot be written, the next start checks again."""
    with contextlib.suppress(ApplyError, ObserveError):
        digest = touch(config, host, superblock=True).device.superblock
        host.replace(damage_of(config), f"{digest}\n{words}\n", 0o600)


def _read_xfs(config: Config, host: Host) -> None:
    """-n changes nothing. With a journal that is still to be replayed its complaints mean nothing, and mounting replays it."""
    done = _run_in_english(["xfs_repair", "-n", config.device], config.fsck_timeout, host)
    if done.code and DIRTY not in done.out + done.err:
        raise ApplyError(f"{by_hand(config)}; xfs_repair -n says: {last_of(done)} (exit code {done.code})")


def _run_in_english(argv: list[str], seconds: float, host: Host) -> Completed:
    """Run a check. Only its words tell a journal that is still to be replayed from damage, and it has translations."""
    return host.run(argv, seconds, env={**os.environ, "LC_ALL": "C"})


def last_of(done: Completed) -> str:
    """Return the last lines that a program printed."""
    lines = [line.strip() for line in (done.out + "\n" + done.err).split("\n") if line.strip()]
    return " / ".join(lines[-4:]) or "no output"


def make(config: Config, step: Step, host: Host) -> None:
    """Make a filesystem, by a program that refuses where it finds one."""
    # mkfs.ext4 asks before it overwrites, and without a terminal it does not; mkfs.xfs refuses.
    done = host.run([f"mkfs.{config.kind.value}", "-q", config.device], seconds=config.fsck_timeout)
    if done.code:
        raise ApplyError(f"mkfs.{config.kind.value} {config.device}: {done.words}")


# mount(8): 32, it failed; then ext4 and xfs say why in the kernel's log alone.
FAILED = 32
LOOK_SECONDS = 60
UNREPLAYED = re.compile(r"skipping journal recovery|valuable metadata changes in a log")


def make_directory(config: Config, step: Step, host: Host) -> None:
    """Make the mount point, and the directories above it."""
    done = host.run(["mkdir", "-p", "-m", "0755", step.on])
    if done.code:
        raise ApplyError(f"mkdir {step.on}: {done.words}")


def mount(config: Config, step: Step, host: Host) -> None:
    """Mount it at ``step.on``."""
    done = host.run(ARGV[config.kind](config, step.on, host), seconds=config.mount_timeout)
    if done.code:
        raise ApplyError(f"{config.device}: {_words(done)}{_more(config, step.on, done, host)}")


def _words(done: Completed) -> str:
    return " / ".join(line.strip() for line in done.words.split("\n") if line.strip())


def _more(config: Config, place: str, done: Completed, host: Host) -> str:
    """Return what mount itself does not say."""
    if config.kind.block and done.code == FAILED:
        with contextlib.suppress(ApplyError):
            found = host.run(["blkid", "-p", "-o", "value", "-s", "TYPE", config.device]).out.strip()
            if found and found != config.kind.value:
                return f"; it holds {found}, not {config.kind.value}: correct kind or device"
            if found:
                return _damaged(config, host)
            else:
                return "; it holds no filesystem: format=true lets `provision` make one"
    if config.kind is Kind.GLUSTERFS:
        lacks = no_quorum(servers.ask_gluster(config, host)[0]) if config.volume and config.health else ""
        if lacks:
            return f"; {lacks}"
        log = Path("/var/log/glusterfs") / (place.strip("/").replace("/", "-") + ".log")
        with contextlib.suppress(ObserveError):
            errors = [line for line in (host.read(log, lossy=True) or "").split("\n") if "] E [" in line or "] C [" in line]
            return f"; {log}: {errors[-1].rpartition('] ')[2].strip()}" if errors else f"; see {log}"
    return ""


def _damaged(config: Config, host: Host) -> str:
    """For a damaged filesystem, mount reports a wrong type or a bad option. A check that changes nothing shows the damage."""
    look = ["xfs_repair", "-n"] if config.kind is Kind.XFS else ["fsck.ext4", "-f", "-n"]
    done = _run_in_english([*look, config.device], min(LOOK_SECONDS, config.fsck_timeout), host)
    # A journal that is still to be replayed makes every check a complaint.
    if not done.code or UNREPLAYED.search(done.out + done.err):
        return ""
    if config.kind is Kind.EXT4:
        remember(config, last_of(done), host)
    return f"; {by_hand(config)}; {' '.join(look)} says: {last_of(done)}"


def _plain(config: Config, place: str, host: Host) -> list[str]:
    # By itself ext4 writes on after an error, and spreads the damage. Of two such options the later one counts.
    safe = ("errors=remount-ro",) if config.kind is Kind.EXT4 else ()
    return ["mount", "-t", config.kind.value, *_options(*safe, *config.options), config.device, place]


def _gluster(config: Config, place: str, host: Host) -> list[str]:
    backup = [f"backup-volfile-servers={':'.join(config.backup_servers)}"] if config.backup_servers else []
    return ["mount", "-t", "glusterfs", *_options(*backup, *config.options), config.device, place]


def _ceph(config: Config, place: str, host: Host) -> list[str]:
    """mount.ceph reads the key from the file, and hands it to the kernel alone."""
    named = bool(CEPH_NAME.match(config.device))
    words = [f"conf={config.ceph_conf}"] if named else [f"name={config.ceph_user}", f"conf={config.ceph_conf}"]
    if config.key_file:
        read_secret("key_file", Path(config.key_file), host, f"it should hold the key of client.{config.ceph_user}, and nothing else")
        words.append(f"secretfile={config.key_file}")
    if config.ceph_filesystem and not named:
        words.append(f"fs={config.ceph_filesystem}")
    device = config.device if named else f"{config.monitors}:{config.folder}"
    return ["mount", "-t", "ceph", *_options(*words, *config.options), device, place]


def _ceph_fuse(config: Config, place: str, host: Host) -> list[str]:
    words = ["ceph-fuse", "--id", config.ceph_user, "-c", config.ceph_conf, f"--client_mount_timeout={config.mount_timeout}"]
    # Without its monitors, a process that asks how full it is would wait in the kernel, and keep the mount busy.
    words.append("--rados_mon_op_timeout=2")
    if config.key_file:
        read_secret("key_file", Path(config.key_file), host, f"it should be a keyring with client.{config.ceph_user}")
        words += ["--keyring", config.key_file]
    words += ["-m", config.monitors] if config.monitors else []
    words += ["--client_fs", config.ceph_filesystem] if config.ceph_filesystem else []
    words += ["-r", config.folder] if config.folder != "/" else []
    return [*words, place, *_options(*config.options)]


def _bind(config: Config, place: str, host: Host) -> list[str]:
    return ["mount", "--bind", *_options(*config.options), folder_of(config, host), place]


def _options(*words: str) -> list[str]:
    return ["-o", ",".join(words)] if words else []


ARGV: Mapping[Kind, Callable[[Config, str, Host], list[str]]] = {
    Kind.EXT4: _plain,
    Kind.XFS: _plain,
    Kind.GLUSTERFS: _gluster,
    Kind.CEPH: _ceph,
    Kind.CEPH_FUSE: _ceph_fuse,
    Kind.LOCAL: _bind,
}


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"check": check, "format": make, "make-directory": make_directory, "mount": mount}
