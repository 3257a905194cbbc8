"""A thread that acts on the events of one Redis group's Sentinels: ``Attendant``. ``Attendants`` are those of all groups.

An event only means "check now". The thread then asks the servers and Sentinels themselves, and the text of the event does not count.
"""

from __future__ import annotations

import contextlib
import logging
import select
import socket
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.sentinel.connections import Answer, Peer, Silence, links
from osvc_ha.plugins.sentinel.events import Subscription
from osvc_ha.plugins.sentinel.groups import Group, list_questions

LOOK_SECONDS = 0.08
POKED_EVERY = 0.1
LEAVE_OUT = (0.1, 0.5)
TICK = 0.5
# A wait that took so much longer than it should have, was a stall of this machine.
STALL_SECONDS = 0.5
END_SECONDS = 1.0


def is_about(event: str, master: str) -> bool:
    """Is this event about the group?

    Sentinels may serve several groups. Each event has the master's name as a word (sentinel.c, sentinelEvent).
    """
    return master in event.split()


@dataclass(frozen=True)
class Heard:
    """Why to check. speakers: the Sentinels that sent an event about the group. poked: ``look`` was called.

    new: a Sentinel has accepted the subscription, and an event may have come before it. stalled: this process could not listen for a while,
    and what the others have to say meanwhile may come late (TCP sends it again after up to a second).
    """

    speakers: tuple[Peer, ...] = ()
    poked: bool = False
    new: bool = False
    stalled: bool = False


def _await_ready(awaited: Mapping[int, int], seconds: float) -> list[int]:
    """Return the descriptors that have these events. After a stop of this process, poll would sleep the rest of its time first."""
    with select.epoll() as poller:
        for number, events in awaited.items():
            poller.register(number, events)
        # A wait that has ended that way has not looked at the descriptors.
        return [number for number, _ in poller.poll(seconds) or poller.poll(0)]


