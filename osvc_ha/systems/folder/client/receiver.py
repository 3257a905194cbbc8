"""What another node may ask of a folder. That node has logged in as root."""

from __future__ import annotations

import os
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import FINAL, Copy, Record, Term, copy_from

from .link import Link
from .methods import load_method


class Receiver:
    """Answers what all methods share. Each of ``words`` is a method."""

    words: tuple[str, ...] = ("show", "release", "promise")

    def __init__(self, config: Config, host: Host) -> None:
        self._config = config
        self._host = host
        self.disk = load_method(config).open_disk(config, host)

    @contextmanager
    def _obeying(self, fields: Sequence[Any]) -> Iterator[Record]:
        term = Term(*fields)
        with self.disk.opened() as record:
            if term < record.promised:
                later = f"{record.promised.writer} has become active after {term.writer}"
                raise UnsafePlan(f"{later}; stop {self._config.path} on {term.writer}, which then sets its own writes aside")
            if record.active:
                raise UnsafePlan(f"the folder is active there too; stop {self._config.path} there")
            if term > record.promised:
                # Nobody has written since a stop, so that copy is current until now.
                current = record.copy and record.copy[:2] == (record.promised, FINAL) and term.number == record.promised.number + 1
                self.disk.write(record := record._replace(promised=term, age=0.0 if current else record.age))
            yield record

    def show(self) -> None:
        """Complete an interrupted change."""
        with self.disk.opened():
            pass

    def release(self) -> None:
        """Stop being active. Agent 3 runs no trigger when it takes back a failed start."""
        load_method(self._config).deactivate(self._config, self._host)

    def promise(self, term: Sequence[Any]) -> None:
        """Take nothing from an earlier term any more."""
        with self._obeying(term):
            pass

    def close(self) -> None:
        """Free the room of an unfinished transfer, which may have filled the disk."""


class SendingReceiver(Receiver, ABC):
    """Can also send its whole copy."""

    words: tuple[str, ...] = (*Receiver.words, "give")

    def give(self, term: Sequence[Any]) -> None:
        """Send this node's copy to the node that is starting."""
        with self._obeying(term) as record, closing(Link(Term(*term).writer, self._config, self._host)) as link:
            if record.copy is None:
                raise ApplyError("its copy has disappeared")
            self.send_once(link, Term(*term), record.copy, record.age)

    @abstractmethod
    def send_once(self, link: Link, term: Term, copy: Copy, age: float) -> None:
        """Send the copy of a folder that nobody writes to."""


class CopyReceiver(SendingReceiver):
    """Takes copies."""

    words = (*SendingReceiver.words, "begin", "prepare", "commit")

    def __init__(self, config: Config, host: Host) -> None:
        super().__init__(config, host)
        self._before = Record()
        self._began = 0.0
        self._staged = ""

    def send_once(self, link: Link, term: Term, copy: Copy, age: float) -> None:
        """Compare all files, and send those that differ."""
        from .transfer import send_copy

        send_copy(link, term, copy, age)

    def begin(self, term: Sequence[Any]) -> None:
        """Note the time. The next commit has every write before it."""
        with self._obeying(term) as self._before:
            self._began = time.time()

    def prepare(self, term: Sequence[Any], name: str) -> None:
        """Make room for the changes. An earlier sender that is still at work loses its mark, and so cannot commit."""
        with self._obeying(term) as record:
            if record.copy is None:
                self.disk.write(record)
                self._config.data.mkdir(exist_ok=True)
            self.disk.admit_users(False)
            self.disk.remove_tree(self.disk.incoming)
            self.disk.incoming.mkdir(0o700)
            (self.disk.incoming / name).mkdir()
            (self.disk.incoming / f"{name}.mark").touch()
            self._staged = name

    def commit(self, term: Sequence[Any], copy: Any, age: float, top: Sequence[int], changes: Any) -> None:
        """Take the changes. top: the owner, group and mode of the folder itself."""
        new = copy_from(copy)
        disk = self.disk
        with self._obeying(term) as record:
            if record.copy != self._before.copy or (changes and not (disk.incoming / f"{changes['name']}.mark").exists()):
                raise ApplyError("another transfer has come between")
            if record.copy and new[:2] < record.copy[:2]:
                raise UnsafePlan("it has a newer copy, and keeps that")
            folder = disk.incoming / changes["name"] if changes else self._config.data
            os.chown(folder, top[0], top[1])
            os.chmod(folder, top[2])
            if changes:
                disk.commit(record, new, self._began - age, folder, changes["removed"])
            elif new != record.copy:
                disk.write(record._replace(copy=new))
            disk.confirm(self._began - age)

    def close(self) -> None:
        """Remove what was staged."""
        if self._staged:
            with suppress(HaError), self.disk.opened():
                self.disk.remove_tree(self.disk.incoming / self._staged)
