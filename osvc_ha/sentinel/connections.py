"""Persistent connections to several Redis servers and Sentinels, all asked at once: ``Links.ask``.

This uses Python's own library only. A hook that has nothing to do should not load a client library, and a planned handover needs open
connections, parallel questions and no hidden retries. Every exchange ends at its deadline, and a server that hangs does not delay others.
"""

from __future__ import annotations

import select
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Dict, List, Tuple

from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError

from .link import Answer, Command, Link, Peer, Silence
from .protocol import Refusal, Reply

__all__ = ["Answer", "Command", "Links", "Peer", "Refusal", "Reply", "Silence", "links"]

# At the end of a switch each Sentinel closes all clients of every server that gets a new master (sentinelSendSlaveOf).
TRIES = 3


class Links:
    """The open connections of one thread. ``links()`` gives each thread its own."""

    def __init__(self) -> None:
        self._open: Dict[Peer, Link] = {}

    def ask(self, questions: Mapping[Peer, Sequence[Command]], seconds: float) -> Dict[Peer, Answer]:
        """Send each peer its commands at once, to all peers in parallel. The answer is one reply for each command, or a Silence.

        seconds: for each server. Each peer also gets the round trips that its connection needs.

        When the server has closed the connection, a new one is tried, three times in all. So a command may be sent twice: use only those
        that may be. The commands of one peer are executed in order, but others may come between them.
        """
        give_up = time.monotonic() + seconds
        answers: Dict[Peer, Answer] = {}
        left = list(questions)
        for _ in range(TRIES):
            answers.update(self._exchange({peer: (self._link(peer), questions[peer]) for peer in left}, give_up))
            left = [peer for peer in left if _closed(answers[peer])]
            give_up = distance.allow(give_up, 1, *(peer.host for peer in left))
            if not left or time.monotonic() >= give_up:
                break
        return answers

    def _link(self, peer: Peer) -> Link:
        known = self._open.pop(peer, None)
        return Link(peer) if known is None else known

    def call(self, peer: Peer, *command: str, seconds: float) -> Reply:
        """One command to one peer. ObserveError when it does not answer; an error reply is returned as a Refusal."""
        answer = self.ask({peer: [command]}, seconds)[peer]
        if isinstance(answer, Silence):
            raise ObserveError(f"{peer}: {answer.words}")
        return answer[0]

    def drop(self, peer: Peer) -> None:
        """Close one connection, if it is open."""
        link = self._open.pop(peer, None)
        if link is not None:
            link.close()

    def close(self) -> None:
        """Close every connection."""
        while self._open:
            self._open.popitem()[1].close()

    def _exchange(self, asked: Mapping[Peer, Tuple[Link, Sequence[Command]]], give_up: float) -> Dict[Peer, Answer]:
        answers: Dict[Peer, Answer] = {}
        waiting: Dict[int, Link] = {}
        for peer, (link, commands) in asked.items():
            link.begin(commands)
            if link.done:
                answers[peer] = self._keep(link)
            else:
                waiting[link.fileno()] = link
        while waiting:
            for number in _ready(waiting, min(link.due(give_up) for link in waiting.values())):
                waiting[number].advance()
            for number, link in tuple(waiting.items()):
                if not link.done and time.monotonic() >= link.due(give_up):
                    distance.note_silence(link.peer.host)
                    link.fail("connected, but no answer in time" if link.connected else "no connection in time")
                if link.done:
                    answers[link.peer] = self._keep(waiting.pop(number))
        return answers

    def _keep(self, link: Link) -> Answer:
        answer = link.answer()
        if isinstance(answer, Silence) or link.denied:
            link.close()
        else:
            self._open[link.peer] = link
        return answer


def _closed(answer: Answer) -> bool:
    return isinstance(answer, Silence) and answer.closed


def _ready(waiting: Mapping[int, Link], give_up: float) -> List[int]:
    watch = select.poll()
    for number, link in waiting.items():
        watch.register(number, select.POLLOUT if link.wants_to_write else select.POLLIN)
    return [number for number, _ in watch.poll(max(0.0, give_up - time.monotonic()) * 1000)]


_mine = threading.local()


def links() -> Links:
    """This thread's connections."""
    if not hasattr(_mine, "links"):
        _mine.links = Links()
    found: Links = _mine.links
    return found
