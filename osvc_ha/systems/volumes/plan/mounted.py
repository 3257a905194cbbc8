"""Is the right thing mounted at the mount point, and does it answer? Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Step
from osvc_ha.planner.values import same_host
from osvc_ha.systems.volumes.config import CEPH_NAME, Config, Kind
from osvc_ha.systems.volumes.state import Actual, Mount


def is_ours(actual: Actual, config: Config) -> bool:
    """Recognise our mount by device, volume or folder.

    Where that is unknown, it counts as ours, because a stop that leaves it mounted would be worse.
    """
    mount = actual.mount
    if mount is None:
        return False
    if config.kind.fstype and mount.fstype != config.kind.fstype:
        return False
    if config.kind.block:
        return _same_device(mount, actual.device.number, config.device)
    if config.kind is Kind.GLUSTERFS:
        return _same_volume(mount.source, config)
    if config.kind is Kind.CEPH:
        return _same_cephfs(mount.source, config)
    if config.kind is Kind.CEPH_FUSE:
        return _same_root(actual.client.argv, config)
    return actual.answer.same


def _same_device(mount: Mount, number: str, device: str) -> bool:
    if number:
        return mount.device == number and mount.root == "/"
    # The device is gone. A name can still be compared, a tag cannot.
    return mount.source == device or "=" in device


def _same_volume(source: str, config: Config) -> bool:
    if not config.volume:
        return source == config.device
    server, _, rest = source.rpartition(":")
    # Any of its servers may have been the first once; another cluster may have a volume of that name.
    return "/" + rest.lstrip("/") == config.folder and any(same_host(server, peer) for peer in config.servers)


def _same_cephfs(source: str, config: Config) -> bool:
    """The kernel shows the device as mount.ceph gave it, which writes the new form (Ceph 17) whatever it was given."""
    named = CEPH_NAME.match(source)
    if named:
        filesystem = named.group(3)
        folder = named.group(4)
        return folder.strip("/") == config.folder.strip("/") and config.ceph_filesystem in ("", filesystem)
    return source.rpartition(":/")[2].strip("/") == config.folder.strip("/")


def _same_root(client: tuple[str, ...], config: Config) -> bool:
    """ceph-fuse has its folder nowhere but on its command line, ours with -r."""
    if not client:
        return True
    return _option(client, "-r", "--client_mountpoint", "/") == config.folder and (
        not config.ceph_filesystem or _option(client, "--client_fs", "--client_mds_namespace", "") == config.ceph_filesystem
    )


def _option(argv: tuple[str, ...], name: str, other: str, default: str) -> str:
    for at, word in enumerate(argv):
        for each in (name, other):
            if word == each and at + 1 < len(argv):
                return argv[at + 1]
            if word.startswith(f"{each}="):
                return word.partition("=")[2]
    return default


# After an eviction, ceph-fuse says ENOENT for its own root and ESHUTDOWN for a write (16.2), the kernel's client EIO, EACCES or
# ESHUTDOWN; a FUSE mount whose process died says ENOTCONN. EIO, EUCLEAN, ESHUTDOWN: ext4 or xfs has been shut down.
GIVEN_UP = frozenset({"ENOTCONN", "ESHUTDOWN", "EPERM", "EACCES", "ENOENT", "EIO", "ECONNABORTED", "ESTALE", "EREMOTEIO"})
SHUT_DOWN = frozenset({"EIO", "ESHUTDOWN", "EUCLEAN", "EROFS"})


def is_cut_off(actual: Actual, config: Config) -> bool:
    """Will it fail until it is mounted again?"""
    if config.kind.block:
        return actual.answer.error in SHUT_DOWN
    if config.kind is Kind.GLUSTERFS:
        # A client that lives has lost its servers, or their quorum, and finds them again.
        return actual.answer.error in GIVEN_UP and not actual.client.pid
    return config.kind.is_ceph and actual.answer.error in GIVEN_UP


def what_is_there(mount: Mount) -> str:
    """Return a mount that is not ours, in words."""
    part = f" (its folder {mount.root})" if mount.root != "/" else ""
    return f"{mount.source}{part}, {mount.fstype},"


def hangs(actual: Actual, config: Config) -> str:
    """Return the warning of a mount that does not answer."""
    stuck = f" (process {actual.answer.stuck} waits in the kernel)" if actual.answer.stuck else ""
    return f"{actual.place.path} has not answered within {config.probe_seconds} s{stuck}"


def ended(actual: Actual, kills: bool) -> str:
    """Return the processes that would be ended, as the end of a sentence."""
    return f"; kill_holders ends {'; '.join(actual.holders)}" if kills and actual.holders else ""


def are(things: tuple[str, ...]) -> str:
    """Return the verb for so many."""
    return "is" if len(things) == 1 else "are"


def resolve(config: Config, why: str) -> Step:
    """Return a step that guard refuses, because only a person can go on. Its sentence is the status line."""
    return Step("resolve", config.mount, why)
