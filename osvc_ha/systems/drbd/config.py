"""The keywords of a drbd resource, and what they parse to. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.keyword import shaped
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import host

# drbdadm's own rule is wider (drbdadm_scanner.l); this is what survives a file name, a shell and a status line unquoted.
RESOURCE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")
DEVICE = re.compile(r"/dev/drbd[0-9]+\Z")
NODE = re.compile(r"[A-Za-z0-9._-]+\Z")
PER_NODE = re.compile(r"[A-Za-z0-9._-]+=(none|/[A-Za-z0-9._/@+,-]+)\Z")
META = re.compile(r"(internal|/[A-Za-z0-9._/@+,-]+)\Z")
ALGORITHM = re.compile(r"[a-z0-9-]+\Z")
FENCING = re.compile(r"(auto|off)\Z")
SIZE = re.compile(r"[1-9][0-9]{0,5}[MGT]\Z")
OWN = "own"
GUARD = "guard"


def node_name(text: str) -> str:
    """Return a node as OpenSVC spells it, which takes `uname -n` in lower case.

    drbdadm keeps that as it is. What is no host name stays, too.
    """
    try:
        return host(text)
    except ConfigError:
        return text


def _node(written: str) -> str:
    return node_name(shaped(NODE, "node names, separated by spaces")(written))


def _pair(written: str) -> tuple[str, str]:
    node, _, device = shaped(PER_NODE, "node=/dev/... words")(written).partition("=")
    return node_name(node), device


@dataclass(frozen=True)
class Config:
    """The keywords. ``nodes`` empty: the service's scope. ``disks``: (node, device) pairs."""

    path: str = keyword.service("The service that owns the resource, as namespace/kind/name.")
    res: str = keyword.text(
        "The DRBD resource, as the .res names it.",
        RESOURCE,
        "a resource name: letters, digits, dot, dash and underscore, 64 at most",
        required=True,
    )
    mode: str = keyword.choice(
        "own: start promotes and stop demotes. guard: beside the agent's own disk.drbd, which does both; start changes no role, "
        "and refuses with a sentence where that one would go wrong.",
        OWN,
        GUARD,
    )
    config_dir: str = keyword.file("Where the .res files are.", "/etc/drbd.d")
    render: bool = keyword.flag("true: osvc_ha writes the .res from the keywords below. false: an operator does.")
    device: str = keyword.text("For a rendered .res: the DRBD device.", DEVICE, "a device such as /dev/drbd0", "/dev/drbd0")
    disk: str = keyword.file("For a rendered .res: the backing device of every node that `disks` does not name. Required with render.")
    disks: tuple[tuple[str, str], ...] = keyword.many(
        "For a rendered .res: node=device of the nodes whose backing device differs from disk, separated by spaces; on DRBD 9 "
        "node=none for one that only breaks ties. The file is the same on all nodes, so it is not a matter of scoping.",
        _pair,
    )
    disk_file: str = keyword.file("For a node without a spare disk: the file with the data. `disk` then names a free loop device.")
    size: str = keyword.text("The size of a new `disk_file`. A file that exists keeps its size.", SIZE, "a size such as 500M or 10G", "1G")
    meta_disk: str = keyword.text("For a rendered .res: where the metadata is.", META, "internal or a device", "internal")
    port: int = keyword.number("For a rendered .res: the TCP port.", 7789, 1, 65535)
    nodes: tuple[str, ...] = keyword.many(
        "For a rendered .res: the two (DRBD 9: two to sixteen) nodes that hold the data.", _node, "the service's scope", derived=True
    )
    verify_alg: str = keyword.text(
        "For a rendered .res: the checksum of `drbdadm verify`.", ALGORITHM, "a kernel digest, such as crc32c or sha1", "crc32c"
    )
    fencing: bool = keyword.value(
        "auto: a start is refused unless the resource is protected against a split: 8.4 by fencing with a fence-peer "
        "handler, 9 by quorum (or fencing, never both). off: it is not checked, and a rendered .res has neither.",
        lambda written: shaped(FENCING, "auto or off")(written) == "auto",
        "auto",
        type="choice",
        choices=("auto", "off"),
    )
    hooks: str = keyword.folder("For a rendered .res: where the handlers are.", "/usr/share/osvc-ha/hooks")
    secondary_on_stop: bool = keyword.flag(
        "true: stop demotes. false: stop leaves the role, for a service that something else demotes.", True
    )
    passive: bool = keyword.flag("true: start brings it up and connects it, and never promotes: the passive side.")
    connect_timeout: float = keyword.seconds("Seconds start waits for the peers before it decides without them.", 10, 0, 3600)
    wait_sync: float = keyword.seconds(
        "Seconds start waits for a running resync that this node needs. 0: it refuses at once.", 0, 0, 604_800
    )
    promote_timeout: float = keyword.seconds(
        "Seconds one `drbdadm primary` may take; the fence-peer handler answers within it.", 60, 1, 3600
    )
    demote_timeout: float = keyword.seconds("Seconds stop waits for whoever holds the device open.", 5, 0, 3600)
    allow_promote_alone: bool = keyword.flag(
        "true: promote although a peer is not connected and neither known to be gone nor known to be Outdated. For a "
        "disaster, by a person, and to be taken back: whatever the peer wrote is lost."
    )
    provision_alone: bool = keyword.flag(
        "true: provisioning makes an empty disk the source of the first sync without having seen the peers. Only while no other "
        "node holds data of this resource. false: it waits until all peers are connected and as empty."
    )
    drbdadm: str = keyword.program("The drbdadm program.", "drbdadm")
    drbdsetup: str = keyword.program("The drbdsetup program.", "drbdsetup")
    runtime_dir: str = keyword.folder("Where the hooks leave their marks.", "/run/osvc_ha/drbd")

    @property
    def file(self) -> str:
        """The .res of this resource, where the agents' own driver has it too."""
        return f"{self.config_dir}/{self.res}.res"

    def disk_of(self, node: str) -> str:
        """Return the backing device on a node."""
        return dict(self.disks).get(node, self.disk)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    _refuse(config)
    return config


def _refuse(config: Config) -> None:
    who = f"service {config.path}"
    if config.render and not (config.disk or config.disks):
        raise ConfigError(f"{who}: disk is missing; with render=true it is the backing device, such as /dev/vg0/data")
    if len(set(config.nodes)) != len(config.nodes):
        raise ConfigError(f"{who}: nodes={' '.join(config.nodes)!r} names a node twice")
    if config.mode == GUARD and config.render:
        raise ConfigError(f"{who}: render=true with mode=guard; the agent's own disk.drbd writes that .res, so let it, or use mode=own")
    if config.disk_file and not (config.render and re.fullmatch("/dev/loop[0-9]+", config.disk) and not config.disks):
        raise ConfigError(f"{who}: disk_file needs render=true, no disks, and a disk such as /dev/loop100")
    if config.meta_disk == config.disk and config.disk:
        raise ConfigError(f"{who}: meta_disk={config.meta_disk} is also disk; use internal")
