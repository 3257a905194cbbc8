"""The keywords of a volume, and what they parse to. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any

from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.keyword import shaped
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import truth

BLOCK = re.compile(r"/dev/[A-Za-z0-9._/@+:,-]+\Z|(?:UUID|LABEL|PARTUUID|PARTLABEL)=[A-Za-z0-9._:+-]+\Z")
HOST = r"(?:[A-Za-z0-9][A-Za-z0-9._-]*|\[[0-9A-Fa-f:.]+\])"
GLUSTER = re.compile(rf"{HOST}:/?[A-Za-z0-9][A-Za-z0-9_-]*(?:/[A-Za-z0-9._@+=-]+)*\Z|/[A-Za-z0-9._/@+=-]+\.vol\Z")
CEPH = re.compile(
    rf"(?:{HOST}(?::\d+)?(?:,{HOST}(?::\d+)?)*:)?/[A-Za-z0-9._/@+=-]*\Z|[A-Za-z0-9][A-Za-z0-9._-]*@[0-9a-fA-F-]*\.[\w-]+=/[\w./@+=-]*\Z"
)
# mount.ceph(8) of Ceph 17 and later. Without an fsid, ceph.conf has it.
CEPH_NAME = re.compile(r"([A-Za-z0-9][A-Za-z0-9._-]*)@([0-9a-fA-F-]*)\.([A-Za-z0-9][A-Za-z0-9_-]*)=(/[A-Za-z0-9._/@+=-]*)\Z")
LOCAL = re.compile(r"/[A-Za-z0-9._/@+=,-]+\Z|(?:docker|podman):[A-Za-z0-9][A-Za-z0-9_.-]*\Z")
OPTION = re.compile(r"[A-Za-z0-9_.:=@%+/-]+\Z")
SERVER = re.compile(rf"{HOST}\Z")
WORD = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*\Z")


class Kind(Enum):
    """What sort of volume it is."""

    EXT4 = "ext4"
    XFS = "xfs"
    GLUSTERFS = "glusterfs"
    CEPH = "ceph"
    CEPH_FUSE = "ceph-fuse"
    LOCAL = "local"

    @property
    def block(self) -> bool:
        """One writer at a time: a filesystem of its own on a block device."""
        return self in (Kind.EXT4, Kind.XFS)

    @property
    def is_ceph(self) -> bool:
        """CephFS by either client."""
        return self in (Kind.CEPH, Kind.CEPH_FUSE)

    @property
    def fuse(self) -> bool:
        """Its client is a process."""
        return self in (Kind.GLUSTERFS, Kind.CEPH_FUSE)

    @property
    def fstype(self) -> str:
        """The kernel's word for it; "" for whatever a folder is on."""
        return {Kind.GLUSTERFS: "fuse.glusterfs", Kind.CEPH_FUSE: "fuse.ceph-fuse", Kind.LOCAL: ""}.get(self, self.value)


DEVICES: Mapping[Kind, tuple[re.Pattern[str], str]] = {
    Kind.EXT4: (BLOCK, "a block device, such as /dev/drbd0, or UUID=… or LABEL=…"),
    Kind.XFS: (BLOCK, "a block device, such as /dev/drbd0, or UUID=… or LABEL=…"),
    Kind.GLUSTERFS: (GLUSTER, "a volume, such as n1:/v0, or a volfile, such as /etc/glusterfs/v0.vol"),
    Kind.CEPH: (CEPH, "a folder of a CephFS, such as 10.0.0.1,10.0.0.2:/shop or /shop"),
    Kind.CEPH_FUSE: (CEPH, "a folder of a CephFS, such as 10.0.0.1,10.0.0.2:/shop or /shop"),
    Kind.LOCAL: (LOCAL, "a folder, or docker:VOLUME or podman:VOLUME"),
}


def _kind(written: str) -> Kind:
    try:
        return Kind(written)
    except ValueError:
        raise Unfit(f"is not one of {', '.join(kind.value for kind in Kind)}") from None


def _device(written: str, others: Mapping[str, Any]) -> str:
    kind = others["kind"]
    device = shaped(*DEVICES[kind])(written)
    if kind is Kind.GLUSTERFS and not device.startswith("/") and ":/" not in device:
        server, _, volume = device.rpartition(":")
        device = f"{server}:/{volume}"
    return device.rstrip("/") if device.strip("/") and not device.endswith((":/", "=/")) else device


def _kills(written: str) -> str:
    return "always" if written.lower() == "always" else str(truth(written)).lower()


