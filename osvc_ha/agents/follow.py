"""Wakes the follower when the cluster changes. Agent 2.1 is polled, agent 3 sends events.

An event only causes a quick check of the cluster, and only a difference to the last check wakes the follower. So a storm of
irrelevant events has no effect, and an event that arrives before the status has changed is not lost.
"""

from __future__ import annotations

import contextlib
import json
import logging
import math
import random
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from osvc_ha.agents import raw
from osvc_ha.agents.feed import Reading, SharedStatus, StatusReader
from osvc_ha.agents.sockets import AgentSocket, find_agent, moved
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.types import Cluster, Instance
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError, ObserveError

if TYPE_CHECKING:
    from osvc_ha.machine.http_client import Stream

# What following needs for both agents: a bell that wakes the thread, and the last check of the cluster.

LOG = logging.getLogger("osvc_ha.follow")
Wake = Callable[[], None]


class Bell:
    """Wakes or ends the waiting thread. Call it from any thread, but not from a signal handler: an Event's lock is not re-entrant."""

    def __init__(self) -> None:
        self._rung = threading.Event()
        self.ended = False

    def ring(self) -> None:
        """Check often for a while."""
        self._rung.set()

    def end(self) -> None:
        """Stop waiting for ever."""
        self.ended = True
        self._rung.set()

    def wait(self, seconds: float) -> bool:
        """Wait until the bell rings or the time is up. Returns whether it has rung since the last wait."""
        rung = self._rung.wait(max(0.0, seconds))
        self._rung.clear()
        if self.ended:
            # ``end`` may have been called just before the flag was cleared.
            self._rung.set()
        return rung


class ChangeDetector:
    """Remembers the last check of the cluster, and wakes the follower when the next one differs.

    cost: seconds that the last check took. ours: did it find a new status of an instance on this node?
    peers: the other nodes that were alive. lost: is called after each check that has failed.
    """

    def __init__(self, reader: StatusReader, wake: Wake, lost: Wake = lambda: None) -> None:
        self._lost = lost
        self._reader = reader
        self._wake = wake
        self._last: Reading | None = None
        self.failures = 0
        self.cost = 0.0
        self.ours = False
        self.peers: tuple[str, ...] = ()

    def look(self, agent_socket: AgentSocket) -> bool:
        """Check, and wake the follower after a difference or a failure. HaError when the agent does not answer."""
        began = time.monotonic()
        now = self._reader.read(agent_socket)
        self.cost = time.monotonic() - began
        if self.failures:
            LOG.info("agent %s answers again", agent_socket.agent)
        self.failures = 0
        self.ours = False
        if now == self._last:
            return False
        self.ours = self._last is not None and _instances_here(now[0]) != _instances_here(self._last[0])
        self.peers = tuple(name for name in now[0].alive() if name != now[0].local)
        self._last = now
        self._reader.leave()
        self._wake()
        return True

    def failed(self, words: str) -> None:
        """Report a failed check, once. The follower is not woken, because an unknown state is not a change."""
        if not self.failures:
            LOG.warning("%s; the last known state stays in use until the agent answers", words)
        self.failures += 1
        self._last = None
        self._lost()


def _instances_here(cluster: Cluster) -> dict[str, Instance | None]:
    return {path: found.instances.get(cluster.local) for path, found in cluster.objects.items()}


# Follows agent 2.1 by polling: a small question frequently, and the full status when the small answer has changed.
#
# The agent's event stream is too slow. Its listener sends events once a second, and delays an event that follows another one within
# 0.3 s (daemon/listener.py, janitor_events; journaled_data.py, emit).

# Seconds between two questions: normally, and for a while after a wake-up.
CALM = 0.18
CLOSE = 0.025
CLOSE_FOR = 1.0
SLOWEST = 1.0
RECENT = 20
# The share of the daemon's time that polling may use: normally, and while looking closely.
CALM_SHARE = 0.03
CLOSE_SHARE = 0.2
# Seconds after which the full status is read even without a change in the small answer.
BACKSTOP = 5.0
# When the peers are woken after a change here: our heartbeat has probably arrived by then, and if not, the next call helps.
CALL_AFTER = (0.03, 0.1, 0.3)
# Per second, because each call costs the peers' monitors some work.
MOST_CALLS = 6


