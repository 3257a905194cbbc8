"""The DRBD scenes: one node writes to a volume, which is then moved, killed or cut off. Real DRBD between User-Mode-Linux nodes.

A scene acts as OpenSVC: it starts the driver on a node where a cluster with a majority would start the service. The driver, the fence
handler and DRBD decide the rest.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from osvc_ha.admin.drill.ledger import Summary
from osvc_ha.planner.errors import ApplyError

from .report import SceneResult
from .uml.drbd import DrbdLab

# The size of a number shows its scene and the node that wrote it.
SCENE_NUMBERS = 1_000_000
SIDE_NUMBERS = 500_000
PROMOTION_SECONDS = 60.0
RESYNC_SECONDS = 60.0
MOVED = "Primary/Secondary"


@dataclass(frozen=True)
class DrbdScene:
    """A scene: its name, the fault, and the usual outage in seconds, at most. A longer one gets a remark.

    act: the fault; gets the lab, the writing node and the other one. The outage starts with its call.
    after: repairs the first node when the other one writes.
    """

    name: str
    act: Callable[[DrbdLab, str, str], None]
    after: Callable[[DrbdLab, str, str], None]
    outage: float


def play(lab: DrbdLab, scene: DrbdScene, number: int, writer: str = "n1", other: str = "n2") -> SceneResult:
    """Write on one node, inject the fault, write on the other, repair the first, resync, and count."""
    first = number * SCENE_NUMBERS
    done = lab.promote(writer)
    if done.code:
        raise ApplyError(f"{writer}: cannot be promoted although its peer is connected: {done.words}")
    lab.start_writer(writer, first)
    began = time.monotonic()
    scene.act(lab, writer, other)
    _take_over(lab, other, first + SIDE_NUMBERS)
    outage = time.monotonic() - began
    late = _written(lab, writer, first)
    scene.after(lab, writer, other)
    wrote_on = len(_written(lab, writer, first) - late)
    lab.await_good(RESYNC_SECONDS)
    acknowledged = _written(lab, "n1", first) | _written(lab, "n2", first)
    lost = len(acknowledged - lab.held(other))
    roles = lab.drbd(other, "role")
    lab.demote(other)
    return judge(scene, outage, len(acknowledged), lost, wrote_on, roles)


def judge(scene: DrbdScene, outage: float, acknowledged: int, lost: int, wrote_on: int, roles: str) -> SceneResult:
    """Judge one scene.

    wrote_on: what the old node acknowledged after the new node's first write. roles: of the new node and the old one, in the end.
    """
    reasons = []
    if lost:
        reasons.append(f"{lost} acknowledged writes are lost")
    if wrote_on:
        reasons.append(f"two writers: the old one acknowledged {wrote_on} more writes")
    if roles != MOVED:
        reasons.append(f"the roles of the new node and the old one are {roles or 'unknown'}, not {MOVED}")
    events = ("the other node is Primary, and the old one is its Secondary",) if roles == MOVED else ()
    remarks = (f"the writer waited {outage:.2f} s (usual: up to {scene.outage:g} s)",) if outage > scene.outage else ()
    seen = Summary(1, None, outage, 0.0, 0, acknowledged, 0, lost, 0, {"ok": acknowledged})
    return SceneResult(scene.name, seen, not reasons, "; ".join(reasons), events, remarks)


def _written(lab: DrbdLab, name: str, first: int) -> frozenset[int]:
    return frozenset(number for number in lab.acknowledged(name) if number >= first)


def _take_over(lab: DrbdLab, name: str, first: int) -> None:
    """Try repeatedly until DRBD allows the promotion, as OpenSVC does."""
    give_up = time.monotonic() + PROMOTION_SECONDS
    while (done := lab.promote(name)).code:
        if time.monotonic() > give_up:
            raise ApplyError(f"{name}: could not be promoted within {PROMOTION_SECONDS:g} s: {done.words}")
    lab.start_writer(name, first)


def _dead(lab: DrbdLab, name: str, other: str) -> None:
    lab.nodes[name].kill()
    lab.await_alive(other, other, "n3")


def _cut_off(lab: DrbdLab, name: str, other: str) -> None:
    lab.cut(name)
    lab.await_alive(other, other, "n3")


def _move(lab: DrbdLab, name: str, other: str) -> None:
    lab.demote(name)


def _stays(lab: DrbdLab, name: str, other: str) -> None:
    """It is there, and Secondary."""


def _boot(lab: DrbdLab, name: str, other: str) -> None:
    lab.boot(name)
    lab.nodes[name].must("drbdadm up r0")


def _reconnect(lab: DrbdLab, name: str, other: str) -> None:
    lab.heal()
    lab.await_parted()
    lab.bring_back(name)


DRBD_SCENES: tuple[DrbdScene, ...] = (
    DrbdScene("DRBD: OpenSVC moves the volume (planned)", _move, _stays, 5.0),
    DrbdScene("DRBD: the node that writes loses power", _dead, _boot, 30.0),
    DrbdScene("DRBD: the node that writes is cut off", _cut_off, _reconnect, 30.0),
)
