"""Reads the cluster from this node's agent: through the unix socket (raw.py for 2.1, rest.py for 3), else with ``om`` (om.py).

For 2.1, polling the socket (1-2 ms per call) is cheaper and faster than its event stream.
"""

from __future__ import annotations

import hashlib
import shlex
import threading
import time
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from osvc_ha.agents import om, raw, rest
from osvc_ha.agents.config_files import config_file
from osvc_ha.agents.config_memory import ConfigMemory
from osvc_ha.agents.last_heard import add_last_heard
from osvc_ha.agents.moments import moment
from osvc_ha.agents.peer_configs import PeerConfigs, is_of_peers
from osvc_ha.agents.sockets import ONLY_ROOT, AgentSocket, find_agent, is_time_out, local_name
from osvc_ha.cluster.reading import some, strings
from osvc_ha.cluster.types import Cluster, Sections, full_path
from osvc_ha.cluster.v2 import Objects, cluster_from_v2
from osvc_ha.cluster.v3 import cluster_from_v3
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError

# Shares the agent's status between two threads of a process: the one that follows the agent and the one that acts.
#
# Both need the same document within a tenth of a second, and each question makes the daemon copy its whole status (23 ms with 200
# services on 3 nodes). So the following thread leaves its document for the acting one.

# Seconds for which a left document is valid. A later change causes another wake-up.
FRESH = 0.25
Document = Mapping[str, Any]