def follow_polls(host: Host, agent_socket: AgentSocket, detector: ChangeDetector, bell: Bell) -> None:
    """Run until the bell ends it, or another agent takes over. HaError when the agent does not answer."""
    seen: tuple[object, ...] | None = None
    close_until = backstop = 0.0
    # The minimum of the last costs counts: on a busy machine a question takes longer than its CPU time.
    costs: deque[float] = deque(maxlen=RECENT)
    calls = Calls(host, agent_socket.socket)
    while not bell.ended and not moved(agent_socket):
        began = time.monotonic()
        # Read the mark before the full status, so that a change between the two is seen next time.
        found = raw.mark(host, agent_socket.socket)
        costs.append(time.monotonic() - began)
        if found != seen or began >= backstop or raw.tells_nothing(found):
            if detector.look(agent_socket) and detector.ours:
                calls.plan(time.monotonic())
            seen = found
            backstop = began + BACKSTOP
        calls.make(time.monotonic(), detector.peers)
        if bell.wait(min(pause(min(costs), time.monotonic() < close_until), calls.left(time.monotonic()))):
            close_until = time.monotonic() + CLOSE_FOR


class Calls:
    """Makes the peers' daemons process our heartbeat at once after an instance on this node has changed.

    A heartbeat is sent immediately, but the receiver puts it into a queue (daemon/hb/hb.py), which the monitor reads up to half a second
    later. The agent's own wake_monitor call ends that wait. It is a call between daemons and changes nothing.
    """

    def __init__(self, host: Host, socket: Path) -> None:
        self._host = host
        self._socket = socket
        self._due: list[float] = []
        self._made: deque[float] = deque([-1.0] * MOST_CALLS, maxlen=MOST_CALLS)

    def plan(self, now: float) -> None:
        """Schedule calls after a change here. The next scheduled call stays, otherwise constant changes would postpone it for ever."""
        self._due = [*self._due[:1], *(now + delay for delay in CALL_AFTER)]

    def make(self, now: float, peers: Sequence[str]) -> None:
        """Make the scheduled calls, within the limit per second. There is no waiting for a peer that does not answer."""
        if not self._due or now < self._due[0]:
            return
        self._due = [moment for moment in self._due if moment > now]
        if peers and now - self._made[0] >= 1.0:
            self._made.append(now)
            with contextlib.suppress(ObserveError):
                raw.wake(self._host, self._socket, peers)

    def left(self, now: float) -> float:
        """Return the seconds until the next call."""
        return max(0.0, self._due[0] - now) if self._due else SLOWEST


def pause(cost: float, close: bool) -> float:
    """Return the seconds until the next question, if one question costs the daemon ``cost`` seconds."""
    least, share = (CLOSE, CLOSE_SHARE) if close else (CALM, CALM_SHARE)
    return min(SLOWEST, max(least, cost / share))


# Follows agent 3 through server-sent events on its unix socket. Events only cause a check of the cluster; nothing acts on their content.

ROUTE = "/api/node/name/localhost/daemon/event"
# The events about parts of a Cluster. An agent that does not know one of them refuses the request, and is then asked for all events.
KINDS = (
    "ClusterConfigUpdated",
    # The status shows a lost or returned heartbeat only with this event, which may come seconds after HeartbeatStale and HeartbeatAlive.
    "DaemonHeartbeatUpdated,changed=true",
    "ForgetPeer",
    "HeartbeatAlive",
    "HeartbeatStale",
    "InstanceConfigDeleted",
    "InstanceConfigUpdated",
    "InstanceMonitorDeleted",
    "InstanceMonitorUpdated",
    "InstanceStatusDeleted",
    "InstanceStatusUpdated",
    "NodeAlive",
    "NodeConfigUpdated",
    "NodeFrozen",
    "NodeLabelsUpdated",
    "NodeStale",
    "NodeStatusUpdated",
    "ObjectCreated",
    "ObjectDeleted",
    "ObjectStatusUpdated",
)
SECONDS = 5.0
LARGEST_EVENT = 16 * 1024 * 1024
CLOSEST = 0.02
# The maximum share of time that looking may take in a storm of events.
SHARE = 0.05
# A placement change is a few events in a row, and the last one counts. So looks at events may be this many seconds ahead of their share.
CREDIT = 20.0
GRACE = 1.0
# The share of time for the checks without an event.
BACKSTOP_SHARE = 0.002
LONGEST_BACKSTOP = 30.0
# For this long after news every event counts, because a busy daemon shows a change in its status long after the event.
BUSY_SECONDS = 10.0
# Each evaluation of an instance causes these events on all nodes. Kind -> its part, and the fields of that part which a Cluster has.
ROUTINE = {
    b"InstanceStatusUpdated": ("instance_status", ("avail", "overall", "frozen_at", "stopped_at", "provisioned")),
    b"ObjectStatusUpdated": ("object_status", ("scope", "topology", "orchestrate")),
}


