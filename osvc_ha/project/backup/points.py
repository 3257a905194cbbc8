"""Restore points, among the snapshots of a repository.

Each folder and store of a point has one snapshot for each of its layers. The manifest is saved last, so a point without one is not whole.
An image is saved once, for all points that name it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from osvc_ha.plugins.backups import retention
from osvc_ha.project.plan.record import Place

from .restic import Snapshot

MANIFEST = "manifest"
# The names of tags. NUMBER orders the points, because a clock may jump.
POINT = "point"
NUMBER = "number"
BYTES = "bytes"
IMAGE = "image"
LACKS = "lacks"
TIME = "%Y%m%dT%H%M%S"


class Point(NamedTuple):
    """Describes a restore point. manifest: the id of that snapshot. is_whole: no node with a part of it was down."""

    number: int
    name: str
    size: int
    images: Sequence[str]
    is_whole: bool
    manifest: str

    @property
    def time(self) -> float:
        """When it was begun."""
        return datetime.strptime(self.name, f"{TIME}%z").timestamp()


def name_point(now: float) -> str:
    """Return the name of a point that begins now."""
    return f"{datetime.fromtimestamp(now, UTC):{TIME}}Z"


def name_place(place: Place) -> str:
    """Return the name of a folder or a store in a repository. It stays the same from point to point."""
    where = place.node + place.target
    return f"{place.container}.{hashlib.sha256(where.encode()).hexdigest()[:8]}"


def name_image(identity: str) -> str:
    """Return the name of an image in a repository."""
    return f"{IMAGE}.{identity.removeprefix('sha256:')[:16]}"


def list_points(snapshots: Sequence[Snapshot]) -> list[Point]:
    """Return the points, the newest last."""
    manifests = (one for one in snapshots if one.host == MANIFEST and one.tags.keys() >= {POINT, NUMBER, BYTES})
    return sorted(
        Point(int(one.tags[NUMBER][0]), one.tags[POINT][0], int(one.tags[BYTES][0]), one.tags.get(IMAGE, ()), LACKS not in one.tags, one.id)
        for one in manifests
    )


def list_layers(name: str, point: Point, snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the snapshots of one folder or store, the lowest first."""
    own = {one.host: one for one in snapshots if point.name in one.tags.get(POINT, ()) and one.host.rpartition(".")[0] == name}
    return [own[host] for host in sorted(own, key=lambda host: int(host.rpartition(".")[2]))]


def list_own(points: Sequence[Point], snapshots: Sequence[Snapshot]) -> Iterator[Snapshot]:
    """Yield the snapshots that these points need."""
    names = {point.name for point in points}
    images = {image for point in points for image in point.images}
    for snapshot in snapshots:
        if snapshot.host.startswith(f"{IMAGE}."):
            if snapshot.host in images:
                yield snapshot
        elif names.intersection(snapshot.tags.get(POINT, ())):
            yield snapshot


def choose_kept(points: Sequence[Point], keep: int) -> list[Point]:
    """Return the points that stay. Only a whole one stands for its day or its week."""
    return retention.choose_kept(points, keep, lambda point: point.is_whole)


def list_outdated(snapshots: Sequence[Snapshot], keep: int) -> list[Snapshot]:
    """Return our snapshots that no kept point needs. Those of failed backups are among them."""
    needed = {one.id for one in list_own(choose_kept(list_points(snapshots), keep), snapshots)}
    return [one for one in snapshots if POINT in one.tags and one.id not in needed]