@dataclass(frozen=True)
class Config:
    """The keywords; times in seconds. ``device`` of a Gluster volume is always ``server:/volume``."""

    path: str = keyword.service("The service this is a resource of, as namespace/kind/name.", "this one", required=False)
    kind: Kind = keyword.value(
        "ext4, xfs, glusterfs, ceph (the kernel's client), ceph-fuse, or local (a folder of this node).",
        _kind,
        type="choice",
        choices=tuple(kind.value for kind in Kind),
        required=True,
    )
    device: str = keyword.dependent(
        "What is mounted. ext4, xfs: a block device, UUID=… or LABEL=…. glusterfs: server:/volume, or a volfile. ceph, ceph-fuse: "
        "monitors:/folder, or user@fsid.filesystem=/folder; where they name no monitors, ceph.conf does. "
        "local: a folder, docker:VOLUME or podman:VOLUME.",
        _device,
        required=True,
    )
    mount: str = keyword.file("Where: a directory of its own, made when there is none; no symbolic link.", required=True)
    options: tuple[str, ...] = keyword.many(
        "Mount options, separated by commas. With ro, it is read only.",
        shaped(OPTION, "mount options separated by commas, without spaces"),
        by=",",
    )
    fsck: str = keyword.choice(
        "Before mounting. auto: ext4 by fsck -p, which repairs only what is safe; xfs replays its journal itself. force: ext4 in full, "
        "with -f -p; xfs is read by xfs_repair -n, which repairs nothing. no: none.",
        "auto",
        "no",
        "force",
    )
    fsck_timeout: int = keyword.number("Seconds it may take.", 3600, 1, 864_000, unit="s")
    format: bool = keyword.flag(
        "true: provisioning makes the filesystem on a device that holds nothing. One that holds something is refused."
    )
    allow_not_empty: bool = keyword.flag("true: mount over a directory that has something in it, which is then hidden.")
    backup_servers: tuple[str, ...] = keyword.many(
        "glusterfs: servers to ask for the volume when the first does not answer, separated by spaces.",
        shaped(SERVER, "names or addresses separated by spaces"),
    )
    ceph_user: str = keyword.text("The CephX user, without `client.`.", WORD, "a CephX user without `client.`", "admin")
    key_file: str = keyword.file(
        "Its key (mode 0600): for ceph the key alone, for ceph-fuse a keyring. Empty: where Ceph searches by itself."
    )
    ceph_conf: str = keyword.file("Ceph's configuration.", "/etc/ceph/ceph.conf")
    ceph_filesystem: str = keyword.text("The name of the CephFS. Empty: the cluster's default.", WORD, "the name of a CephFS")
    mount_timeout: int = keyword.number("Seconds mounting and unmounting may take.", 60, 1, 3600, unit="s")
    probe: str = keyword.choice(
        "How the mount is asked whether it answers: read (statfs, and its first entry), or write (a small file, too).", "read", "write"
    )
    probe_seconds: int = keyword.number("Seconds it may take to answer; after that, it hangs.", 5, 1, 600, unit="s")
    health: bool = keyword.flag(
        "Ask Gluster or Ceph about the volume: bricks, quorum, heals; servers. false: only the mount is checked.", True
    )
    health_seconds: int = keyword.number("Seconds each of these questions may take.", 10, 1, 600, unit="s")
    kill_holders: str = keyword.value(
        "true: stop ends the processes that keep the mount busy. false: it names them. always: so does a start that mounts anew.",
        _kills,
        "false",
        type="choice",
        choices=("true", "false", "always"),
    )
    kill_seconds: int = keyword.number("Seconds they have to end after SIGTERM, before SIGKILL.", 10, 0, 3600, unit="s")
    stuck: str = keyword.choice(
        "What stop does with a mount that hangs. refuse: nothing, and say so. abort: cut the kernel off from the client, whose unwritten "
        "data is lost, and unmount. lazy: detach it; whoever has it open goes on.",
        "refuse",
        "abort",
        "lazy",
    )

    @property
    def read_only(self) -> bool:
        """As the options have it: the last word counts."""
        words = [word for word in self.options if word in ("ro", "rw")]
        return bool(words) and words[-1] == "ro"

    @property
    def kills(self) -> bool:
        """Does a stop end who is in the way?"""
        return self.kill_holders != "false"

    @property
    def kills_at_start(self) -> bool:
        """And a start that mounts anew?"""
        return self.kill_holders == "always"

    @property
    def monitors(self) -> str:
        """Ceph's, as given; "" when ceph.conf names them."""
        return "" if CEPH_NAME.match(self.device) else self.device.rpartition(":/")[0]

    @property
    def folder(self) -> str:
        """The part of the volume that is mounted: of a CephFS, or ``/volume/folder`` of Gluster."""
        named = CEPH_NAME.match(self.device) if self.kind.is_ceph else None
        if named:
            return named.group(4)
        return "/" + self.device.rpartition(":/")[2].lstrip("/") if ":/" in self.device else self.device

    @property
    def volume(self) -> str:
        """Gluster's name of the volume; "" for a volfile, which names none."""
        return self.folder.split("/")[1] if self.kind is Kind.GLUSTERFS and ":/" in self.device else ""

    @property
    def servers(self) -> tuple[str, ...]:
        """Gluster's, the first one first."""
        return (self.device.rpartition(":/")[0], *self.backup_servers) if self.volume else ()


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    named = CEPH_NAME.match(config.device) if config.kind.is_ceph else None
    return _checked(replace(config, ceph_user=named.group(1), ceph_filesystem=named.group(3)) if named else config)


def _checked(config: Config) -> Config:
    """Return what no single keyword shows."""
    who = f"service {config.path or '?'}"
    if {"", ".", ".."} & set(config.mount[1:].split("/")):
        raise ConfigError(f"{who}: mount={config.mount!r} is not a plain path: it has a //, a ., a .. or a / at its end")
    if config.kind is Kind.LOCAL and config.device == config.mount:
        raise ConfigError(f"{who}: mount={config.mount!r} is the device itself; a folder needs a mount point of its own")
    secret = next((word for word in config.options if word.startswith("secret=")), "")
    if secret:
        raise ConfigError(f"{who}: options has secret=…, which every user of the node could read; name a file by key_file")
    if config.stuck == "abort" and not (config.kind.fuse or config.kind.is_ceph):
        raise ConfigError(
            f"{who}: stuck=abort ends the client of glusterfs, ceph or ceph-fuse; {config.kind.value} has none: lazy or refuse"
        )
    if config.format and not config.kind.block:
        raise ConfigError(f"{who}: format=true is for ext4 and xfs; {config.kind.value} is made with its own commands")
    if config.backup_servers and not config.volume:
        raise ConfigError(f"{who}: backup_servers={' '.join(config.backup_servers)!r} is for a device such as n1:/v0 of glusterfs")
    return config