class Events:
    """Splits the stream into events and counts those that may be news. last_at: when the last event of any kind ended."""

    def __init__(self) -> None:
        self.last_at = 0.0
        self._rest = b""
        self._id: int | None = None
        self._news_at = -math.inf
        self._routine: dict[tuple[bytes, str, str], list[object]] = {}

    @property
    def cut(self) -> bool:
        """Is the last event incomplete?"""
        return bool(self._rest.strip())

    def take(self, chunk: bytes) -> int:
        """Return the number of events that end in this chunk, without those that repeat the last one about their instance.

        ObserveError when an event before them is missing, or an event is too large.
        """
        *whole, self._rest = (self._rest + chunk).replace(b"\r\n", b"\n").split(b"\n\n")
        if len(self._rest) > LARGEST_EVENT:
            raise ObserveError(f"agent 3 events: an event is larger than {LARGEST_EVENT} bytes")
        return sum(self._one(event) for event in whole)

    def _one(self, event: bytes) -> bool:
        fields = dict(line.partition(b":")[::2] for line in event.split(b"\n") if line and not line.startswith(b":"))
        number = fields.get(b"id", b"").strip()
        if number.isdigit():
            before = self._id
            self._id = int(number)
            if before is not None and self._id != before + 1:
                raise ObserveError(f"agent 3 events: events between {before} and {self._id} are missing")
        if not fields:
            return False
        self.last_at = time.monotonic()
        if not self._is_repeated(fields.get(b"event", b"").strip(), fields.get(b"data", b"")):
            self._news_at = self.last_at
        return self.last_at - self._news_at < BUSY_SECONDS

    def _is_repeated(self, kind: bytes, data: bytes) -> bool:
        """An event of another shape than we know counts as news."""
        if kind.endswith(b"Deleted") or kind == b"ForgetPeer":
            self._routine.clear()
        if kind not in ROUTINE:
            return False
        part, names = ROUTINE[kind]
        try:
            said = json.loads(data)
            subject = (kind, str(said["path"]), str(said["node"]))
            values = [said[part].get(name) for name in names]
        except ValueError, KeyError, TypeError, AttributeError, RecursionError:
            return False
        before = self._routine.get(subject)
        self._routine[subject] = values
        return before == values


class Pace:
    """When to check next: at once after an event, then after 20, 40, 80 ms and so on for a second, then rarely."""

    def __init__(self, now: float) -> None:
        self._gap = 0.0
        self._last = now - BACKSTOP
        self._close_until = 0.0
        self._least = CLOSEST
        # When the checks so far are within their share.
        self._paid = now
        self._costs: deque[float] = deque(maxlen=RECENT)
        self.at = now

    def heard(self, now: float) -> None:
        """Note that something has happened."""
        self._close_until = now + CLOSE_FOR
        self._gap = CLOSEST
        self.at = min(self.at, max(now, self._last + CLOSEST, min(self._last + self._least, self._paid - CREDIT)))

    def looked(self, now: float, cost: float) -> None:
        """Note that a check has ended."""
        # The minimum of the last costs counts: on a busy machine a check takes longer than its CPU time.
        self._costs.append(cost)
        self._last = now
        # One check alone says nothing. The first is slow while a node starts its services, and events would wait twenty times as long.
        self._least = max(CLOSEST, min(self._costs) / SHARE if len(self._costs) > 1 else 0.0)
        self._paid = min(max(self._paid, now), now + CREDIT) + self._least
        close = now - cost < self._close_until
        calm = min(LONGEST_BACKSTOP, max(BACKSTOP, self._least * SHARE / BACKSTOP_SHARE))
        self.at = now + (max(self._gap, self._least) if close else calm)
        self._gap *= 2


def follow_stream(host: Host, agent_socket: AgentSocket, detector: ChangeDetector, bell: Bell) -> None:
    """Run until the bell ends it. HaError when the agent does not answer, and when the stream ends or has a gap."""
    with _listening(agent_socket, bell) as ear:
        pace = Pace(time.monotonic())
        missed = 0.0
        while not bell.ended:
            rung = bell.wait(pace.at - time.monotonic())
            heard = ear.heard()
            now = time.monotonic()
            if rung:
                pace.heard(now)
            if missed and heard < missed and now > missed + GRACE:
                raise ObserveError("agent 3 events: the cluster changed, but no event came")
            if now >= pace.at:
                quiet = now > heard + CLOSE_FOR
                if detector.look(agent_socket) and quiet and heard:
                    missed = now
                    pace.heard(now)
                pace.looked(time.monotonic(), detector.cost)


