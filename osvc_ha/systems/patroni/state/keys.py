"""What etcd holds of one Patroni cluster: Patroni's keys, and ours below ``osvc_ha/``. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from .image import Image, parse_image

LEADER = "leader"
INITIALIZE = "initialize"
CONFIG = "config"
# Until there is a first leader: what each node has, who starts first, to which time it restores a backup, and which.
BEGIN = "osvc_ha/begin/"
HAS = f"{BEGIN}has/"
FIRST = f"{BEGIN}first"
RESTORE = f"{BEGIN}restore"
SOURCE = f"{BEGIN}source"
# What the leader found in the WAL archive. Status reads it here, because a repository may be slow or away.
ARCHIVE = "osvc_ha/archive"
# The image that all members run.
PINNED = "osvc_ha/image"
# The poolers are paused. The second key expires, so the first one alone means that nobody will resume them.
PAUSED = "osvc_ha/poolers/paused"
MOVING = "osvc_ha/poolers/moving"
# A switchover makes commits wait for all replicas. CONFIRMING_NOW expires, so COUNT_BEFORE alone means that it was interrupted.
CONFIRMING = "osvc_ha/confirming/"
CONFIRMING_NOW = f"{CONFIRMING}now"
COUNT_BEFORE = f"{CONFIRMING}before"


class Position(NamedTuple):
    """How new a node's data is. system: PostgreSQL's system identifier, "" without data. lsn: of the last record, 0 when unknown."""

    system: str = ""
    timeline: int = 0
    lsn: int = 0
    primary: bool = False

    def __str__(self) -> str:
        where = f"timeline {self.timeline} at {self.lsn >> 32:X}/{self.lsn & 0xFFFFFFFF:X}" if self.lsn else "an unknown position"
        return f"database {self.system}, {where}" if self.system else "no data"

    @property
    def text(self) -> str:
        """As a key holds it."""
        return json.dumps(self._asdict())


class Source(NamedTuple):
    """What a restore reads. timeline: as recovery_target_timeline takes it. last: the WAL file that it has to reach."""

    stanza: str
    label: str
    repository: int
    timeline: str
    last: str


class Checked(NamedTuple):
    """The last check of the WAL archive. gap, trouble: sentences. at, launched: when it was, and when a backup was last begun for a gap."""

    timeline: int = 0
    at: float = 0.0
    gap: str = ""
    trouble: str = ""
    launched: float = 0.0

    @property
    def text(self) -> str:
        """As a key holds it."""
        return json.dumps(self._asdict())


@dataclass(frozen=True)
class Stored:
    """Holds the cluster's keys in etcd. raw: key -> value, without the cluster's prefix."""

    raw: Mapping[str, str]

    def document(self, key: str) -> dict[str, Any]:
        """Return the JSON object in a key; {} when there is none."""
        try:
            found = json.loads(self.raw.get(key, ""))
        except ValueError:
            return {}
        return found if isinstance(found, dict) else {}

    @property
    def leader(self) -> str:
        """Who holds the leader key; "" for nobody."""
        return self.raw.get(LEADER, "")

    @property
    def is_begun(self) -> bool:
        """Has there been a leader? Patroni sets `initialize` before any election, and only a leader writes `config`."""
        return bool(self.raw.get(INITIALIZE) and self.document(CONFIG))

    @property
    def members(self) -> dict[str, dict[str, Any]]:
        """What each has written of itself within the ttl."""
        return self._below("members/")

    @property
    def standbys(self) -> tuple[str, ...]:
        """The replicas that commits wait for."""
        return tuple(filter(None, str(self.document("sync").get("sync_standby") or "").split(",")))

    @property
    def is_synchronous(self) -> bool:
        """Do commits wait for a replica, where there is one? A standby cluster has no commits."""
        return bool(self.document(CONFIG).get("synchronous_mode")) and not self.document(CONFIG).get("standby_cluster")

    @property
    def is_strict(self) -> bool:
        """Do commits wait for a replica also while there is none?"""
        return self.is_synchronous and bool(self.document(CONFIG).get("synchronous_mode_strict"))

    @property
    def positions(self) -> dict[str, Position]:
        """What each node has said of its data."""
        return {node: Position(**reported) for node, reported in self._below(HAS).items() if set(reported) == set(Position._fields)}

    @property
    def source(self) -> Source | None:
        """The backup that the ordered restore reads; None if the order names none."""
        return Source(**self.document(SOURCE)) if set(self.document(SOURCE)) == set(Source._fields) else None

    @property
    def checked(self) -> Checked:
        """Of timeline 0 before the first check."""
        return Checked(**self.document(ARCHIVE)) if set(self.document(ARCHIVE)) == set(Checked._fields) else Checked()

    @property
    def image(self) -> Image:
        """An empty one where the members run the node's packages."""
        return parse_image(self.raw.get(PINNED, ""))

    def _below(self, folder: str) -> dict[str, dict[str, Any]]:
        return {key[len(folder) :]: self.document(key) for key in self.raw if key.startswith(folder)}
