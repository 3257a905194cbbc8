"""A request whose function goes on while the caller works: it sends notes, and waits for the caller's word.

The function has a process of its own, also on this node. It learns that the caller is gone, and can undo its work then.
"""

from __future__ import annotations

import select
from collections.abc import Callable
from typing import TYPE_CHECKING, cast, get_type_hints

from osvc_ha.host import Host
from osvc_ha.machine import output, peers
from osvc_ha.machine.channels import Channel
from osvc_ha.machine.peers import Answer, Peer, Unreached

if TYPE_CHECKING:
    from typing import Concatenate, ParamSpec

    Arguments = ParamSpec("Arguments")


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
        with peers.naming_node(peer.node):
            self._channel = peers.open_channel(peer, Channel)
        self._channel.write(peers.write_request(function, arguments, named))

    def tell(self, word: str) -> None:
        """Send one line to the function. Call this only after a note."""
        self._channel.write(f"{word}\n")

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
        self._channel.close(seconds)

    def _await_answer(self) -> Answer:
        return peers.read_answer(peers.await_text(self._peer, self._channel, Host()))