@contextlib.contextmanager
def _listening(agent_socket: AgentSocket, bell: Bell) -> Iterator[_Ear]:
    """A listener that rings the bell for each event of a new stream."""
    stream = _opened(agent_socket)
    ear = _Ear(stream, bell)
    thread = threading.Thread(target=ear.listen, name="agent 3 events", daemon=True)
    thread.start()
    try:
        yield ear
    finally:
        stream.end()
        thread.join()
        stream.close()
        # Clear the ring that announced the end of this stream. It would shorten the pause before the next one.
        bell.wait(0.0)


class _Ear:
    """Listens in a thread of its own. The HTTP client reads ahead, so select() on the socket could miss an event."""

    def __init__(self, stream: Stream, bell: Bell) -> None:
        self._stream = stream
        self._bell = bell
        self._events = Events()
        self._trouble: Exception | None = None

    def heard(self) -> float:
        """Return when the last event ended (time.monotonic). Raises the error that ended the listening."""
        if self._trouble is not None:
            raise self._trouble
        return self._events.last_at

    def listen(self) -> None:
        """Read events until the stream ends."""
        events = self._events
        try:
            for chunk in iter(self._stream.read, b""):
                if events.take(chunk):
                    self._bell.ring()
            raise ObserveError(f"agent 3 events: the stream has ended{' in the middle of an event' if events.cut else ''}")
        except Exception as error:
            # Catch everything: without this, a thread that died would look like an agent without events.
            self._trouble = error
            self._bell.ring()


def _opened(agent_socket: AgentSocket) -> Stream:
    """Return a stream whose subscription is active, so that it contains every change from now on."""
    from osvc_ha.machine.http_client import Stream

    for kinds in (KINDS, ()):
        query = urlencode([("replay", "true"), *(("filter", kind) for kind in kinds)])
        stream = Stream(str(agent_socket.socket), f"{ROUTE}?{query}", SECONDS, "text/event-stream")
        if stream.status == 200:
            return stream
        stream.close()
        if stream.status != 400:
            break
    raise ObserveError(f"agent 3 events: HTTP {stream.status}: {shown(stream.refusal)}")


FIRST_BACK_OFF = 0.2
LONGEST_BACK_OFF = 2.0
# The thread only reads, so a stop need not wait for a slow daemon's answer.
END_SECONDS = 5.0


@contextlib.contextmanager
def follow_agent(host: Host, wake: Wake, shared_status: SharedStatus | None = None, lost: Wake = lambda: None) -> Iterator[Wake]:
    """While the context lasts, call ``wake`` soon after the agent reports a change of placement.

    Yields a function that causes closer looks for one second. Call it when a change is known from elsewhere (a hook, a driver), because
    the agent may report it a moment later. It may be called from any thread.
    shared_status: the one of the feed that is read after a wake-up. lost: is called while changes could be missed.
    """
    bell = Bell()
    detector = ChangeDetector(StatusReader(shared_status or SharedStatus(host)), wake, lost)
    follower = _Follower(host, detector, bell, {"2.1": follow_polls, "3": follow_stream})
    thread = threading.Thread(target=follower.run, name="follow agent", daemon=True)
    thread.start()
    try:
        yield bell.ring
    finally:
        bell.end()
        thread.join(END_SECONDS)


Follow = Callable[[Host, AgentSocket, ChangeDetector, Bell], None]


class _Follower:
    def __init__(self, host: Host, detector: ChangeDetector, bell: Bell, ways: dict[str, Follow]) -> None:
        self._host = host
        self._bell = bell
        self._ways = ways
        self._detector = detector
        self._agent = ""

    def run(self) -> None:
        """Run until the bell ends it. When following fails or ends, the agent is looked up again."""
        while not self._bell.ended:
            try:
                agent_socket = find_agent()
                self._meet(agent_socket)
                self._ways[agent_socket.agent](self._host, agent_socket, self._detector, self._bell)
            except HaError as error:
                self._detector.failed(str(error))
                self._bell.wait(self._back_off())
            except Exception:
                # A future agent may send something unexpected. The regular resync still works.
                LOG.exception("internal error while following the agent")
                self._detector.failed("internal error while following the agent")
                self._bell.wait(LONGEST_BACK_OFF)

    def _meet(self, agent_socket: AgentSocket) -> None:
        if self._agent and self._agent != agent_socket.agent:
            LOG.info("agent %s has replaced agent %s; following it", agent_socket.agent, self._agent)
        self._agent = agent_socket.agent

    def _back_off(self) -> float:
        """Return the seconds until the next attempt, with jitter: all nodes may have lost their daemons at the same time."""
        longest = min(LONGEST_BACK_OFF, FIRST_BACK_OFF * 2.0 ** min(self._detector.failures - 1, 10))
        return longest * random.uniform(0.5, 1.0)
