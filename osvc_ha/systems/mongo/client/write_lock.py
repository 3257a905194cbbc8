"""fsyncLock, held by a process of its own. mongod keeps that lock when its client is gone, so the holder has to outlive a killed backup.

The holder reads the peer from its first line, and locks at the second. It unlocks at the end of its input, however that comes.
"""

from __future__ import annotations

import json
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict

from osvc_ha.machine.child import command
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.values import Tls

from .link import Peer, Session, Trouble, session

READY = "ready"
LOCKED = "locked"
SECONDS = 86400.0
END_SECONDS = 120.0
POLL = 0.1


class WriteLock:
    """The holder, as the backup sees it."""

    def __init__(self, peer: Peer, holder: subprocess.Popen[str]) -> None:
        self._peer = peer
        self._holder = holder

    def tell(self, line: str, answer: str, seconds: float) -> None:
        """Send a line, and wait for that answer."""
        assert self._holder.stdin and self._holder.stdout
        with suppress(BrokenPipeError):
            os.write(self._holder.stdin.fileno(), f"{line}\n".encode())
        if not select.select([self._holder.stdout], [], [], max(0.0, seconds))[0]:
            raise ApplyError(f"{self._peer}: is not {answer} within {seconds:.2g} s; repeat the command when it is less busy")
        if (said := self._holder.stdout.readline().strip()) != answer:
            raise ApplyError(said or f"{self._peer}: the process that was to lock it has ended; repeat the command")

    def take(self, seconds: float, longest: float) -> None:
        """Lock within these seconds. longest: the seconds after which the holder unlocks by itself."""
        self.tell(str(longest), LOCKED, seconds)


@contextmanager
def prepare_lock(peer: Peer) -> Iterator[WriteLock]:
    """Yield a lock whose holder has logged in. The context unlocks, and raises ApplyError unless the lock has held until then."""
    with command((sys.executable, "-I", "-m", __name__), None) as holder:
        try:
            lock = WriteLock(peer, holder)
            lock.tell(json.dumps(asdict(peer)), READY, END_SECONDS)
            yield lock
        finally:
            said = _end_holder(peer, holder)
    if holder.returncode:
        raise ApplyError(said or f"{peer}: may still be locked; run db.fsyncUnlock() there")


def _end_holder(peer: Peer, holder: subprocess.Popen[str]) -> str:
    try:
        return holder.communicate(timeout=END_SECONDS)[0].strip()
    except subprocess.TimeoutExpired:
        raise ApplyError(f"{peer}: is not unlocked within {END_SECONDS:g} s; run db.fsyncUnlock() there") from None


def _say(line: str) -> None:
    with suppress(BrokenPipeError):
        os.write(sys.stdout.fileno(), f"{line}\n".encode())


def _read_states(talk: Session) -> Mapping[str, int]:
    return {member["name"]: member["state"] for member in talk.ask("replSetGetStatus")["members"]}


def _hold_lock(talk: Session, longest: float) -> str:
    """Return why the lock was given up early, or "". A locked member neither votes nor acknowledges, so a change in the set ends it."""
    states = _read_states(talk)
    talk.ask("fsync", lock=True)
    try:
        _say(LOCKED)
        give_up = time.monotonic() + longest
        while not select.select([sys.stdin], [], [], POLL)[0]:
            if _read_states(talk) != states:
                return f"{talk.peer}: a member has changed its state while the files were copied; repeat the command"
            if time.monotonic() > give_up:
                return f"{talk.peer}: its changed files were not copied within {longest:g} s; repeat the command with three healthy members"
        return ""
    finally:
        talk.ask("fsyncUnlock")


def _run_holder() -> int:
    # Whoever ends all processes of the backup ends our input with that.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    given = json.loads(sys.stdin.readline())
    try:
        with session(Peer(**{**given, "tls": given["tls"] and Tls(*given["tls"])}), SECONDS) as talk:
            _read_states(talk)
            _say(READY)
            trouble = _hold_lock(talk, float(line)) if (line := sys.stdin.readline()) else ""
    except Trouble as error:
        trouble = f"{error.words}; repeat the command"
    _say(trouble)
    return int(bool(trouble))


if __name__ == "__main__":
    sys.exit(_run_holder())
