"""What an operator reads about a volume: warnings and facts. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.planner.types import Facts
from osvc_ha.systems.volumes.config import Config, Kind
from osvc_ha.systems.volumes.state import Actual, CephFs, Desired, Volume
from osvc_ha.systems.volumes.state.servers import SHOWN

from .mounted import is_ours

FULL = 97


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the warnings."""
    config = desired.config
    found = list(_of_mount(actual, config)) if is_ours(actual, config) else []
    if config.kind is Kind.LOCAL and desired.moves:
        found.append(f"{config.device} is only on {desired.local}, so its data does not move with {config.path or 'the service'}")
    if actual.volume is not None:
        found += _of_volume(actual.volume)
    if actual.cephfs is not None:
        found += _of_cephfs(actual.cephfs)
    return tuple(found)


def by_hand(config: Config) -> str:
    """Return a damaged filesystem, with the command to repair it by hand."""
    program = "xfs_repair" if config.kind is Kind.XFS else "fsck.ext4"
    name = "xfs_repair" if config.kind is Kind.XFS else "fsck"
    return f"{config.device} is damaged and needs {name} by hand: `{program} {config.device}`, while the service is stopped"


def no_quorum(volume: Volume | None) -> str:
    """Return which bricks are down, if that makes files unusable, as a sentence, or ""."""
    up = None if volume is None or not volume.started else volume.up
    if volume is None or up is None:
        return ""
    for group in volume.groups:
        if not group.writable(up):
            down = [brick for brick in group.bricks if brick not in up]
            servers = list(dict.fromkeys(brick.partition(":/")[0] for brick in down))
            named = " and ".join(filter(None, (", ".join(servers[:-1]), servers[-1])))
            which = f"bricks on {named} are down" if len(down) > 1 else f"the brick on {named} is down"
            return f"{volume.name}: no quorum: {which}; {group.needed} of {len(group.bricks)} are needed to read and write"
    return ""


def _of_mount(actual: Actual, config: Config) -> Iterator[str]:
    if actual.answer.alone:
        whose = config.monitors or f"those that {config.ceph_conf} names"
        yield (
            f"the monitors of CephFS ({whose}) do not answer; existing mounts still work, new ones fail; "
            "see `ceph -s`, and ceph-mon on those nodes"
        )
    if actual.errors:
        yield (
            f"{config.device} has {actual.errors} filesystem errors since its last check; "
            f"stop the service, then run `e2fsck -f {config.device}`"
        )
    if actual.answer.used >= FULL:
        yield f"{actual.place.path} is {actual.answer.used} % full"
    if config.kind.block and actual.device.trouble:
        yield f"{actual.device.trouble}, although it is mounted"


def _of_volume(volume: Volume) -> Iterator[str]:
    if not volume.started:
        yield f"Gluster volume {volume.name} is not started; run `gluster volume start {volume.name}`"
        return
    for brick in volume.down:
        yield f"brick {brick} of {volume.name} is down"
    if volume.pending:
        yield f"{volume.name}: {volume.pending} entries are not healed yet"
    if volume.split:
        shown = " ".join(volume.split_files[:SHOWN]) or "see `gluster volume heal " + volume.name + " info split-brain`"
        more = f" and {len(volume.split_files) - SHOWN} more" if len(volume.split_files) > SHOWN else ""
        yield f"{volume.name}: {volume.split} entries are in split-brain and cannot be read: {shown}{more}; choose a copy for each"


def _of_cephfs(found: CephFs) -> Iterator[str]:
    if found.missing or not found.ranks:
        yield f"CephFS {found.name} is not fully served: {' '.join(found.missing) or 'no metadata server'}"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return what is mounted, how full it is, and what its servers say."""
    return tuple(_facts(actual, desired.config))


def _facts(actual: Actual, config: Config) -> Iterator[tuple[str, str]]:
    if actual.mount is not None:
        yield "mounted", f"{actual.mount.source} at {actual.place.path}, {actual.mount.fstype}, {'ro' if actual.mount.read_only else 'rw'}"
    if actual.answer.used >= 0:
        yield "used", f"{actual.answer.used} %"
    volume = actual.volume
    if volume is not None:
        up = "unknown" if volume.up is None else str(len(volume.bricks) - len(volume.down))
        yield "bricks up", f"{up} of {len(volume.bricks)}"
        yield "quorum", f"{volume.quorum}, {volume.groups[0].needed if volume.groups else 0} bricks of {_size(volume)} needed to write"
        yield "to heal", "unknown" if volume.pending is None else str(volume.pending)
        yield "split-brain", "unknown" if volume.split is None else str(volume.split)
    if actual.cephfs is not None:
        yield "metadata servers", ", ".join(f"{server} {state}" for server, state in actual.cephfs.ranks) or "none"
        yield "standbys", str(actual.cephfs.standbys)
        yield "clients", str(actual.cephfs.clients)
    if actual.unheard:
        yield "servers", f"no answer: {actual.unheard}"


def _size(volume: Volume) -> int:
    return len(volume.groups[0].bricks) if volume.groups else 0
