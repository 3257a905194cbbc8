"""One fault, made and undone by a process of its own on the leader's node.

That process makes the fault at the first line of its input, and undoes it at the second, or when the input ends. So the fault ends
also when the drill is killed, or its connection breaks. Its lock keeps a second drill out.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from osvc_ha.agents.raw import short
from osvc_ha.agents.words import WORDS
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.values import joined

from .target import Door, Target

FAULTS = {
    "move": "OpenSVC stops the instance on {node}, and starts it again",
    "kill": "the servers on {node} get SIGKILL",
    "pause": "the servers on {node} get SIGSTOP, and SIGCONT afterwards",
    "manual": "you make the fault, such as a power cut of {node}",
}
READY, MADE, UNDONE = "ready", "made", "undone"
OM_SECONDS, END_SECONDS = 660.0, 15.0


def hold(target: Target, fault: str, door: Door, seconds: float) -> None:
    """The process on the leader's node. seconds: the drill's patience; its own is longer."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        # Not SIG_IGN, which the servers that it starts would inherit.
        signal.signal(number, lambda *_: None)
    lock = Path(target.config.directory, "drill.lock")
    with ExitStack() as undo:
        try:
            undo.enter_context(target.host.lock(lock, 0.0))
        except ApplyError as error:
            raise UnsafePlan(f"another drill runs, or the disk is full ({error})") from error
        undo.callback(target.host.remove, lock)
        undo.callback(target.host.wait, lambda: target.tidy(door), seconds, 0.5)
        if _exchange(READY, seconds):
            with ExitStack() as made:
                _make(target, fault, made)
                _exchange(MADE, 2 * seconds)
            # The drill still has to read its numbers.
            _exchange(UNDONE, 4 * seconds)


def _exchange(word: str, seconds: float) -> bool:
    """Say it, and wait for a line. False when none comes."""
    with suppress(OSError):
        os.write(sys.stdout.fileno(), f"{word}\n".encode())
        return bool(select.select([sys.stdin], [], [], seconds)[0] and os.read(sys.stdin.fileno(), 1))
    return False


def _make(target: Target, fault: str, undo: ExitStack) -> None:
    cluster, host = target.read(), target.host

    def om(what: str) -> None:
        done = host.run(["om", short(target.path), *WORDS[cluster.agent][f"{what}_instance"]], OM_SECONDS)
        if done.code:
            raise ApplyError(f"om {target.path} {what}: {done.words}")

    if fault == "move":
        # A stop on one node freezes the instance.
        undo.callback(om, "thaw")
        undo.callback(om, "start")
        om("stop")
    elif fault != "manual":
        assert target.system.servers
        pids = target.system.servers(target.system.observe(target.config, cluster, host))
        if not pids or not all(pids):
            raise ApplyError(f"the processes of {target.path} on {cluster.local} are unknown; choose --fault move or manual")
        for pid in pids:
            undo.callback(host.kill, pid, signal.SIGCONT)
            host.kill(pid, signal.SIGKILL if fault == "kill" else signal.SIGSTOP)


class Holder:
    """The drill's side of that process."""

    def __init__(self, child: subprocess.Popen[bytes], node: str) -> None:
        self._child, self._node = child, node

    def expect(self, word: str) -> None:
        """ApplyError with what it says instead."""
        assert self._child.stdout
        said = ""
        while select.select([self._child.stdout], [], [], OM_SECONDS)[0] and (line := self._child.stdout.readline()):
            if line.strip() == word.encode():
                return
            said = line.decode(errors="replace").removeprefix("osvc-ha: ")
        raise ApplyError(f"{self._node}: {said or 'no answer; see --via'}")

    def go_on(self, word: str) -> None:
        """Have it take its next step, which ends with this word."""
        assert self._child.stdin
        with suppress(BrokenPipeError):
            self._child.stdin.write(b"\n")
        self.expect(word)


@contextmanager
def holding(target: Target, node: str, fault: str, door: Door, seconds: float) -> Iterator[Holder]:
    """Start it. When the context ends, it undoes what is left."""
    words = ("drill", target.path, "--hold", "--fault", fault, "--door", joined(*door), "--seconds", f"{seconds:.0f}")
    pipe = subprocess.PIPE
    child = subprocess.Popen(target.command(node, words), 0, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, start_new_session=True)
    try:
        holder = Holder(child, node)
        holder.expect(READY)
        yield holder
    finally:
        with suppress(subprocess.TimeoutExpired):
            child.communicate(timeout=END_SECONDS)
