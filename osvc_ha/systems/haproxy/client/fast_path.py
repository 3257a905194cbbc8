"""Tells HAProxy at once who may take writes, as soon as the Sentinels have an event: one thread for each Redis group.

All of this may fail or be killed: HAProxy's own checks come to the same result a little later.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Followed
from osvc_ha.plugins.sentinel import haproxy_push
from osvc_ha.plugins.sentinel.authority import Grant, View, find_grant, find_named_master
from osvc_ha.plugins.sentinel.groups import Group, group_of, view_of
from osvc_ha.plugins.sentinel.listeners import find_redis_groups
from osvc_ha.plugins.sentinel.subscriber import Attendant, Attendants, Heard

LOG = logging.getLogger("osvc_ha.sentinel.fast_path")
EVENTS = ("+try-failover", "+failover-state-wait-promotion", "+promoted-slave", "+config-update-from", "+switch-master")
LOOK_EVERY = 0.01
LOOK_FOR = 5.0
# After ``look`` was called: one check when all is well, otherwise it goes on for this long.
POKED_FOR = 1.0
RENEW = 1.0


def is_settled(view: View, grant: Grant) -> bool:
    """Does a majority name it, with no failover and no rival? Then HAProxy's own checks come to the same result."""
    failing_over = any(vote.deposing for vote in view.votes)
    rival = any(claim.role == "master" and claim.node != grant.node for claim in view.claims)
    return find_named_master(view) == grant.node and not failing_over and not rival


class FastPath(Attendant):
    """Follows one group until ``stop``.

    holder: the last node that was allowed to take writes. pushes: how many grants HAProxy accepted.
    pushed_at: time.monotonic() of the first push for this holder, 0 for none.
    """

    def __init__(self, group: Group, runtime_socket: str, host: Host) -> None:
        super().__init__(group, EVENTS)
        self.holder = ""
        self.pushes = 0
        self.pushed_at = 0.0
        self._socket = runtime_socket
        self._host = host

    def attend(self, heard: Heard) -> None:
        """Check again and again until the Sentinels agree on who may take writes, or until it takes too long."""
        # After a new subscription one check is enough, in case an event came before.
        seconds = LOOK_FOR if heard.speakers else POKED_FOR if heard.poked else 0.0
        give_up = time.monotonic() + seconds
        pushed = 0.0
        # If the old master's node has lost its power, a second wait for it would fall on the promotion.
        old = [peer for node, peer in (*self.group.servers, *self.group.sentinels) if node == self.holder]
        while True:
            view = view_of(self.group, self.ask(suspects=old))
            grant = find_grant(view)
            now = time.monotonic()
            if grant is not None and not self.holder and not seconds:
                # It was so before this thread began, so HAProxy knows it.
                self.holder = grant.node
            elif grant is not None and grant.node != self.holder:
                self._push(grant)
                pushed = now
                give_up = now + LOOK_FOR
            elif grant is not None and pushed and now - pushed >= RENEW and not is_settled(view, grant):
                self._push(grant)
                pushed = now
            if grant is not None and is_settled(view, grant):
                return
            if self.ended.wait(LOOK_EVERY) or now >= give_up:
                return

    def _push(self, grant: Grant) -> None:
        others = [node for node, _ in self.group.servers if node != grant.node]
        trouble = ""
        try:
            haproxy_push.grant(self._host, self._socket, self.group.id, grant.node, others, self.group.backends)
        except HaError as error:
            trouble = str(error)
        self._cut_old_workers(others)
        if grant.node != self.holder:
            LOG.info("%s: %s", self.group.id, grant.reason)
            self.pushed_at = time.monotonic()
            self.holder = grant.node
        # Last, so that whoever sees the new count also sees the new holder.
        if not trouble:
            self.pushes += 1
        self.say("the push to HAProxy failed, and its own checks will find the master", trouble)

    def _cut_old_workers(self, others: Sequence[str]) -> None:
        """End the sessions of old workers, which check no servers any more. Otherwise they last until hard_stop_after."""
        with contextlib.suppress(HaError):
            for backend in self.group.backends:
                for other in others:
                    haproxy_push.cut_old_workers(self._host, str(Path(self._socket).with_name("master.sock")), backend, other)


class FastPaths(Attendants[FastPath]):
    """The threads of this node, one for each Redis group behind a listener."""

    def __init__(self, runtime_socket: str, credentials_dir: Path, host: Host) -> None:
        super().__init__(lambda group: FastPath(group, runtime_socket, host))
        self._credentials = credentials_dir
        self._host = host

    def follow(self, cluster: Cluster) -> None:
        """Have one thread for each group of the cluster. ObserveError when a group's credentials cannot be read; its thread goes on."""
        self.keep((found.id, partial(group_of, found, self._credentials, self._host)) for found in find_redis_groups(cluster))


class Grants:
    """Tells the followed HAProxy at once which Redis server may take writes. Restarts when its sockets or credentials move."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._where: tuple[str, Path] = ("", Path())
        self._paths: FastPaths | None = None

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Run one fast path for each group of this cluster. ObserveError when a group's credentials cannot be read."""
        config = next((resource.config for resource in followed if resource.system.name == "haproxy"), None)
        where = (str(config.runtime_socket), config.credentials_dir) if config is not None else ("", Path())
        if where != self._where:
            self.stop()
            self._paths = FastPaths(where[0], where[1], self._host) if where[0] else None
            self._where = where
        if self._paths is not None:
            self._paths.follow(cluster)

    def look(self) -> None:
        """Make all fast paths check now."""
        paths = self._paths
        if paths is not None:
            paths.look()

    def stop(self) -> None:
        """Stop all fast paths."""
        if self._paths is not None:
            self._paths.stop()
        self._paths = None
