"""Sends one snapshot to one node: `btrfs send` here, and `btrfs receive` there."""

from __future__ import annotations

import math
import os
import shlex
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from threading import Event
from typing import Any

from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.ssh import SSH_FAILED, ssh_to
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.client.link import LONGEST, QUESTION_SECONDS, Link
from osvc_ha.systems.folder.state import Copy, Record, Term

from .chain import find_common, name_snapshot
from .disk import SnapshotDisk

LOG = LazyLog("osvc_ha.folder")
CHECK_SECONDS = 0.1


class Unusable(ApplyError):
    """The stream has failed, and neither for the connection nor for lack of room."""


class Stream:
    """Sends a snapshot. It fails when ``over`` is set, or after ``seconds``."""

    def __init__(self, link: Link, disk: SnapshotDisk, term: Term, over: Event | None = None, seconds: float = math.inf) -> None:
        self._link = link
        self._disk = disk
        self._term = term
        self._over = over or Event()
        self._deadline = link.host.monotonic() + seconds
        self._name = ""
        self._is_full = False

    def _count_seconds_left(self) -> float:
        return 0.0 if self._over.is_set() else max(0.0, self._deadline - self._link.host.monotonic())

    def ask(self, word: str, **arguments: Any) -> Record:
        """Ask the other node about this folder. A node that has written last reads all its files when it takes a snapshot."""
        if not (left := self._count_seconds_left()):
            raise ApplyError("its time has passed")
        seconds = min(left, LONGEST if word == "take" else QUESTION_SECONDS)
        return self._link.ask_about(self._disk.config, word, seconds, term=self._term, **arguments)

    def transfer(self, copy: Copy, may_be_full: bool = True) -> Record:
        """Put the snapshot beside the other node's, and return that node's record from before."""
        snapshot = name_snapshot(copy)
        own = self._disk.list_snapshots()
        try:
            return self._transfer(snapshot, own, may_be_full)
        except Unusable as error:
            if self._is_full or not may_be_full:
                raise
            LOG.warning("%s: %s; sending all files", self._disk.config.path, error)
            return self._transfer(snapshot, (), True)

    def _transfer(self, snapshot: str, parents: Sequence[str], may_be_full: bool) -> Record:
        inner = os.statvfs(self._disk.image.root)
        self._name = os.urandom(8).hex()
        theirs = self.ask("offer", stream=self._name, parents=parents, size=(inner.f_blocks - inner.f_bfree) * inner.f_frsize)
        parent = find_common(parents, theirs.snapshots)
        self._is_full = not parent
        if snapshot in theirs.snapshots:
            self._name = ""
            self._is_full = False
        elif parent or may_be_full:
            self._pipe(snapshot, parent)
        else:
            raise ApplyError("it needs all files")
        return theirs

    def commit(self, copy: Copy, age: float, keep: Sequence[str]) -> Record:
        """Have the other node take the snapshot, and keep only these beside it. After a full stream, its others share no block with it."""
        return self.ask("take", copy=copy, stream=self._name, age=age, keep=() if self._is_full else keep)

    def send_once(self, copy: Copy, age: float = 0.0, may_be_full: bool = True) -> None:
        """Transfer and commit. The other node deletes none of the snapshots that it may need."""
        self.commit(copy, age, self.transfer(copy, may_be_full).snapshots)

    def _pipe(self, snapshot: str, parent: str) -> None:
        """A full stream gets a connection of its own, so that it delays no other folder."""
        snapshots = self._disk.snapshots
        node = self._link.node
        send = ["btrfs", "-q", "send", *(["-p", str(snapshots / parent)] if parent else []), str(snapshots / snapshot)]
        receive = ["env", "LC_ALL=C", "btrfs", "-q", "receive", str(self._disk.incoming / self._name)]
        shell = self._link.shell if parent else ssh_to(node)
        with tempfile.TemporaryFile(dir=self._disk.config.runtime_dir) as errors:
            with subprocess.Popen(send, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors) as sender:
                assert sender.stdout
                with sender.stdout:
                    ssh = subprocess.Popen([*shell, shlex.join(receive)], stdin=sender.stdout, stdout=subprocess.PIPE, stderr=errors)
                self._await_end(ssh)
                if ssh.returncode:
                    sender.kill()
            errors.seek(0)
            # A container has chosen the names in them.
            words = ascii(" ".join(errors.read(500).decode(errors="replace").split()))[1:-1]
        if ssh.returncode or sender.returncode:
            is_passing = ssh.returncode == SSH_FAILED or ssh.returncode < 0 or "No space left" in words or "Read-only" in words
            raise (ApplyError if is_passing else Unusable)(f"{node}: {words or 'the stream has ended early'}")

    def _await_end(self, ssh: subprocess.Popen[bytes]) -> None:
        with ssh:
            while self._count_seconds_left():
                with suppress(subprocess.TimeoutExpired):
                    ssh.communicate(timeout=CHECK_SECONDS)
                    return
            ssh.kill()