class SharedStatus:
    """Reads the agent's status. May be used by several threads."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._left: tuple[float, AgentSocket, Document] | None = None
        self._marked: tuple[object, Mapping[str, str]] = (None, {})

    def status(self, agent_socket: AgentSocket) -> Document:
        """Read the status. ObserveError when the agent does not answer."""
        if agent_socket.agent == "2.1":
            return raw.status(self._host, agent_socket.socket)
        return rest.status(self._host, agent_socket.socket)

    def marks(self, agent_socket: AgentSocket, status: Document) -> Mapping[str, str]:
        """Map each path to a mark that changes with the config. For 2.1 it is the same object as long as no config changes."""
        if agent_socket.agent != "2.1":
            return rest.marks(status, local_name())
        reported = raw.reported_configs(status)
        with self._lock:
            if reported != self._marked[0]:
                self._marked = reported, raw.marks_of(reported, local_name())
            return self._marked[1]

    def leave(self, agent_socket: AgentSocket, status: Document) -> None:
        """Leave a document for the thread that is woken because of it."""
        with self._lock:
            self._left = time.monotonic(), agent_socket, status

    def take(self, agent_socket: AgentSocket) -> Document | None:
        """Return the document that was left a moment ago. It can be taken once."""
        with self._lock:
            found = self._left
            self._left = None
        if found is None or found[1] != agent_socket or time.monotonic() - found[0] > FRESH:
            return None
        return found[2]


__all__ = ["Feed", "Reading", "local_name"]

LOG = LazyLog("osvc_ha.feed")

# Two of them are equal as long as nothing that a Cluster contains has changed.
Reading = tuple[Cluster, Mapping[str, str]]


class Feed:
    """Reads the cluster repeatedly. A config is only read if it has changed since any process of osvc_ha last read it.

    shared_status: reads the agent's status. A follower that uses it too leaves its last status there for ``read``.
    status: the document of the last reading.
    """

    def __init__(self, host: Host) -> None:
        self.shared_status = SharedStatus(host)
        self.status: Mapping[str, Any] = {}
        self._host = host
        self._memory = ConfigMemory(host)
        self._peers = PeerConfigs(host)
        self._configs: dict[str, tuple[str, Sections]] = {}
        self._marks: Mapping[str, str] = {}
        self._sections: dict[str, Sections] = {}
        self._objects = Objects()
        self._by_om = False

    def read(self) -> Cluster:
        """Return the cluster as this node's agent sees it. ConfigError without an agent, ObserveError when the agent does not answer."""
        try:
            cluster = self._through(find_agent())
        except HaError as error:
            # om would ask the same daemon. On 2.1 that takes a second of CPU from a daemon that is overloaded or starting.
            has_ended = self.status and not self._by_om and isinstance(error.__cause__, ConnectionRefusedError)
            if has_ended or is_time_out(error):
                raise
            return self._otherwise(error)
        if self._by_om:
            self._by_om = False
            LOG.info("the agent's socket answers again")
        return cluster

    def has_loaded(self, path: str) -> bool:
        """Did the last reading have the config that is in this node's file? Both agents report that file's MD5."""
        mark = next((mark for other, (mark, _) in self._configs.items() if full_path(other) == full_path(path)), "")
        try:
            return mark.startswith(hashlib.md5(config_file(path).read_bytes(), usedforsecurity=False).hexdigest())
        except OSError:
            return True

    def evaluated(self, path: str, section: str) -> Mapping[str, str]:
        """Return a section of an object's config, with references resolved for this node.

        Lists become words. HaError when it cannot be read.
        """
        local = local_name()
        agent_socket = None
        try:
            agent_socket = find_agent()
            if agent_socket.agent == "2.1":
                return strings(_words(raw.evaluated(self._host, agent_socket.socket, path, local).get(section, {})))
            keywords = rest.config(self._host, agent_socket.socket, path).get(section, {})
            return strings(_words(rest.evaluated(self._host, agent_socket.socket, path, section, keywords, local)))
        except HaError as error:
            # The om of 2.1 evaluates the file itself. That of 3 has the slow daemon evaluate all sections, which takes a second of CPU.
            if agent_socket and agent_socket.agent == "3" and is_time_out(error):
                raise
            try:
                return strings(_words(om.evaluated(self._host, path, section, local)))
            except HaError as second:
                raise _both(error, second) from error

    def _through(self, agent_socket: AgentSocket) -> Cluster:
        self.status = status = self.shared_status.take(agent_socket) or self.shared_status.status(agent_socket)
        marks = self.shared_status.marks(agent_socket, status)
        if marks is not self._marks:
            self._recall(agent_socket.agent, status, marks)
            self._configs = self._read_configs(agent_socket, marks)
            self._memory.keep(self._configs)
            self._sections = {path: sections for path, (_, sections) in self._configs.items()}
            # Configs that the agent could not return are requested again.
            self._marks = marks if all(mark and mark == marks[path] for path, (mark, _) in self._configs.items()) else {}
        return _parsed(agent_socket.agent, status, self._sections, self._objects)

    def _otherwise(self, error: HaError) -> Cluster:
        """Read with ``om``. It also works with an agent in another directory, or with agent 3's network listener."""
        try:
            agent, status, ask = om.reading(self._host)
            self.status = status
            marks = (raw if agent == "2.1" else rest).marks(status, local_name())
            self._recall(agent, status, marks)
            # om asks for all configs at once, and would fail as a whole for one silent peer.
            known = {path: mark for path, (mark, _) in self._configs.items() if mark}
            marks = {
                path: known[path] if is_of_peers(mark) else mark for path, mark in marks.items() if path in known or not is_of_peers(mark)
            }
            changed = [path for path, mark in marks.items() if not mark or self._configs.get(path, ("", {}))[0] != mark]
            asked = ask(changed) if changed else {}
            self._configs = {path: (mark, asked[path]) if path in asked else self._configs[path] for path, mark in marks.items()}
            self._memory.keep(self._configs)
            self._marks = {}
            cluster = _parsed(agent, status, {path: sections for path, (_, sections) in self._configs.items()}, Objects())
        except HaError as second:
            raise _both(error, second) from error
        except KeyError as missing:
            raise ObserveError(f"om: does not return the config of {missing.args[0]}") from error
        if not self._by_om:
            self._by_om = True
            LOG.warning("%s; reading with om instead, which takes half a second each time", error)
        return cluster

    def _recall(self, agent: str, status: Mapping[str, Any], marks: Mapping[str, str]) -> None:
        """Load the cached configs of this cluster that have not changed."""
        about = some(status, f"agent {agent} status: ", "cluster")
        about = about if agent == "2.1" else some(about, f"agent {agent} status: cluster", "config")
        self._configs.update(self._memory.recall(agent, str(about.get("id") or about.get("name") or ""), marks))

    def _read_configs(self, agent_socket: AgentSocket, marks: Mapping[str, str]) -> dict[str, tuple[str, Sections]]:
        """Map each path to (mark, config). After a time-out, only configs that were never read are requested: each would take as long."""
        configs = {}
        timed_out = False
        for path, mark in marks.items():
            before = self._configs.get(path)
            try:
                configs[path] = before if timed_out and before else self._config(agent_socket, path, mark)
            except ObserveError as error:
                if before is None:
                    raise
                # The old listeners stay: the config is unknown, not empty.
                LOG.warning("%s; its last known config stays in use", error)
                configs[path] = ("", before[1])
                timed_out = is_time_out(error)
        return configs

    def _config(self, agent_socket: AgentSocket, path: str, mark: str) -> tuple[str, Sections]:
        source = raw if agent_socket.agent == "2.1" else rest
        before = self._configs.get(path)
        if is_of_peers(mark):
            return self._peers.config(path, mark, before or ("", {}), partial(source.peer_config, self._host, agent_socket.socket, path))
        if before is not None and mark and before[0] == mark:
            return before
        return mark, source.config(self._host, agent_socket.socket, path)


