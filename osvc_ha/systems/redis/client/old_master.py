"""Holds the writes of this node's Redis master while a Sentinel replaces it: one thread for each followed group.

``systems/redis/plan/replaced.py`` decides, and says why. An event only means "check now".
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.reconcile import one_by_one
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Step, Verb
from osvc_ha.plugins.sentinel.connections import Peer, Silence
from osvc_ha.plugins.sentinel.groups import Group, view_of
from osvc_ha.plugins.sentinel.listeners import make_group_id
from osvc_ha.plugins.sentinel.subscriber import Attendant, Attendants, Heard
from osvc_ha.systems.redis.client import proxies
from osvc_ha.systems.redis.client.peers import sentinel_peer, server_peer
from osvc_ha.systems.redis.client.reading import channel
from osvc_ha.systems.redis.plan import desired
from osvc_ha.systems.redis.plan.replaced import leaders, next_steps
from osvc_ha.systems.redis.state import Desired, Proxy

if TYPE_CHECKING:
    from osvc_ha.planner.types import Followed

LOG = logging.getLogger("osvc_ha.sentinel.old_master")
# -sdown: a server is back that hung, and may have been replaced meanwhile.
EVENTS = ("+elected-leader", "+failover-state-send-slaveof-noone", "+promoted-slave", "+switch-master", "-sdown")
LOOK_EVERY = 0.01
# After a stall of this machine the others may be about to replace its master, and their events come late.
AWAKE_SECONDS = 2.0
AWAKE_EVERY = 0.03
# Less than Sentinel needs from the first sign of a failover to the promotion.
LONGEST_LOOK = 0.12


class OldMaster(Attendant):
    """Follows one group until ``stop``. wanted: what OpenSVC wants of it, at the follower's last check."""

    def __init__(self, group: Group, wanted: Desired, host: Host) -> None:
        super().__init__(group, EVENTS)
        self.wanted = wanted
        self._host = host
        # Since the last event: the steps, by name, and the Sentinels that led a failover from here.
        self._begun: set[str] = set()
        self._led: set[str] = set()
        self._here = dict(group.servers)[wanted.local]
        self.questions[self._here] = (("ROLE",), ("PUBSUB", "NUMSUB", channel(wanted.config)))

    def attend(self, heard: Heard) -> None:
        """Check and act until no failover concerns this node's master any more."""
        config = self.wanted.config
        # The Sentinel gives up each of its two waits for the replica after failover-timeout.
        give_up = time.monotonic() + 2 * config.failover_timeout / 1000
        self._begun = set()
        self._led = set()
        if heard.speakers:
            # Only who has just spoken: others may hang, and the old master takes writes meanwhile.
            self._act((*heard.speakers, self._here), ())
        front = proxies(config, self._host)
        awake_until = time.monotonic() + AWAKE_SECONDS if heard.stalled else 0.0
        while True:
            over = self._act((), front)
            now = time.monotonic()
            if now >= (awake_until if over else give_up) or self.ended.wait(AWAKE_EVERY if over else LOOK_EVERY):
                return

    def _act(self, only: Collection[Peer], front: tuple[Proxy, ...]) -> bool:
        """Check, and do what is next. True when it is over."""
        began = time.monotonic()
        answers = self.ask(only)
        stale = time.monotonic() - began > distance.allow(LONGEST_LOOK, 2.5, *(peer.host for peer in answers))
        here = answers.get(self._here)
        if (isinstance(here, Silence) and here.refused) or _is_handed_over(here):
            return True
        view = view_of(self.group, answers)
        led = leaders(self.wanted.local, view)
        if stale and not led:
            # A stall in between: some answers are older than others, and together they may tell something that never was.
            return False
        self._led.update(led)
        found = next_steps(view, self.wanted, self._begun, self._led, front)
        failure = one_by_one(load_system("redis"), self.wanted.config, found.steps, self._host, self._report)
        self.say("the writes of the old master could not be held", str(failure or ""))
        return found.over

    def _report(self, step: Step) -> None:
        if step.do not in self._begun:
            LOG.info("%s: %s %s: %s", self.group.id, step.do, step.on, step.why)
        self._begun.add(step.do)


def _is_handed_over(here: object) -> bool:
    """Does a planned handover run? It does all this itself."""
    return isinstance(here, list) and isinstance(here[1], list) and bool(here[1]) and int(here[1][-1]) > 0


class OldMasters(Attendants[OldMaster]):
    """The threads of this node, one for each redis resource that is followed."""

    def __init__(self, host: Host) -> None:
        super().__init__(lambda group: OldMaster(group, self._wanted[group.id], host))
        self._host = host
        self._wanted: dict[str, Desired] = {}

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Have one thread for each group. HaError when the addresses of one cannot be told; all threads then go on as before."""
        configs = [resource.config for resource in followed if resource.system.name == "redis"]
        self._wanted = {make_group_id(config.path, config.group): desired(config, cluster, Verb.FOLLOW) for config in configs}
        self.keep((key, partial(_group, key, wanted, self._host)) for key, wanted in self._wanted.items())
        for key, wanted in self._wanted.items():
            thread = self.get(key)
            if thread is not None:
                thread.wanted = wanted


def _group(key: str, wanted: Desired, host: Host) -> Group:
    """With the logins of the redis resource."""
    servers = tuple((node, server_peer(wanted.config, wanted.server_at(node), host)) for node in wanted.scope)
    sentinels = tuple((node, sentinel_peer(wanted.config, wanted.sentinel_at(node), host)) for node in wanted.scope)
    return Group(key, wanted.config.group, servers, sentinels, ())
