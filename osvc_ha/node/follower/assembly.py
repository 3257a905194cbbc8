"""Puts one follower together from its parts: as a process of its own, or as a job of the node process."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import ContextManager, NamedTuple, Optional

from osvc_ha.agents.siblings import Evaluated, Siblings
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.wakeups import Wake, follow_wakeups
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
    runtime_dir: Optional[Path]
    poke: Optional[Path]
    metrics_port: int
    metrics_dir: Optional[Path]

    def find_socket(self) -> Optional[Path]:
        """Return the socket for hooks."""
        of_proxy = (resource.config.runtime_dir for resource in self.followed if resource.system.name == "haproxy")
        home = self.runtime_dir or next(of_proxy, None)
        return self.poke or (home / "watch.sock" if home else None)


class Sight(NamedTuple):
    """Holds how a follower sees the cluster.

    read_apart: for a takeover, since the loop may be reading then. alone: no node process does the work that all followers share.
    waking: wakes the loop after each change while its context lasts, and yields what announces a change that the agent may not know yet.
    """

    read: Callable[[], Cluster]
    read_apart: Callable[[], Cluster]
    evaluated: Evaluated
    waking: Callable[[Watch], ContextManager[Wake]]
    alone: bool


class Follower:
    """Holds the parts of one follower. watch: its loop, which the caller stops."""

    def __init__(self, order: Order, sight: Sight, fields: Fields, host: Host) -> None:
        self._order = order
        self._sight = sight
        self._teller = Teller(order.runtime_dir, order.service, host, sight.alone) if order.runtime_dir else None
        self._companions = Companions(host, self._wake, sight.alone)
        self._meter = Meter(order.service, order.metrics_port, order.metrics_dir, host)
        self._takeovers = Takeovers(sight.read_apart, host, self._wake, self._meter.lost)
        self._listener = Listener(self._takeovers.run, self._wake, host)
        self._elections = Elections(self._wake, host)
        self.watch = Watch(
            fields.noting(self._listener.marking(sight.read)),
            order.followed,
            host,
            order.resync,
            after=self._companions.follow,
            tell=self._teller.tell if self._teller else None,
            siblings=Siblings(order.service, order.like, sight.evaluated, host),
            seen=(self._takeovers.look, self._listener.look, self._elections.look, self._meter.look),
            count=self._meter.count,
        )

    def run(self) -> None:
        """Follow until the loop is stopped."""
        with contextlib.ExitStack() as stack:
            stack.callback(self._companions.stop)
            for part in (self._takeovers, self._listener, self._elections):
                stack.enter_context(part)
            look_closely = stack.enter_context(self._sight.waking(self.watch))
            stack.enter_context(follow_wakeups(self._order.find_socket(), lambda: self._hear_hook(look_closely)))
            if self._teller:
                stack.enter_context(self._teller)
            stack.enter_context(self._meter.exported())
            self.watch.run()

    def _wake(self) -> None:
        self.watch.wake()

    def _hear_hook(self, look_closely: Wake) -> None:
        """The hook may come from Sentinel, so the fast paths look at once, without waiting for the agent."""
        self._companions.look()
        look_closely()
        self.watch.wake()
