"""What a node remembers of a resource in files: who is fenced from it, that it had a split brain, that a resync to it has begun.

``/var/lib/osvc_ha/drbd/RES.fenced``: a line for each fenced node, with the generation (the current UUID) of the data that both nodes had
then. plan/fence_peer.py (theory, 3) says why. A resync gives the fenced node another generation. So a record that was not removed, because
its node was off at the time, is recognised as old by the node itself.
``/var/lib/osvc_ha/drbd/RES.split-brain``: both nodes wrote while disconnected, and nobody has decided yet. It outlives a reboot, as the two
histories do; the kernel's log does not.
``RUNTIME_DIR/RES.resync-VOLUME``: a resync to this node has begun. What a crash leaves of it goes with the reboot.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.state.metadata import Lineage, parse_lineage
from osvc_ha.systems.drbd.state.status import render_split

# It must outlive a reboot.
NOTES = Path("/var/lib/osvc_ha/drbd")
LOCK_SECONDS = 2.0
# (node, generation) of each.
Noted = frozenset[tuple[str, str]]


class Fenced:
    """The nodes that are fenced from one resource, as this node has recorded them."""

    def __init__(self, resource: str, host: Host, directory: Path | None = None) -> None:
        folder = directory or NOTES
        self._file = folder / f"{resource}.fenced"
        self._lock = folder / f"{resource}.lock"
        self._host = host

    def read(self) -> Noted:
        """Return all of them. ObserveError when the file exists and cannot be read."""
        lines = (self._host.read(self._file) or "").splitlines()
        return frozenset((node, generation.strip()) for node, _, generation in (line.partition(" ") for line in lines) if node)

    def add(self, node: str, by: str, lineage: Lineage) -> bool:
        """Record ``node``. False when ``by``, whose data ``lineage`` is, is fenced itself: of two that fence each other, the first wins.

        Under a lock, because here two majorities meet. An older record of the node stays, for it may still have that data; an older
        one of ``by``, which was resynced since, is removed.
        """
        with self._host.lock(self._lock, LOCK_SECONDS):
            noted = self.read()
            if is_fenced(noted, by, lineage):
                return False
            self._save(noted, frozenset(note for note in noted if note[0] != by) | {(node, lineage.noted)})
        return True

    def remove(self, node: str) -> None:
        """The node was resynced."""
        with self._host.lock(self._lock, LOCK_SECONDS):
            noted = self.read()
            self._save(noted, frozenset(note for note in noted if note[0] != node))

    def _save(self, before: Noted, noted: Noted) -> None:
        if noted != before:
            self._host.replace(self._file, "".join(f"{node} {generation}\n" for node, generation in sorted(noted)))


def is_fenced(noted: Noted, node: str, lineage: Lineage) -> bool:
    """Is that node, whose data ``lineage`` is, still fenced? It is if its generations are unknown.

    It also is if only one of its volumes is as old as the record, and if it wrote alone all the same (``drbdadm resume-io``): then
    the generation before that is the recorded one.
    """
    now = lineage.current | lineage.before
    found = [frozenset(then.split(",")) for name, then in noted if name == node]
    return any(not now or then == {""} or then & now for then in found)


def is_outdone(noted: Noted, node: str, lineage: Lineage) -> bool:
    """Was that node fenced from the very data that is here, whose lineage this is? Then it has nothing newer.

    A record that outlived a resync proves nothing: after the resync both nodes had the same data, with newer generations.
    """
    now = lineage.current | lineage.before
    found = [frozenset(then.split(",")) for name, then in noted if name == node]
    return any(then <= now for then in found if then != {""})


def lineage_of(resource: str, host: Host, drbdadm: str = "drbdadm") -> Lineage:
    """Return the generations of this node's data. Empty when they are unknown."""
    try:
        done = host.run((drbdadm, "get-gi", resource))
    except ApplyError:
        return Lineage()
    return parse_lineage(done.out) if done.code == 0 else Lineage()


class Marks:
    """The marks of a split brain and of a running resync. DRBD's handlers (hooks/drbd-*) and our own checks leave them."""

    def __init__(self, config: Config, host: Host, directory: Path | None = None) -> None:
        self.file = (directory or NOTES) / f"{config.res}.split-brain"
        self._resync = f"{config.runtime_dir}/{config.res}.resync-"
        self._host = host

    def split(self) -> str | None:
        """Return the text of the mark of a split brain, None without one. ObserveError when it exists and cannot be read."""
        return self._host.read(self.file, lossy=True)

    def note_split(self, known: bool) -> str:
        """Leave one; its text. ApplyError when it cannot be written."""
        text = render_split(datetime.fromtimestamp(self._host.now(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ"), known)
        self._host.replace(self.file, text)
        return text

    def lift_split(self, text: str = "") -> None:
        """All copies are identical, or a person has decided. text: remove it only if it still says this, because a newer one stays."""
        with contextlib.suppress(ObserveError):
            if text and self.split() != text:
                return
        self._host.remove(self.file)

    def resyncing(self, volumes: Iterable[int]) -> tuple[int, ...]:
        """Return the volumes to which a resync has begun and, as far as DRBD's handlers reported, not ended."""
        return tuple(number for number in volumes if self._host.read(Path(f"{self._resync}{number}"), lossy=True) is not None)

    def lift_resync(self, volumes: Iterable[int]) -> None:
        """All copies are identical: the handler that reports the end was not run."""
        for number in volumes:
            self._host.remove(Path(f"{self._resync}{number}"))
