"""Puts one follower together from its parts, as a job of a node process."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.siblings import Siblings
from osvc_ha.machine.wakeups import follow_wakeups
from osvc_ha.node.follower.companions import Companions
from osvc_ha.node.follower.elections import Elections
from osvc_ha.node.follower.log_lines import Fields
from osvc_ha.node.follower.loop import Watch
from osvc_ha.node.follower.metrics import Meter
from osvc_ha.node.follower.report import Teller
from osvc_ha.node.follower.silence import Listener
from osvc_ha.node.follower.takeover import Takeovers
from osvc_ha.planner.types import Followed


class Order(NamedTuple):
    """Holds what a follower follows, and where it reports. The fields are the options of `osvc-ha watch`."""

    followed: Sequence[Followed]
    service: str
    like: Sequence[str]
    resync: float
    runtime_dir: Path | None
    poke: Path | None
    metrics_port: int
    metrics_dir: Path | None

    def find_socket(self) -> Path | None:
        """Return the socket for hooks."""
        of_proxy = (resource.config.runtime_dir for resource in self.followed if resource.system.name == "haproxy")
        home = self.runtime_dir or next(of_proxy, None)
        if self.poke or not home:
            return self.poke
        return home / "watch.sock"


class Follower:
    """Holds the parts of one follower."""

    def __init__(self, order: Order, fields: Fields, hosting: Hosting) -> None:
        host = hosting.host
        feed = hosting.feed
        self._order = order
        self._feed = feed
        self._ended = hosting.ended
        self._teller = Teller(order.runtime_dir, order.service, host) if order.runtime_dir else None
        self._companions = Companions(host)
        self._meter = Meter(order.service, order.metrics_port, order.metrics_dir, host)
        self._takeovers = Takeovers(feed.make_own_reader(host), host, self._wake, self._meter.note_lost_leader)
        self._listener = Listener(self._takeovers.run, self._wake, host)
        self._elections = Elections(self._wake, host)
        self._watch = Watch(
            fields.wrap_reader(self._listener.mark_silent_nodes(feed.read_settled)),
            order.followed,
            host,
            order.resync,
            after=self._companions.follow,
            tell=self._teller.tell if self._teller else None,
            siblings=Siblings(order.service, order.like, feed.evaluated, host),
            seen=(self._takeovers.look, self._listener.look, self._elections.look, self._meter.look),
            count=self._meter.count,
        )

    def run(self) -> None:
        """Follow until the job is ended."""
        self._ended.then(self._watch.stop)
        with contextlib.ExitStack() as stack:
            stack.callback(self._companions.stop)
            for part in (self._takeovers, self._listener, self._elections):
                stack.enter_context(part)
            stack.enter_context(self._feed.waking(self._watch.wake, self._watch.select_inputs))
            stack.enter_context(follow_wakeups(self._order.find_socket(), self._hear_hook))
            if self._teller:
                stack.enter_context(self._teller)
            stack.enter_context(self._meter.exported())
            self._watch.run()

    def _wake(self) -> None:
        self._watch.wake()

    def _hear_hook(self) -> None:
        """Wake the loop. The hook may come from Sentinel, so the fast paths look at once, without waiting for the agent."""
        self._companions.look()
        self._feed.look_closely()
        self._watch.wake()
