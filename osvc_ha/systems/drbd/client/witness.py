"""The records of fenced nodes, as other nodes ask for them and remove them."""

from __future__ import annotations

import json
import shlex
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from osvc_ha.agents.sources.surroundings import load_cluster
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import all_same, state_of
from osvc_ha.systems.drbd.state.metadata import Lineage

from .marks import Fenced, Marks, is_fenced
from .programs import over, whereabouts
from .reading import look

# The answer of a node to the fence-peer handler of another one: whether it hears their common peer.

EVERY = 0.1
# A snapshot whose writer has not replaced it for this long is out of date.
STALE = 3.0


class Eyes:
    """The cluster as it has been since this object was made, never as it was written down before.

    By default the agent is asked each time. A snapshot file counts only once it has been replaced since then, and while that goes on. Its
    text is compared, not its time, so no clock matters.
    """

    def __init__(self, snapshot: Path | None, host: Host) -> None:
        self._snapshot = snapshot
        self._host = host
        self._text = host.read(snapshot) if snapshot else None
        self._written: float | None = None
        self._feed: Any = None

    def look(self) -> Cluster:
        """Return the Cluster now. An HaError when its state is unknown."""
        if self._snapshot is None:
            return self._ask_agent()
        text = self._host.read(self._snapshot)
        now = time.monotonic()
        if text != self._text:
            self._text = text
            self._written = now
        if self._written is None:
            raise ObserveError(f"{self._snapshot}: not replaced since this command began")
        if now - self._written > STALE:
            raise ObserveError(f"{self._snapshot}: last replaced {now - self._written:.1f} s ago")
        return load_cluster(self._snapshot, self._host)[0]

    def insist(self, give_up: float) -> Cluster:
        """Check until there is an answer; the HaError of the last check once ``time.monotonic()`` is past ``give_up``."""
        while True:
            try:
                return self.look()
            except HaError:
                if time.monotonic() >= give_up:
                    raise
                self._host.sleep(EVERY)

    def _ask_agent(self) -> Cluster:
        # Not sources.Source, which also reads containers and resolves names: that may hang while the network is cut.
        if self._feed is None:
            from osvc_ha.agents.feed import Feed

            self._feed = Feed(self._host)
        cluster: Cluster = self._feed.read()
        return cluster


@dataclass(frozen=True)
class Testimony:
    """A node's answer. fenced: (node, generation) as recorded there. noted: it has just recorded the peer as fenced."""

    node: str
    hears_peer: bool
    hears_us: bool
    fenced: tuple[tuple[str, str], ...] = ()
    noted: bool = False


def testify(eyes: Eyes, fenced: Fenced, peer: str, by: str, lineage: Lineage, note: bool, seconds: float, host: Host) -> Testimony:
    """Wait until this node no longer hears ``peer`` but still hears ``by``, or until the time is up; then answer.

    note: then also record the peer as fenced, unless ``by`` itself is. An HaError when the state of the cluster is unknown.
    """
    give_up = time.monotonic() + seconds
    while True:
        cluster = eyes.insist(give_up)
        alive = cluster.alive()
        hears_peer = peer in alive
        hears_us = by in alive
        agrees = hears_us and not hears_peer
        if agrees or time.monotonic() >= give_up or is_fenced(fenced.read(), by, lineage):
            noted = agrees and note and fenced.add(peer, by, lineage)
            return Testimony(cluster.local, hears_peer, hears_us, tuple(sorted(fenced.read())), noted)
        host.sleep(EVERY)


def written(answer: Testimony) -> str:
    """Return the record as one line."""
    return json.dumps(asdict(answer))


def read(text: str) -> Testimony | None:
    """Read the record from the output of a remote shell, which may hold banners and warnings of ssh too. None without an answer."""
    for line in reversed(text.splitlines()):
        try:
            found = json.loads(line)
            fenced = tuple((str(node), str(generation)) for node, generation in found["fenced"])
            if all(type(found[name]) is bool for name in ("hears_peer", "hears_us", "noted")):
                return Testimony(str(found["node"]), found["hears_peer"], found["hears_us"], fenced, found["noted"])
        except ValueError, TypeError, KeyError:
            continue
    return None


# Remove the records of fenced nodes, once all nodes have the same data again.

LOOK_SECONDS = 5.0
REMOTE_SECONDS = 10.0


@dataclass(frozen=True)
class Reach:
    """How to find and ask the other nodes."""

    snapshot: Path | None
    remote: str
    program: str


def refusal(config: Config, local: str, host: Host) -> str:
    """Return why no record may be removed now, as this node's DRBD sees it, or ""."""
    actual = look(config, local, host)
    if actual.resource is None:
        return f"{config.res} is not up on {local}, so the state of its copies is unknown; run this on a node where it is up"
    if all_same(actual.resource):
        return ""
    why = f"{state_of(actual, actual.resource)}; the record may be all that prevents a promotion of old data"
    return f"{why}: connect the nodes, and the end of the resync removes it"


def unfence(resource: str, nodes: tuple[str, ...], notes: Path, reach: Reach | None, host: Host) -> tuple[str, ...]:
    """Remove the fence here, then (unless ``reach`` is None) on every other node. Returns a sentence for each node where it failed.

    A failure does no harm: the generation of the data shows that the record is old (marks.py), and the mark of a split brain is removed
    by the first check that sees all copies identical.
    """
    for gone in nodes:
        Fenced(resource, host, notes).remove(gone)
    Marks(Config(path="", res=resource), host, notes).lift_split()
    if reach is None:
        return ()
    failed = []
    cluster = Eyes(reach.snapshot, host).insist(time.monotonic() + LOOK_SECONDS)
    words = shlex.join((reach.program, "drbd", "unfence", resource, *nodes, "--here", "--resynced"))
    for name in cluster.nodes:
        if name == cluster.local:
            continue
        try:
            done = host.run(over(reach.remote, whereabouts(cluster, name), words), seconds=REMOTE_SECONDS)
        except HaError as error:
            failed.append(f"{name}: {error}")
            continue
        if done.code:
            failed.append(f"{name}: {done.words}")
    return tuple(failed)
