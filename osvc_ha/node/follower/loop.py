"""The follower's loop: many wake-ups, but only one reconcile at a time.

A wake-up only means "check again". All wake-ups during a reconcile cause one more reconcile. A periodic resync finds changes that no
event reported.
"""

from __future__ import annotations

import contextlib
import logging
import random
import select
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from osvc_ha.agents.health import add_certificates, report_health
from osvc_ha.cluster.addresses import remembering
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.reconcile import Health, Report, reconcile
from osvc_ha.planner.types import Followed, Follows, Status, Step, Verb

LOG = logging.getLogger("osvc_ha.follower.loop")
FIRST_BACK_OFF = 1.0
LONGEST_BACK_OFF = 30.0
LONG_SLEEP = 0.5
# No event reports HAProxy's health checks, so check again after this time while a system is not well.
UNWELL = 5.0
# After a step, check again for this long: another step may become due (Sentinel forgets one member every 30 s).
ACTIVE_SECONDS = 60.0


class StoppableHost(Host):
    """A Host for a process that may be asked to end while a step waits, for example for the reload budget.

    Only long sleeps are interrupted, with an ApplyError: nothing is half done there, and the next check continues. Short sleeps wait for
    the end of something that has started, and are not interrupted.
    """

    def __init__(self) -> None:
        self.stopping = False

    def sleep(self, seconds: float) -> None:
        """Wait. ApplyError when a long wait is interrupted."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            if self.stopping and seconds >= LONG_SLEEP:
                raise ApplyError("stopped while waiting; the next check continues")
            time.sleep(min(left, 0.1))


LOST = "the agent has lost {}"
After = Callable[[Cluster, Sequence[Followed]], None]
Seen = Callable[[Followed, Cluster, Any, float], None]


def do_nothing(cluster: Cluster, followed: Sequence[Followed]) -> None:
    """Do nothing: the default ``after``."""


def list_no_siblings(cluster: Cluster) -> Sequence[Followed]:
    """Return no siblings."""
    return ()


class Watch:
    """Runs ``follow`` for each system after every wake-up, and every ``resync`` seconds.

    read: returns the Cluster, or raises an HaError; then nothing is changed.
    settle: seconds to wait before reading, so that a burst of events causes one check.
    after: called with each Cluster and the followed systems. Its HaError is logged.
    tell: called after each check with the reason why the cluster could not be read (or ""), the systems' health, and the last cluster.
    seen: each is called with every system's state, and when its check began (time.monotonic).
    siblings: called with each Cluster, returns more systems to follow. After its HaError the previous ones stay.
    count: called after each system's reconcile with its name, the seconds, whether it failed, and its health.
    runs: the number of reconciles.
    """

    def __init__(
        self,
        read: Callable[[], Cluster],
        followed: Sequence[Followed],
        host: Host,
        resync: float = 60.0,
        settle: float = 0.02,
        after: After = do_nothing,
        tell: Callable[[str, Mapping[str, Health], Cluster | None], None] | None = None,
        siblings: Callable[[Cluster], Sequence[Followed]] = list_no_siblings,
        seen: Sequence[Seen] = (),
        count: Callable[[str, float, bool, Health | None], None] | None = None,
    ) -> None:
        self._read = read
        self._followed = tuple(followed)
        self._siblings = siblings
        self._more: tuple[Followed, ...] = ()
        self._host = host
        self._resync = resync
        self._settle = settle
        self._after = after
        self._tell = tell
        self._seen = seen
        self._count = count
        self._health: dict[str, Health] = {}
        self._active_until = 0.0
        # Sockets in place of a threading.Event, whose lock is not re-entrant: a signal handler that sets the event while the main
        # thread takes that lock would hang for ever.
        self._woken, self._waker = socket.socketpair()
        self._woken.setblocking(False)
        self._waker.setblocking(False)
        self._stopping = False
        self._failures = 0
        self._said: dict[str, tuple[str, ...]] = {}
        self._before: Cluster | None = None
        self.runs = 0

    def wake(self) -> None:
        """Check again soon. May be called from any thread and from a signal handler."""
        # If the buffer is full, a wake-up is already waiting.
        with contextlib.suppress(BlockingIOError):
            self._waker.send(b"w")

    def stop(self) -> None:
        """End after the current reconcile. May be called where ``wake`` may."""
        self._stopping = True
        self.wake()

    def select_inputs(self, cluster: Cluster) -> object:
        """Return the part of the cluster whose change needs a check. The members of a group do not care where applications run."""
        followed = (*self._followed, *self._more)
        if not followed or any(resource.system.follows is not Follows.MEMBERSHIP for resource in followed):
            return cluster
        own = {getattr(resource.config, "path", "") for resource in followed}
        services = {path: found if path in own or found.topology == "flex" else found.config for path, found in cluster.objects.items()}
        return cluster.nodes, cluster.resolved, services

    def run(self) -> None:
        """Follow until stopped. The first reconcile starts at once, for changes that happened before."""
        self.wake()
        while not self._stopping:
            self._wait(self._choose_pause())
            if self._stopping:
                break
            time.sleep(self._settle)
            # Drain before reading, so that a later change causes another run.
            self._drain()
            self._failures = 0 if self.follow() else self._failures + 1
            if self._tell is not None:
                self._tell(" ".join(self._said.get("cluster", ())), dict(self._health), self._before)

    def follow(self) -> bool:
        """Reconcile every system once. Returns True when all have converged."""
        began = time.monotonic()
        self.runs += 1
        try:
            cluster = self._read()
            if self._before is not None:
                cluster = remembering(cluster, {name: node.labels for name, node in self._before.nodes.items()})
        except HaError as error:
            self._log_problems("cluster", str(error))
            return False
        if self._before is not None:
            for node in sorted({*self._before.alive()} - {*cluster.alive()}):
                LOG.info("%s", LOST.format(node))
        self._before = cluster
        self._log_problems("cluster")
        known = self._read_siblings(cluster)
        followed = (*self._followed, *self._more)
        well = all([self._follow(resource, cluster) for resource in followed]) and known
        try:
            self._after(cluster, followed)
        except HaError as error:
            self._log_problems("after", str(error))
            return False
        self._log_problems("after")
        LOG.debug("checked %d objects in %.0f ms: %s", len(cluster.objects), 1000 * (time.monotonic() - began), well)
        return well

    def _read_siblings(self, cluster: Cluster) -> bool:
        try:
            self._more = tuple(self._siblings(cluster))
        except HaError as error:
            self._log_problems("siblings", str(error))
            return False
        self._log_problems("siblings")
        return True

    def _follow(self, resource: Followed, cluster: Cluster) -> bool:
        name = resource.system.name
        if self._stopping:
            return False
        actual = None
        trouble = ""
        began = time.monotonic()
        try:
            outcome = reconcile(resource.system, resource.config, cluster, Verb.FOLLOW, self._host, _log_step(name))
            self._log_problems(name, *outcome.notes)
            actual = outcome.actual
            if outcome.steps:
                self._active_until = time.monotonic() + ACTIVE_SECONDS
        except HaError as error:
            trouble = str(error)
            self._log_problems(name, trouble)
        if self._tell is not None or resource.system.failover.servers is not None:
            self._health[name] = self._judge_health(resource, cluster, actual, trouble, began)
        if self._count is not None:
            self._count(name, time.monotonic() - began, bool(trouble), self._health.get(name))
        return not trouble

    def _judge_health(self, resource: Followed, cluster: Cluster, actual: Any, trouble: str, began: float) -> Health:
        """Return the system's health: from the reconcile's last check, or from a new one if there was none. Adds why it is not followed."""
        system = resource.system
        config = resource.config
        try:
            if actual is None:
                began = time.monotonic()
                actual = system.observe(config, cluster, self._host)
            for reported in self._seen:
                reported(resource, cluster, actual, began)
            health = report_health(system, config, cluster, actual, self._host)
        except HaError as error:
            unknown = Health(Status.UNDEF, tuple(dict.fromkeys(filter(None, (trouble, str(error))))))
            return add_certificates(unknown, system, config, cluster, self._host)
        return replace(health, lines=(trouble, *health.lines)) if trouble and trouble not in health.lines else health

    def _wait(self, seconds: float) -> None:
        poller = select.poll()
        poller.register(self._woken, select.POLLIN)
        poller.poll(seconds * 1000)

    def _drain(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while self._woken.recv(65536):
                pass

    def _choose_pause(self) -> float:
        """Return the seconds until the next check without a wake-up: ``resync``, or less after a failure, increasing with each failure."""
        if not self._failures:
            active = time.monotonic() < self._active_until or any(health.lines for health in self._health.values())
            return min(self._resync, UNWELL) if active else self._resync
        longest = min(self._resync, LONGEST_BACK_OFF, FIRST_BACK_OFF * 2.0 ** min(self._failures - 1, 10))
        return longest * random.uniform(0.8, 1.0)

    def _log_problems(self, what: str, *words: str) -> None:
        """Log each new problem once, and one line when all are solved."""
        before = self._said.get(what, ())
        self._said[what] = words
        for sentence in words:
            if sentence not in before:
                LOG.warning("%s: %s", what, _join_lines(sentence))
        if before and not words:
            LOG.info("%s: ok again", what)


def _log_step(name: str) -> Report:
    def report(step: Step) -> None:
        LOG.info("%s: %s %s: %s", name, step.do, step.on, _join_lines(step.why))

    return report


def _join_lines(text: str) -> str:
    """Return a program's message as one line."""
    return " ".join(text.split())
