"""Names snapshots, and decides which ones a node needs. Pure.

Snapshots of one name have the same content on all nodes. A stream has only the difference from a snapshot that both ends have.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from itertools import combinations

from osvc_ha.systems.folder.state import Copy, Term

NAME = re.compile(r"(\d+)\.(\w*)\.(\d+)", re.ASCII)


def name_snapshot(copy: Copy) -> str:
    """Return the name of the snapshot with a copy."""
    return f"{copy.term.number}.{copy.term.nonce}.{copy.serial}"


def identify_copy(name: str) -> Copy:
    """Return as much of a snapshot's copy as ``Copy.contains`` asks of its argument."""
    number, nonce, serial = name.split(".")
    return Copy(Term(int(number), "", nonce), int(serial))


def sort_snapshots(names: Iterable[str]) -> list[str]:
    """Return the snapshots among these names, the newest last."""
    return sorted(filter(NAME.fullmatch, names), key=lambda name: identify_copy(name)[:2])


def find_common(ours: Collection[str], theirs: Collection[str]) -> str:
    """Return the newest snapshot that two nodes have; "" if there is none."""
    return next(reversed(sort_snapshots({*ours} & {*theirs})), "")


class Holdings:
    """Knows what each node has. Any two nodes keep a snapshot in common, because either may be the next to send to the other."""

    def __init__(self, own: Collection[str], peers: Collection[str]) -> None:
        self._peers = peers
        self._inherited = set(own)
        self._held: dict[str, set[str]] = {}

    def note_snapshots(self, node: str, names: Collection[str]) -> None:
        """Note a standby's answer."""
        if node not in self._held:
            self._inherited.update(names)
        self._held[node] = set(names)

    def list_needed(self, own: Collection[str]) -> set[str]:
        """Return the snapshots that no node may delete. A node that has not answered yet may have any from before this sender."""
        common = {find_common(*pair) for pair in combinations((own, *self._held.values()), 2)} - {""}
        return common if self._held.keys() >= set(self._peers) else common | self._inherited

    def release_snapshots(self, node: str, own: Collection[str]) -> set[str]:
        """Return what a standby is told to keep, and count on no other snapshot of it from now on."""
        needed = self.list_needed(own)
        self._held[node] &= needed
        return needed
