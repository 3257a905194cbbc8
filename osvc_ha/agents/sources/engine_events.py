"""Follows Docker's events, so that its containers and networks are asked for only after they have changed."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any
from urllib.parse import quote

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.containers import SECONDS
from osvc_ha.host import Host
from osvc_ha.machine.engine.reader import DOCKER_SOCKET, has_docker_socket
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.http_client import Stream
from osvc_ha.planner.errors import ObserveError

# Without the runs of health checks, which are two events each.
EVENTS = ("create", "start", "die", "destroy", "rename", "pause", "unpause", "health_status", "untag", "delete")
ROUTE = "/events?filters=" + quote(json.dumps({"type": ["container", "network", "image"], "event": EVENTS}))
AGAIN_SECONDS = 1.0
# (kind, name); the name is "" for the list of that kind.
Subject = tuple[str, str]


class EngineEvents:
    """Keeps the engine's answers until an event outdates them. Nothing is kept while there is no stream of events.

    changed: is called after an event, and when the stream begins or ends. losses: how often a network or an image may have gone.
    """

    def __init__(self, host: Host, changed: Callable[[], None]) -> None:
        self.losses = 0
        self._host = host
        self._changed = changed
        self._stream: Stream | None = None
        self._ended = threading.Event()
        self._lock = threading.Lock()
        # An entry is made before the engine is asked. So an event during the question removes the place of its answer.
        self._answers: dict[Subject, list[Any]] = {}

    @contextmanager
    def following(self) -> Iterator[None]:
        """Follow the events for as long as the context lasts."""
        threading.Thread(target=self._follow_events, name="engine events", daemon=True).start()
        try:
            yield
        finally:
            self._ended.set()
            if stream := self._stream:
                stream.end()

    def find_container(self, engine: str, name: str) -> ContainerDetails | None:
        """Return a container; None if there is none, or the engine does not answer."""
        ask = partial(open_engine(engine, self._host).find_container, name)
        return self.recall(("container", name), ask, bool) if engine == DOCKER else ask()

    def recall[AnswerT](self, subject: Subject, ask: Callable[[], AnswerT], is_good: Callable[[AnswerT], bool]) -> AnswerT:
        """Return the kept answer about a subject, or ask the engine."""
        with self._lock:
            place = self._answers.setdefault(subject, []) if self._stream else []
        if place:
            kept: AnswerT = place[0]
            return kept
        answer = ask()
        if is_good(answer):
            place.append(answer)
        return answer

    def _follow_events(self) -> None:
        while not self._ended.is_set():
            with suppress(ObserveError):
                if has_docker_socket(self._host):
                    self._read_stream(Stream(DOCKER_SOCKET, ROUTE, SECONDS, "application/json"))
            self._ended.wait(AGAIN_SECONDS)

    def _read_stream(self, stream: Stream) -> None:
        if stream.status != 200:
            stream.close()
            return
        self._replace_stream(stream)
        try:
            rest = b""
            for chunk in iter(stream.read, b""):
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    self._forget_subject(line)
                self._changed()
        finally:
            self._replace_stream(None)
            stream.close()

    def _replace_stream(self, stream: Stream | None) -> None:
        with self._lock:
            self._stream = stream
            self._answers.clear()
        self.losses += 1
        self._changed()

    def _forget_subject(self, line: bytes) -> None:
        try:
            event = json.loads(line)
            kind = event["Type"]
            name = event["Actor"]["Attributes"]["name"]
            action = event["Action"]
        except ValueError, KeyError, TypeError:
            kind = ""
            name = ""
            action = "rename"
        with self._lock:
            if action == "rename":
                self._answers.clear()
            self._answers.pop((kind, name), None)
            if not action.startswith("health_status"):
                self._answers.pop((kind, ""), None)
        if (kind, action) in (("network", "destroy"), ("image", "untag"), ("image", "delete")):
            self.losses += 1
