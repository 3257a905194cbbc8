"""A cache of service configs, shared by all processes of osvc_ha on this node.

The agent returns one config per request, and every driver, hook and command is a new process. With 200 services that would be 200
requests for unchanged configs. The agent's status has a mark for each config, which shows whether the cached one is still valid.

Configs may contain secrets. The cache is therefore below /run, in memory, and readable by its owner only.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any
from urllib.parse import quote

import osvc_ha
from osvc_ha.agents.peer_configs import is_of_peers
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import HaError

LOG = LazyLog("osvc_ha.feed")
DIRECTORY = Path("/run/osvc_ha/configs")
LOCK_SECONDS = 0.5
# The object's path in the agent's notation -> (mark, config).
Configs = Mapping[str, tuple[str, Sections]]


class ConfigMemory:
    """The cache file of one cluster. If it cannot be read or written, the agent is asked again; no method raises an error.

    Call ``recall`` before the agent is asked, and ``keep`` afterwards.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._of = ""
        self._file = Path()
        # The marks in the file, as far as this process knows.
        self._kept: dict[str, str] = {}

    def recall(self, agent: str, cluster: str, marks: Mapping[str, str]) -> dict[str, tuple[str, Sections]]:
        """Return the cached configs whose marks are still the same. Reads the file only once per cluster, and returns nothing after that.

        cluster: its id, or its name if it has no id; "" disables the cache. An empty mark matches nothing.
        """
        # Another version of osvc_ha may parse an agent's answer differently.
        of = f"osvc_ha {_code()}, agent {agent}, cluster {cluster}" if cluster else ""
        if of == self._of:
            return {}
        self._of = of
        self._file = DIRECTORY / f"{agent}-{quote(cluster, safe='')}.json"
        found = self._read()
        self._kept = _marks(found)
        # A peer may not answer, and then an older config is better than none.
        return {path: known for path, known in found.items() if known[0] and (marks.get(path) == known[0] or is_of_peers(known[0]))}

    def keep(self, configs: Configs) -> None:
        """Store the cluster's current configs, if one of them is new. Configs of deleted objects are then removed."""
        new = {path: known for path, known in configs.items() if known[0] and self._kept.get(path) != known[0]}
        if not new or not self._of:
            return
        try:
            DIRECTORY.mkdir(0o700, parents=True, exist_ok=True)
            if _is_private(DIRECTORY):
                # Keep what another process has written since the file was read.
                with self._host.lock(self._file.with_suffix(".lock"), LOCK_SECONDS):
                    self._merge(configs, new)
        except (OSError, HaError) as error:
            LOG.debug("cannot cache the configs: %s", error)
        # Also after a failure: the next attempt is made when another config is new, not at every reading.
        self._kept.update(_marks(new))

    def _merge(self, configs: Configs, new: Configs) -> None:
        before = self._read()
        others = {path: known for path, known in before.items() if path in configs or path not in self._kept}
        now = {**{path: known for path, known in configs.items() if known[0]}, **others, **new}
        if _marks(now) != _marks(before):
            self._host.replace(self._file, json.dumps({"of": self._of, "configs": now}), 0o600)
        self._kept = _marks(now)

    def _read(self) -> dict[str, tuple[str, Sections]]:
        if not self._of or not _is_private(DIRECTORY) or not _is_private(self._file):
            return {}
        try:
            found = json.loads(self._host.read(self._file) or "{}")
            if found.get("of") != self._of:
                return {}
            return {path: _known(*reported) for path, reported in found["configs"].items()}
        except (HaError, ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            LOG.debug("%s: ignored, because it is damaged: %s", self._file, error)
            return {}


@lru_cache(maxsize=1)
def _code() -> str:
    """Return the version of an installed package.

    For a source tree, the time of the last change to the parsers: a driver does not call git.
    """
    built: str = vars(osvc_ha).get("__version__", "")
    if built:
        return built
    package = Path(osvc_ha.__file__).parent
    try:
        return f"of {max(file.stat().st_mtime_ns for part in ('agents', 'cluster') for file in (package / part).glob('*.py'))}"
    except OSError, ValueError:
        return "of an unknown time"


def _known(mark: Any, sections: Any) -> tuple[str, Sections]:
    """Check one entry of the file. TypeError when it is not a mark and a config."""
    if not isinstance(mark, str) or not isinstance(sections, dict) or not all(isinstance(keys, dict) for keys in sections.values()):
        raise TypeError("a mark and a config are expected")
    return mark, sections


def _marks(configs: Configs) -> dict[str, str]:
    return {path: mark for path, (mark, _) in configs.items()}


def _is_private(path: Path) -> bool:
    """Is it ours, unreadable for others, and not a link? Otherwise its content cannot be trusted, or could be read by others."""
    try:
        about = os.lstat(path)
    except OSError:
        return False
    return about.st_uid == os.geteuid() and not about.st_mode & 0o077
