"""A node that loses its power: its silence is a guess, so a majority of the group has to share it.

The thread of ``Listener`` probes, ten times a second, the node that has a followed group's role (master, primary), if that is another
one (machine/probes.py). When it has been silent for the group's ``node_silence``, the other members are asked when they last heard it.
If a majority of all members, the silent one counted, has heard nothing either, the system's TAKEOVER runs, as for a server that has died
(takeover.py). It only asks: Sentinel, or the replica set, decides.

``hear`` is the whole guess, and pure. What holds for it:

- *No stall of up to ``node_silence`` is taken for a loss.* Silence is counted between two questions: from the first without an answer to
  the last that had ANSWER_SECONDS for one. A node that is back by then answers the last.
- *Slow programs do not matter.* The kernel of the other node answers, also for a server that is stopped or has died. For those there are
  down-after, the election time-out, and the follower of that node. (Only while a server's queue of new connections is full, its kernel
  says nothing.)
- *Our own stalls prove nothing.* When more than LONGEST_GAP lies between two questions, this node was not listening, and the count begins
  anew.
- *A node that was never heard cannot fall silent*: a firewall, or a node that was off before, causes nothing.

Why it is right when the silent node lives and is cut off: then it is in a minority, where its master loses its replicas and refuses writes
(cut_off.py, min-replicas-to-write), its primary steps down, and HAProxy finds no majority that names it. A node that cannot hear the silent
one because its own cable is bad finds no majority either.

As soon as another one has the role, this node ends its connections to the silent server. For MongoDB that is too late and too little
(``Neighbours.hangs_up``): a secondary waits for the silent one's oplog and for its vote, connects again, and w:majority waits with it. So
those connections are ended again and again once a majority shares the silence, and mongod goes on as after a death. A secondary may copy
from another secondary, and changes its source without an event. So the followers of such a group probe every other node.

Without a majority nothing is ended, and no node is left out of a check: the link to it may be broken, or lose packets.

The followers ask in turn, so that nobody asks twice: the second one begins TURN_SECONDS later, and finds that the silent node has no role
any more. Should both ask all the same, a failover that runs is left alone.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.hang_up import hang_up
from osvc_ha.machine.probes import CALM_SECONDS, Hearing, Probe, hear
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Followed, Neighbours
from osvc_ha.plugins.sentinel.endpoints import resolve

LOG = logging.getLogger("osvc_ha.follower.silence")
ANSWER_SECONDS = 0.03
TURN_SECONDS = 2.0
AGAIN_SECONDS = 0.2
HANG_UP_SECONDS = 0.05
# For a majority to share the silence. After that the group's own time-outs have decided, or there was nothing to decide.
AGREE_SECONDS = 10.0

# A system, why, and the nodes that are lost. Returns whether anything was asked.
TakeOver = Callable[[Followed, str, Collection[str]], bool]


def is_shared(witnesses: int, members: int) -> bool:
    """Has a majority heard nothing? The silent one is a member, too, and a member that does not answer is no witness."""
    return 2 * witnesses > members


class _Node:
    """Another node of a group. cluster: of the follower's last check."""

    def __init__(self, resource: Followed, neighbours: Neighbours[Any, Any], name: str, place: tuple[str, int], cluster: Cluster) -> None:
        self.one = resource
        self.neighbours = neighbours
        self.name = name
        self.place = place
        self.cluster = cluster
        self.patience: float = resource.config.node_silence
        self.hearing = Hearing()
        # Until it is heard again.
        self.replacing = False
        self.shared = False
        self._missed = False
        self._where = resolve(*place)
        self._probe = Probe(self._where)

    @property
    def turn(self) -> int:
        """How many followers ask before this one."""
        return [node for node in self.cluster.own_scope(self.one.config.path) if node != self.name].index(self.cluster.local)

    @property
    def is_over(self) -> bool:
        """Is it silent for so long that it is replaced by now, if it could be?"""
        return self.hearing.silence >= self.patience + AGREE_SECONDS

    @property
    def is_lost(self) -> bool:
        """Is it silent for so long that it counts as lost?"""
        return self.hearing.silence >= self.patience and not self.is_over

    @property
    def pause(self) -> float:
        """Seconds until the next question. One is asked just when the patience ends, so that no time is lost after it."""
        if not self.is_awaited:
            return CALM_SECONDS
        left = self.hearing.since + self.patience - time.monotonic()
        return left if 0 < left < ANSWER_SECONDS else ANSWER_SECONDS

    @property
    def is_awaited(self) -> bool:
        """Has it answered before, and does it not now? A far node always owes its last answers, but others arrive meanwhile."""
        return self.hearing.known and self._missed and not self.is_over

    def beat(self, now: float) -> None:
        """Hear what it has answered, and ask the next question."""
        answered = self._probe.answered()
        before = self.hearing
        self.hearing = hear(self.hearing, answered, now)
        self._missed = answered is None
        if self.hearing.known and not before.known:
            LOG.info("%s: %s answers; it counts as lost when it is silent for %g s", self.one.system.name, self.name, self.patience)
        self.replacing = self.replacing and self.hearing.silence > 0
        self.shared = self.shared and self.replacing
        self._probe.probe(now)

    def hang_up(self, host: Host) -> None:
        """End this machine's connections to its server."""
        address, port = self._where[1][:2]
        hang_up(str(address), str(port), host)

    def close(self) -> None:
        """Ask no more. It no longer counts as lost."""
        self.hearing = Hearing()
        self._probe.close()


