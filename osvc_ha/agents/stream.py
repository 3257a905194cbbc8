"""Follows agent 3 through server-sent events on its unix socket. Events only cause a look at the cluster; their content is ignored."""

from __future__ import annotations

import contextlib
import threading
import time
from collections import deque
from collections.abc import Iterator
from typing import TYPE_CHECKING, Deque, Optional
from urllib.parse import urlencode

from osvc_ha.agents.glances import Bell, Glances
from osvc_ha.agents.sockets import Door
from osvc_ha.cluster.alphabets import shown
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

if TYPE_CHECKING:
    from osvc_ha.machine.unix_http import Stream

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
# An event may arrive before the status has changed. So look again during this time, at increasing intervals.
CLOSE_FOR = 1.0
CLOSEST = 0.02
RECENT = 20
# The maximum share of time that looking may take in a storm of events.
SHARE = 0.05
# A placement change is a few events in a row, and the last one counts. So looks at events may be this many seconds ahead of their share.
CREDIT = 20.0
# Seconds after which to look even without an event. If that finds a change, the stream has missed it.
BACKSTOP = 5.0
GRACE = 1.0


class Events:
    """Splits the stream into events and counts them. The events' data is not parsed."""

    def __init__(self) -> None:
        self._rest = b""
        self._id: Optional[int] = None

    @property
    def cut(self) -> bool:
        """Is the last event incomplete?"""
        return bool(self._rest.strip())

    def take(self, chunk: bytes) -> int:
        """The number of events that end in this chunk. ObserveError when an event before them is missing, or an event is too large."""
        *whole, self._rest = (self._rest + chunk).replace(b"\r\n", b"\n").split(b"\n\n")
        if len(self._rest) > LARGEST_EVENT:
            raise ObserveError(f"agent 3 events: an event is larger than {LARGEST_EVENT} bytes")
        return sum(self._one(event) for event in whole)

    def _one(self, event: bytes) -> bool:
        fields = dict(line.partition(b":")[::2] for line in event.split(b"\n") if line and not line.startswith(b":"))
        number = fields.get(b"id", b"").strip()
        if number.isdigit():
            before, self._id = self._id, int(number)
            if before is not None and self._id != before + 1:
                raise ObserveError(f"agent 3 events: events between {before} and {self._id} are missing")
        return bool(fields)


class Pace:
    """When to look next: at once after an event, then after 20, 40, 80 ms and so on for a second, then rarely."""

    def __init__(self, now: float) -> None:
        self._gap = 0.0
        self._last = now - BACKSTOP
        self._close_until = 0.0
        self._least = CLOSEST
        # When the looks so far are within their share.
        self._paid = now
        self._costs: Deque[float] = deque(maxlen=RECENT)
        self.at = now

    def heard(self, now: float) -> None:
        """Something happened."""
        self._close_until = now + CLOSE_FOR
        self._gap = CLOSEST
        self.at = min(self.at, max(now, self._last + CLOSEST, min(self._last + self._least, self._paid - CREDIT)))

    def looked(self, now: float, cost: float) -> None:
        """A glance ended."""
        # The minimum of the last costs counts: on a busy machine a look takes longer than its CPU time.
        self._costs.append(cost)
        # One look alone says nothing. The first is slow while a node starts its services, and events would wait twenty times as long.
        self._last, self._least = now, max(CLOSEST, min(self._costs) / SHARE if len(self._costs) > 1 else 0.0)
        self._paid = min(max(self._paid, now), now + CREDIT) + self._least
        close = now - cost < self._close_until
        self.at = now + (max(self._gap, self._least) if close else BACKSTOP)
        self._gap *= 2


def follow_stream(host: Host, door: Door, glances: Glances, bell: Bell) -> None:
    """Run until the bell ends it. HaError when the agent does not answer, and when the stream ends or has a gap."""
    with _listening(door, bell) as ear:
        pace = Pace(time.monotonic())
        missed = 0.0
        while not bell.ended:
            rung = bell.wait(pace.at - time.monotonic())
            heard, now = ear.heard(), time.monotonic()
            if rung:
                pace.heard(now)
            if missed and heard < missed and now > missed + GRACE:
                raise ObserveError("agent 3 events: the cluster changed, but no event came")
            if now >= pace.at:
                quiet = now > heard + CLOSE_FOR
                if glances.look(door) and quiet and heard:
                    missed = now
                    pace.heard(now)
                pace.looked(time.monotonic(), glances.cost)


@contextlib.contextmanager
def _listening(door: Door, bell: Bell) -> Iterator[_Ear]:
    """A listener that rings the bell for each event of a new stream."""
    stream = _opened(door)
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
        self._heard = 0.0
        self._trouble: Optional[Exception] = None

    def heard(self) -> float:
        """When the last event ended (time.monotonic). Raises the error that ended the listening."""
        if self._trouble is not None:
            raise self._trouble
        return self._heard

    def listen(self) -> None:
        """Until the stream ends."""
        events = Events()
        try:
            for chunk in iter(self._stream.read, b""):
                if events.take(chunk):
                    self._heard = time.monotonic()
                    self._bell.ring()
            raise ObserveError(f"agent 3 events: the stream has ended{' in the middle of an event' if events.cut else ''}")
        except Exception as error:
            # Catch everything: without this, a thread that died would look like an agent without events.
            self._trouble = error
            self._bell.ring()


def _opened(door: Door) -> Stream:
    """A stream whose subscription is active, so that it contains every change from now on."""
    from osvc_ha.machine.unix_http import Stream

    for kinds in (KINDS, ()):
        query = urlencode([("replay", "true"), *(("filter", kind) for kind in kinds)])
        stream = Stream(str(door.socket), f"{ROUTE}?{query}", SECONDS, "text/event-stream")
        if stream.status == 200:
            return stream
        stream.close()
        if stream.status != 400:
            break
    raise ObserveError(f"agent 3 events: HTTP {stream.status}: {shown(stream.refusal)}")
