"""What the active node of a mirror may ask of another node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osvc_ha.systems.folder.client.receiver import Receiver
from osvc_ha.systems.folder.state import MADE, pairing_from

from .disk import MirrorDisk
from .programs import load_modules


class MirrorReceiver(Receiver):
    """Records each Pairing, and takes the part that it gives this node. node: this node's name."""

    words = (*Receiver.words, "note", "follow", "revive", "abandon")
    disk: MirrorDisk

    def show(self) -> None:
        """Find out whether this node has a whole copy."""
        self.disk.verify()

    def note(self, node: str, pairing: Sequence[Any]) -> None:
        """Record a Pairing. One of an earlier term is no error, because the answer tells its sender of the later term."""
        new = pairing_from(pairing)
        if new.term < self.disk.read().promised:
            return
        with self._obeying(new.term) as record:
            self.disk.take_pairing(record, new, node)

    def follow(self, node: str, pairing: Sequence[Any], size: int, own: str, peer: str, port: int) -> None:
        """Be the partner, or let go of the data. own: this node's address. peer, port: where the active node listens."""
        new = pairing_from(pairing)
        resource = self.disk.resource
        load_modules(self._host)
        self.note(node, pairing)
        with self.disk.opened() as record:
            if record.pairing != new or record.promised != new.term:
                return
            if new.stage == MADE:
                self.disk.retire_former()
            if node in new.pair:
                self.disk.enter_pair(record, node, size)
                resource.settle_copy()
                if not resource.failed.exists():
                    self.disk.connect_peer(record, node, own, peer, port)
            elif len(new.holders) > 1:
                resource.remove_files()
            else:
                resource.disconnect()

    def abandon(self, term: Sequence[Any]) -> None:
        """Set this node's file aside, because the folder has another method now."""
        with self._obeying(term):
            self.disk.abandon()

    def revive(self, term: Sequence[Any]) -> None:
        """Go on from a file whose last write has failed, because no node has a better one."""
        with self._obeying(term):
            self.disk.revive_file()