class Listener:
    """Hears when the node of a master or primary falls silent, and has its group ask for another one."""

    def __init__(self, take_over: TakeOver, wake: Callable[[], None], host: Host) -> None:
        self._take_over = take_over
        self._wake = wake
        self._host = host
        # By system and name. Always replaced and never changed, because the thread reads it.
        self._nodes: Mapping[tuple[str, str], _Node] = {}
        # System -> the node that was last seen with the role.
        self._heads: dict[str, str] = {}
        self._ended = threading.Event()
        # Wakes the thread while it listens to nobody.
        self._needed = threading.Event()
        self._thread = Thread(target=self._listen, name="silence", daemon=True)

    def __enter__(self) -> Listener:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """End the thread. A takeover that has begun goes on to its end."""
        self._ended.set()
        self._needed.set()
        self._thread.join()

    def mark_silent_nodes(self, read: Callable[[], Cluster]) -> Callable[[], Cluster]:
        """Return a function that reads the cluster, and marks the nodes that are silent for a majority: no check waits for them."""

        def marked() -> Cluster:
            cluster = read()
            silent = [node.name for node in self._nodes.values() if node.is_lost and node.shared]
            if not silent:
                return cluster
            return replace(cluster, nodes={**cluster.nodes, **{name: replace(cluster.node(name), silent=True) for name in silent}})

        return marked

    def look(self, resource: Followed, cluster: Cluster, actual: Any, began: float) -> None:
        """Take over from the follower's check who has the role now. Where nobody is seen to have it, who had it may have fallen silent."""
        neighbours = resource.system.failover.neighbours
        name = resource.system.name
        if neighbours is None or not resource.config.node_silence:
            return
        head = neighbours.head(resource.config, cluster, actual)
        if not head:
            return
        former = self._nodes.get((name, self._heads.get(name, "")))
        self._heads[name] = head
        if former is not None and head not in (former.name, cluster.local) and former.is_awaited:
            former.hang_up(self._host)
        nodes = {key: node for key, node in self._nodes.items() if key[0] != name}
        others = cluster.own_scope(resource.config.path) if neighbours.hangs_up else (head,)
        for other in others:
            try:
                if other != cluster.local:
                    nodes[name, other] = self._keep_node(resource, neighbours, other, cluster)
            except OSError as error:
                LOG.warning("%s: cannot listen to %s: %s", name, other, error)
        self._nodes = nodes
        self._needed.set()

    def _keep_node(self, resource: Followed, neighbours: Neighbours[Any, Any], name: str, cluster: Cluster) -> _Node:
        """Return the one that is listened to already, if it is still the same."""
        known = self._nodes.get((resource.system.name, name))
        place = neighbours.place(resource.config, cluster, name)
        if known is None or (known.one, known.place) != (resource, place) or known.is_over:
            return _Node(resource, neighbours, name, place, cluster)
        known.cluster = cluster
        return known

    def _listen(self) -> None:
        nodes: tuple[_Node, ...] = ()
        while True:
            if nodes:
                self._ended.wait(min(node.pause for node in nodes))
            else:
                self._needed.wait()
            self._needed.clear()
            if self._ended.is_set():
                return
            before = nodes
            nodes = tuple(self._nodes.values())
            for node in before:
                if node not in nodes:
                    node.close()
            now = time.monotonic()
            for node in nodes:
                node.beat(now)
                if node.is_lost and not node.replacing:
                    node.replacing = True
                    Thread(target=self._replace_leader, args=(node,), name=f"replace {node.name}").start()

    def _hang_up(self, node: _Node) -> None:
        while node.is_lost and not self._ended.is_set():
            node.hang_up(self._host)
            self._ended.wait(HANG_UP_SECONDS)

    def _replace_leader(self, node: _Node) -> None:
        """Ask the members that are left until a majority shares the silence. Then, in this node's turn, have a leader replaced."""
        resource = node.one
        name = node.one.system.name
        due = time.monotonic() + TURN_SECONDS * node.turn
        while node.is_lost and not self._ended.is_set():
            silence = node.hearing.silence
            acts = self._heads[name] == node.name and time.monotonic() >= due
            try:
                asks = acts or not node.shared
                shared = asks and is_shared(*node.neighbours.unheard(resource.config, node.cluster, node.name, self._host))
            except HaError as error:
                LOG.warning("%s: %s is silent, and the other members cannot be asked: %s", name, node.name, error)
                return
            # It may have come back while the others were asked.
            if shared and node.is_lost and not node.shared:
                node.shared = True
                if node.neighbours.hangs_up:
                    Thread(target=self._hang_up, args=(node,), name=f"hang up on {node.name}").start()
            if shared and node.is_lost and acts:
                self._take_over(
                    resource, f"{node.name} has been silent for {silence:.1f} s, also for a majority of the members", (node.name,)
                )
                # To learn who has the role now.
                self._wake()
                return
            self._ended.wait(AGAIN_SECONDS)