class Attendant(Thread):
    """Attends to one group until ``stop``. looks: how often it checked. ended: set when it has to end."""

    def __init__(self, group: Group, events: Sequence[str]) -> None:
        super().__init__(name=f"{type(self).__name__} {group.id}", daemon=True)
        self.group = group
        self.looks = 0
        self.ended = threading.Event()
        self.questions = list_questions(group)
        self._log = logging.getLogger(type(self).__module__)
        self._said: dict[str, str] = {}
        self._ear, self._mouth = socket.socketpair()
        self._ear.setblocking(False)
        self._mouth.setblocking(False)
        self._muted_until = 0.0
        self._left_out: dict[Peer, tuple[float, float]] = {}
        self._subscriptions = {sentinel: Subscription(node, sentinel, events) for node, sentinel in group.sentinels}

    def attend(self, heard: Heard) -> None:
        """Check, and act on it."""
        raise NotImplementedError

    @property
    def listening(self) -> int:
        """How many Sentinels send us their events."""
        return sum(subscription.confirmed for subscription in self._subscriptions.values())

    def stop(self) -> None:
        """End within a second."""
        self.ended.set()
        self.look()

    def look(self) -> None:
        """Check now, without an event. Any thread may call this, any number of times: there is one check in each POKED_EVERY."""
        # When the buffer is full, the thread is being woken already.
        with contextlib.suppress(OSError):
            self._mouth.send(b"l")

    def run(self) -> None:
        """Subscribe, wait, attend."""
        try:
            while True:
                heard = self._listen()
                if self.ended.is_set():
                    return
                if heard != Heard():
                    self.attend(heard)
        finally:
            for subscription in self._subscriptions.values():
                subscription.close()
            links().close()

    def _listen(self) -> Heard:
        """Wait for something, for TICK at most."""
        awaited = {}
        muted = self._muted_until - time.monotonic()
        if muted <= 0:
            awaited[self._ear.fileno()] = select.EPOLLIN
        by_number = {}
        for sentinel, subscription in self._subscriptions.items():
            subscription.tend()
            self.say(f"the Sentinel of {subscription.node} refuses to send events", subscription.trouble)
            if subscription.is_open:
                by_number[subscription.fileno()] = sentinel
                awaited[subscription.fileno()] = select.EPOLLOUT if subscription.wants_to_write else select.EPOLLIN
        before = self.listening
        began = time.monotonic()
        seconds = min(TICK, muted) if muted > 0 else TICK
        ready = [by_number[number] for number in _await_ready(awaited, seconds) if number in by_number]
        stalled = time.monotonic() - began > TICK + STALL_SECONDS
        speakers = [sentinel for sentinel in ready if self._has_news(self._subscriptions[sentinel])]
        return Heard(tuple(speakers), self._is_poked(), self.listening > before, stalled)

    def _has_news(self, subscription: Subscription) -> bool:
        return any([is_about(event, self.group.master) for event in subscription.advance()])

    def _is_poked(self) -> bool:
        """Was ``look`` called? One check answers all calls, and for POKED_EVERY no others are read."""
        now = time.monotonic()
        if now < self._muted_until:
            return False
        try:
            self._ear.recv(65536)
        except BlockingIOError:
            return False
        self._muted_until = now + POKED_EVERY
        return True

    def ask(self, only: Collection[Peer] = (), suspects: Collection[Peer] = ()) -> Mapping[Peer, Answer]:
        """Ask ``only`` these members, or all, and return their answers.

        A server that hangs costs LOOK_SECONDS, so it is left out of the looks at all for a while, and longer each time.
        suspects: if all of these hang, they are left out for the longest time at once.
        """
        now = time.monotonic()
        self.looks += 1
        asked = only or [peer for peer in self.questions if now >= self._left_out.get(peer, (0.0, 0.0))[0]]
        answers = links().ask({peer: self.questions[peer] for peer in asked}, LOOK_SECONDS)
        hung = {peer for peer, answer in answers.items() if isinstance(answer, Silence) and not answer.refused}
        for peer in answers:
            if peer in hung:
                _, last = self._left_out.get(peer, (0.0, LEAVE_OUT[0] / 2))
                span = LEAVE_OUT[1] if peer in suspects and hung.issuperset(suspects) else min(2 * last, LEAVE_OUT[1])
                self._left_out[peer] = time.monotonic() + span, span
            else:
                self._left_out.pop(peer, None)
        return answers

    def say(self, what: str, words: str) -> None:
        """Log a trouble once, and not at each attempt. Without words it is over."""
        before = self._said.get(what, "")
        self._said[what] = words
        if words and words != before:
            self._log.warning("%s: %s: %s", self.group.id, what, words)


class Attendants[AttendantT: Attendant]:
    """One thread for each group. A thread is replaced when the addresses or logins of its group change."""

    def __init__(self, make: Callable[[Group], AttendantT]) -> None:
        self._make = make
        # Always replaced and never changed, because ``look`` reads it from another thread.
        self._running: Mapping[str, AttendantT] = {}

    def keep(self, wanted: Iterable[tuple[str, Callable[[], Group]]]) -> None:
        """Have a thread for each of these groups, given by id, and for no other.

        When a group cannot be told, its thread goes on, and the first HaError is raised afterwards.
        """
        failure: HaError | None = None
        ids = []
        for key, group in wanted:
            ids.append(key)
            try:
                self._replace(key, group())
            except HaError as error:
                failure = failure or error
        gone = [thread for key, thread in self._running.items() if key not in ids]
        self._running = {key: thread for key, thread in self._running.items() if key in ids}
        for thread in gone:
            thread.stop()
        if failure is not None:
            raise failure

    def _replace(self, key: str, group: Group) -> None:
        before = self._running.get(key)
        if before is not None and before.group == group and before.is_alive():
            return
        if before is not None:
            before.stop()
        thread = self._make(group)
        thread.start()
        self._running = {**self._running, key: thread}

    def look(self) -> None:
        """Look at every group now. It returns at once, and any thread may call it, any number of times."""
        for thread in self._running.values():
            thread.look()

    def get(self, key: str) -> AttendantT | None:
        """Return the thread of one group, if it runs."""
        return self._running.get(key)

    def stop(self) -> None:
        """End all of them."""
        threads: list[AttendantT] = list(self._running.values())
        self._running = {}
        for thread in threads:
            thread.stop()
        give_up = time.monotonic() + END_SECONDS
        for thread in threads:
            thread.join(max(0.0, give_up - time.monotonic()))