class StatusReader:
    """Looks at the cluster only to see whether anything has changed."""

    def __init__(self, shared_status: SharedStatus) -> None:
        self._shared_status = shared_status
        self._objects = Objects()
        self._agent_socket = AgentSocket("", Path())
        self._status: Mapping[str, Any] = {}

    def read(self, agent_socket: AgentSocket) -> Reading:
        """Return the cluster without its configs, and the configs' checksums. ObserveError when the agent does not answer."""
        self._status = self._shared_status.status(agent_socket)
        self._agent_socket = agent_socket
        return _parsed(agent_socket.agent, self._status, {}, self._objects), self._shared_status.marks(agent_socket, self._status)

    def leave(self) -> None:
        """Leave the last status for the feed that is read because of it."""
        self._shared_status.leave(self._agent_socket, self._status)


def _parsed(agent: str, status: Mapping[str, Any], configs: Mapping[str, Sections], objects: Objects) -> Cluster:
    if agent == "2.1":
        return add_last_heard(cluster_from_v2(status, configs, local_name(), objects), status)
    return add_last_heard(cluster_from_v3(status, configs, local_name()), status)


def _words(keywords: Mapping[str, Any]) -> dict[str, Any]:
    """Convert evaluated lists to the notation of a config."""
    return {key: shlex.join(map(str, value)) if isinstance(value, (list, tuple, set)) else value for key, value in keywords.items()}


def _both(first: HaError, second: HaError) -> HaError:
    """Return one error from two. Its kind is the first one's, which says what to do. Without root rights, om's error adds nothing."""
    if ONLY_ROOT in str(first):
        return first
    return (ConfigError if isinstance(first, ConfigError) else ObserveError)(f"{first}; om failed too: {second}")


# Reads the cluster for FOLLOW, which must not act on the half-filled status of a daemon that has just started.
#
# Both daemons answer before they have read their configs and heard their peers. Such a status looks as if services were deleted and nodes
# were dead, and following it would close listeners and cut sessions at each `om daemon restart`. Drivers read it all the same: the daemon
# runs them while it starts.

# Seconds from the daemon's start. Until LEAST, a service that only this node has may be missing without any sign.
# MOST is longer than both agents' default heartbeat time-out, so a node that is still silent then is dead.
LEAST = 3.0
MOST = 20.0
JUST_STARTED = f"OpenSVC's daemon has just started and may not know all nodes and services; that takes {MOST:g} s at most"


class SettledFeed(Feed):
    """A Feed that does not return a cluster which the daemon is still learning."""

    def read(self) -> Cluster:
        """Read the cluster, as any Feed does. ObserveError also while the daemon starts."""
        # The status may be as old as the question: on a busy node the answer takes many seconds.
        asked = self._host.now()
        cluster = super().read()
        if is_unsettled(self.status, cluster, asked, self._host.now()):
            raise ObserveError(JUST_STARTED)
        return cluster


def is_unsettled(status: Mapping[str, Any], cluster: Cluster, asked: float, now: float) -> bool:
    """Was the daemon still learning the cluster when it was asked for this status?"""
    started = _started(status, cluster)
    # A start in the future means that the clock was set back.
    age = MOST if started is None or started > now else asked - started
    return age < LEAST or (age < MOST and _has_gaps(cluster))


def _started(status: Mapping[str, Any], cluster: Cluster) -> float | None:
    """When this node's daemon started, in seconds since the epoch."""
    if cluster.agent == "2.1":
        created = status["monitor"].get("created")
        return created if isinstance(created, (int, float)) else None
    own = status["cluster"]["node"][cluster.local]
    return moment(str(some(own, "agent 3 status: ", "daemon").get("started_at")))


def _has_gaps(cluster: Cluster) -> bool:
    if len(cluster.alive()) < len(cluster.nodes) or not cluster.objects:
        return True
    return any(not service.config or cluster.untold(path) for path, service in cluster.objects.items())
