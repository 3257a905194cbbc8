"""Remove the records of fenced nodes, once all nodes have the same data again."""

from __future__ import annotations

import shlex
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Optional, Tuple

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import all_same, state_of

from .marks import Fenced, Marks
from .programs import over, whereabouts
from .reading import look
from .witness import Eyes

LOOK_SECONDS = 5.0
REMOTE_SECONDS = 10.0


@dataclass(frozen=True)
class Reach:
    """How to find and ask the other nodes."""

    snapshot: Optional[Path]
    remote: str
    program: str


def refusal(config: Config, local: str, host: Host) -> str:
    """Why no record may be removed now, as this node's DRBD sees it, or ""."""
    actual = look(config, local, host)
    if actual.resource is None:
        return f"{config.res} is not up on {local}, so the state of its copies is unknown; run this on a node where it is up"
    if all_same(actual.resource):
        return ""
    why = f"{state_of(actual, actual.resource)}; the record may be all that prevents a promotion of old data"
    return f"{why}: connect the nodes, and the end of the resync removes it"


def unfence(resource: str, nodes: Tuple[str, ...], notes: Path, reach: Optional[Reach], host: Host) -> Tuple[str, ...]:
    """Here, then (unless ``reach`` is None) on every other node. Returns a sentence for each node where it failed.

    A failure does no harm: the generation of the data shows that the record is old (marks.py), and the mark of a split brain is removed
    by the first look that sees all copies identical.
    """
    for gone in nodes:
        Fenced(resource, host, notes).remove(gone)
    Marks(Config(path="", res=resource), host, notes).lift_split()
    if reach is None:
        return ()
    failed = []
    cluster = Eyes(reach.snapshot, host).insist(time.monotonic() + LOOK_SECONDS)
    words = shlex.join((reach.program, "drbd", "unfence", resource, *nodes, "--here", "--resynced"))
    for name in cluster.nodes:
        if name == cluster.local:
            continue
        try:
            done = host.run(over(reach.remote, whereabouts(cluster, name), words), seconds=REMOTE_SECONDS)
        except HaError as error:
            failed.append(f"{name}: {error}")
            continue
        if done.code:
            failed.append(f"{name}: {done.words}")
    return tuple(failed)
