"""Reads the cluster from this node's agent: through the unix socket (raw.py for 2.1, rest.py for 3), else with ``om`` (om_reading.py).

For 2.1, polling the socket (1-2 ms per call) is cheaper and faster than its event stream.
"""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Dict, Tuple

from osvc_ha.agents import om_reading, raw, rest
from osvc_ha.agents.config_memory import ConfigMemory
from osvc_ha.agents.peer_configs import PeerConfigs, is_of_peers
from osvc_ha.agents.sight import Sight
from osvc_ha.agents.sockets import ONLY_ROOT, Door, find_door, local_name
from osvc_ha.cluster.reading import some, strings
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.cluster.v2 import Objects, cluster_from_v2
from osvc_ha.cluster.v3 import cluster_from_v3
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError

__all__ = ["Feed", "Glimpse", "local_name"]

LOG = logging.getLogger("osvc_ha.feed")

# Two of them are equal as long as nothing that a Cluster contains has changed.
Glimpse = Tuple[Cluster, Mapping[str, str]]


class Feed:
    """Reads the cluster repeatedly. A config is only read if it has changed since any process of osvc_ha last read it.

    sight: reads the agent's status. A follower that uses it too leaves its last status there for ``read``.
    status: the document of the last reading.
    """

    def __init__(self, host: Host) -> None:
        self.sight = Sight(host)
        self.status: Mapping[str, Any] = {}
        self._host = host
        self._memory = ConfigMemory(host)
        self._peers = PeerConfigs(host)
        self._configs: Dict[str, Tuple[str, Sections]] = {}
        self._marks: Mapping[str, str] = {}
        self._sections: Dict[str, Sections] = {}
        self._objects = Objects()
        self._by_om = False

    def read(self) -> Cluster:
        """The cluster as this node's agent sees it. ConfigError without an agent, ObserveError when the agent does not answer."""
        try:
            cluster = self._through(find_door())
        except HaError as error:
            return self._otherwise(error)
        if self._by_om:
            self._by_om = False
            LOG.info("the agent's socket answers again")
        return cluster

    def evaluated(self, path: str, section: str) -> Mapping[str, str]:
        """A section of an object's config, with references resolved for this node. Lists become words. HaError when it cannot be read."""
        local = local_name()
        try:
            door = find_door()
            if door.agent == "2.1":
                return strings(_words(raw.evaluated(self._host, door.socket, path, local).get(section, {})))
            keywords = rest.config(self._host, door.socket, path).get(section, {})
            return strings(_words(rest.evaluated(self._host, door.socket, path, section, keywords, local)))
        except HaError as error:
            try:
                return strings(_words(om_reading.evaluated(self._host, path, section, local)))
            except HaError as second:
                raise _both(error, second) from error

    def _through(self, door: Door) -> Cluster:
        self.status = status = self.sight.take(door) or self.sight.status(door)
        marks = self.sight.marks(door, status)
        if marks is not self._marks:
            self._recall(door.agent, status, marks)
            self._configs = {path: self._config(door, path, mark) for path, mark in marks.items()}
            self._memory.keep(self._configs)
            self._sections = {path: sections for path, (_, sections) in self._configs.items()}
            # Configs that the agent could not return are requested again.
            self._marks = marks if all(mark and mark == marks[path] for path, (mark, _) in self._configs.items()) else {}
        return _parsed(door.agent, status, self._sections, self._objects)

    def _otherwise(self, error: HaError) -> Cluster:
        """Read with ``om``. It also works with an agent in another directory, or with agent 3's network listener."""
        try:
            agent, status, ask = om_reading.reading(self._host)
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

    def _config(self, door: Door, path: str, mark: str) -> Tuple[str, Sections]:
        source = raw if door.agent == "2.1" else rest
        before = self._configs.get(path)
        if is_of_peers(mark):
            return self._peers.config(path, mark, before or ("", {}), partial(source.peer_config, self._host, door.socket, path))
        if before is not None and mark and before[0] == mark:
            return before
        try:
            return mark, source.config(self._host, door.socket, path)
        except ObserveError as error:
            if before is None:
                raise
            # The old listeners stay: the config is unknown, not empty.
            LOG.warning("%s; its last known config stays in use", error)
            return "", before[1]


class Glancer:
    """Looks at the cluster only to see whether anything has changed."""

    def __init__(self, sight: Sight) -> None:
        self._sight = sight
        self._objects = Objects()
        self._door = Door("", Path())
        self._status: Mapping[str, Any] = {}

    def glance(self, door: Door) -> Glimpse:
        """The cluster without its configs, and the configs' checksums. ObserveError when the agent does not answer."""
        self._door, self._status = door, self._sight.status(door)
        return _parsed(door.agent, self._status, {}, self._objects), self._sight.marks(door, self._status)

    def leave(self) -> None:
        """Leave the last status for the feed that is read because of it."""
        self._sight.leave(self._door, self._status)


def _parsed(agent: str, status: Mapping[str, Any], configs: Mapping[str, Sections], objects: Objects) -> Cluster:
    if agent == "2.1":
        return cluster_from_v2(status, configs, local_name(), objects)
    return cluster_from_v3(status, configs, local_name())


def _words(keywords: Mapping[str, Any]) -> Dict[str, Any]:
    """Convert evaluated lists to the notation of a config."""
    return {key: shlex.join(map(str, value)) if isinstance(value, (list, tuple, set)) else value for key, value in keywords.items()}


def _both(first: HaError, second: HaError) -> HaError:
    """One error from two. Its kind is the first one's, which says what to do. Without root rights, om's error adds nothing."""
    if ONLY_ROOT in str(first):
        return first
    return (ConfigError if isinstance(first, ConfigError) else ObserveError)(f"{first}; om failed too: {second}")
