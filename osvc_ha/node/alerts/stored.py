"""Where the URLs and the ledgers are kept.

The newest copy of a sec object replaces all others. So the ledger has an object of its own, and cannot undo a person's change.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from osvc_ha.agents.config_files import config_file
from osvc_ha.agents.moments import moment
from osvc_ha.agents.monitors import at
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.records import DamagedRecord, Format

SETTINGS = "osvc-ha/sec/alerts"
LEDGER = "osvc-ha/sec/alerts-told"
KEY = "value"
DISK_LEDGER = Path("/var/lib/osvc_ha/alerts/disks.json")
# An agent may answer with the old value just after its file has changed.
REREAD_SECONDS = 300.0
CHANGING_SECONDS = 10.0


class Settings(NamedTuple):
    """What is set up. urls: Apprise's. ping: the URL that is asked at intervals."""

    urls: tuple[str, ...] = ()
    ping: str = ""

    def mark_urls(self) -> dict[str, str]:
        """Map a mark that is no secret to each URL."""
        return {hashlib.sha256(url.encode()).hexdigest()[:8]: url for url in self.urls}


SETTINGS_FORMAT = Format(Settings, 1)


def format_settings(settings: Settings) -> str:
    """Return the settings as JSON."""
    return SETTINGS_FORMAT.dump(settings)


def parse_settings(text: str) -> Settings:
    """Return the settings in a text, and hide their URLs in all output. ConfigError for a damaged one."""
    try:
        settings = SETTINGS_FORMAT.load(text, SETTINGS) if text else Settings()
    except DamagedRecord:
        raise ConfigError(f"{SETTINGS}: its key {KEY} is damaged; run `osvc-ha alerts --off --yes`, and set the URLs again") from None
    note(*settings.urls, settings.ping)
    return settings


class StoredText(Protocol):
    """Keeps one text. Both methods raise an HaError."""

    def read_text(self, fresh: bool = False) -> str:
        """Return the text; "" without one. fresh: do not trust an earlier reading."""

    def write_text(self, text: str) -> None:
        """Replace the text."""


class SharedStore:
    """A text in a sec object, for all nodes. The agent is asked when the object's file changes, and never while there is none."""

    def __init__(self, path: str, host: Host) -> None:
        self._path = path
        self._host = host
        self._text = ""
        self._date: int | None = None
        self._read_at = -math.inf
        self._changed_at = -math.inf

    def read_text(self, fresh: bool = False) -> str:
        """Return the text; "" without one."""
        now = self._host.monotonic()
        try:
            date = config_file(self._path).stat().st_mtime_ns
        except OSError:
            return ""
        if date != self._date:
            self._date = date
            self._changed_at = now
        if fresh or self._read_at < self._changed_at + CHANGING_SECONDS or now - self._read_at > REREAD_SECONDS:
            self._text = Sec(self._path, self._host).read_plain(KEY)
            self._read_at = now
        return self._text

    def write_text(self, text: str) -> None:
        """Replace the text."""
        Sec(self._path, self._host).put(KEY, text)


class LocalStore:
    """A text in a file of this node."""

    def __init__(self, file: Path, host: Host) -> None:
        self._file = file
        self._host = host

    def read_text(self, fresh: bool = False) -> str:
        """Return the text; "" without one."""
        return self._host.read(self._file, lossy=True) or ""

    def write_text(self, text: str) -> None:
        """Replace the text."""
        self._host.replace(self._file, text)


def is_ledger_behind(cluster: Cluster, status: Mapping[str, Any]) -> bool:
    """Does a living node report a newer ledger than this one? status: the agent's document."""

    def read_copy(node: str) -> tuple[object, float]:
        if cluster.agent == "2.1":
            config = at(status, "monitor", "nodes", node, "services", "config", LEDGER)
            return config.get("csum"), float(config.get("updated") or 0)
        config = at(status, "cluster", "node", node, "instance", LEDGER, "config")
        return config.get("csum"), moment(str(config.get("updated_at")), exact=True) or 0.0

    own, own_date = read_copy(cluster.local)
    return any(checksum != own and date > own_date for checksum, date in map(read_copy, cluster.alive()))
