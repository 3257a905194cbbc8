"""A request whose function goes on while the caller works: it sends notes, and waits for the caller's word.

The function has a process of its own, also on this node. It learns that the caller is gone, and can undo its work then.
"""

from __future__ import annotations

import os
import select
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from subprocess import PIPE
from typing import TYPE_CHECKING, cast, get_type_hints

from osvc_ha.host import Host
from osvc_ha.machine import output, peers
from osvc_ha.machine.peers import Answer, Overdue, Peer, Unreached

if TYPE_CHECKING:
    from typing import Concatenate, ParamSpec

    Arguments = ParamSpec("Arguments")


# Of the standard error, only the end explains a failure.
KEPT_BYTES = 4096


def send_note(value: object) -> None:
    """Send a value to the caller, from the function."""
    peers.send_answer(Answer(output.list_secrets(), value, is_note=True))


def await_word(seconds: float | None) -> str | None:
    """Return the caller's next word, in the function; None when the caller is gone, or is silent for so long."""
    is_readable = select.select([peers.STANDARD_INPUT], [], [], seconds)[0]
    return peers.read_line() if is_readable else None


class Dialogue[ResultT]:
    """The caller's side. It begins the call of an answerable function. Each wait raises what ``Peer.ask`` does."""

    def __init__(
        self,
        peer: Peer,
        function: Callable[Concatenate[Host, Arguments], ResultT],
        /,
        *arguments: Arguments.args,
        **named: Arguments.kwargs,
    ) -> None:
        self._peer = peer
        self._result_type = get_type_hints(function)["return"]
        self._unread = b""
        self._errors = b""
        request = peers.write_request(function, arguments, named)
        argv = peer.spell_own_command([peers.COMMAND])
        try:
            # In a session of its own, where Ctrl-C does not reach it.
            self._child = subprocess.Popen(argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, start_new_session=True)
        except OSError as error:
            raise Unreached(f"{peer.node}: {argv[0]}: {error.strerror}; see `osvc-ha doctor`") from error
        self._open_pipes = [pipe for pipe in (self._child.stdout, self._child.stderr) if pipe]
        self._write(request)

    def tell(self, word: str) -> None:
        """Send one line to the function. Call this only after a note."""
        self._write(f"{word}\n")

    def hear[NoteT](self, kind: type[NoteT]) -> NoteT:
        """Return the function's next note."""
        with peers.naming_node(self._peer.node):
            answer = self._await_answer()
            if not answer.is_note:
                raise Unreached("has ended its part, because it had waited too long for this node; repeat this command")
            return cast(NoteT, peers.convert_value(answer.value, kind))

    def await_result(self) -> ResultT:
        """Return the function's result, after its last note."""
        with peers.naming_node(self._peer.node):
            return cast(ResultT, peers.convert_value(self._await_answer().value, self._result_type))

    def close(self, seconds: float) -> None:
        """Leave the function alone, and wait so long for its end. It is never killed, for it may have something to undo."""
        assert self._child.stdin
        # A request that has found no reader is still in the buffer.
        with suppress(BrokenPipeError):
            self._child.stdin.close()
        self._child.stdin = None
        with suppress(subprocess.TimeoutExpired):
            self._child.communicate(timeout=seconds)

    def _write(self, text: str) -> None:
        assert self._child.stdin
        # The next wait says why the process has ended.
        with suppress(BrokenPipeError):
            self._child.stdin.write(text.encode())
            self._child.stdin.flush()

    def _await_answer(self) -> Answer:
        give_up = time.monotonic() + self._peer.seconds
        while True:
            line, is_whole, rest = self._unread.partition(b"\n")
            if not is_whole:
                self._read_more(give_up)
                continue
            self._unread = rest
            text = line.decode(errors="replace")
            if text.startswith(peers.MARK):
                return peers.read_answer(text.removeprefix(peers.MARK))

    def _read_more(self, give_up: float) -> None:
        if not self._open_pipes:
            raise self._peer.explain_silence(self._child.wait(), self._errors.decode(errors="replace"))
        readable = select.select(self._open_pipes, [], [], max(0.0, give_up - time.monotonic()))[0]
        if not readable:
            raise Overdue(self._peer.seconds)
        for pipe in readable:
            chunk = os.read(pipe.fileno(), peers.CHUNK)
            if not chunk:
                self._open_pipes.remove(pipe)
            elif pipe is self._child.stdout:
                self._unread += chunk
            else:
                self._errors = (self._errors + chunk)[-KEPT_BYTES:]
