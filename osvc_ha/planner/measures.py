"""The numbers that a follower exports, and Prometheus' text format for them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

PREFIX = "osvc_ha_"
UNITS = {"days": 86400, "h": 3600, "min": 60}
MEANINGS = {
    "up": "1 while the resource is up on this node.",
    "warnings": "The number of warnings in its status.",
    "leader": "1 on the node that has the master, primary or leader.",
    "has_leader": "1 while the group has one.",
    "quorum": "1 while a majority could elect another.",
    "members_expected": "The nodes of the service.",
    "members_healthy": "The members that lead, or follow the leader.",
    "lag_bytes": "How far this node is behind the leader.",
    "lag_seconds": "The same for MongoDB.",
    "last_outage_seconds": "From the last loss of a leader until this follower saw the next.",
    "listener_closed": "1 while a listener refuses clients; reason is labels, config, placement or check.",
    "dns_calls_left": "What was left of the budget for Cloudflare at the last check.",
    "backup_good_timestamp_seconds": "When the last good backup or verification on this node ended.",
    "backup_failed": "1 while the last one has failed.",
    "backup_due_timestamp_seconds": "When the one that runs has taken too long, or the next backup is missed.",
    "certificate_expiry_timestamp_seconds": "When a certificate that the resource serves or uses expires.",
    "certificate_warning_timestamp_seconds": "From when the status warns of that.",
    "reconciles_total": "The reconciles since the follower started.",
    "reconcile_failures_total": "Those that failed or were refused.",
    "reconcile_seconds_total": "The time that all have taken.",
    "last_look_timestamp_seconds": "When the follower last checked the system.",
}


class Measure(NamedTuple):
    """One number. name: one of MEANINGS."""

    name: str
    value: float
    labels: Mapping[str, str] = {}


Measures = tuple[Measure, ...]


class Group(NamedTuple):
    """What every group with a leader has. leader: its node, "" for none. quorum: a majority could elect another.

    healthy: the members that lead, or follow the leader. lags: node -> how far it is behind, in ``unit``. url: for clients that need no
    listener. takes_writes: false while the leader refuses them.
    """

    leader: str
    quorum: bool
    expected: int
    healthy: int
    lags: Mapping[str, float] = {}
    unit: str = "bytes"
    url: str = ""
    takes_writes: bool = True

    def measures(self, local: str) -> Measures:
        """Return the metrics as the follower on that node exports it. A lag that is unknown is left out."""
        found = {"leader": self.leader == local, "has_leader": bool(self.leader), "quorum": self.quorum, "members_expected": self.expected}
        numbers = {**found, f"lag_{self.unit}": self.lags.get(local), "members_healthy": self.healthy}
        return tuple(Measure(name, max(0, value)) for name, value in numbers.items() if value is not None)


def spoken(seconds: float) -> str:
    """Return ``40 s``, ``12 min``, ``3 h``, ``9 days``."""
    for unit, length in UNITS.items():
        if seconds >= 2 * length:
            return f"{seconds // length:.0f} {unit}"
    return f"{seconds:.0f} s"


def render(measures: Iterable[Measure]) -> str:
    """Return the page that Prometheus reads."""
    lines: dict[str, list[str]] = {}
    for name, value, labels in measures:
        head = [f"# HELP {PREFIX}{name} {MEANINGS[name]}", f"# TYPE {PREFIX}{name} {'counter' if name.endswith('_total') else 'gauge'}"]
        pairs = ",".join(f'{key}="{_escaped(text)}"' for key, text in labels.items())
        lines.setdefault(name, head).append(f"{PREFIX}{name}{{{pairs}}} {value:.15g}")
    return "".join(f"{line}\n" for family in lines.values() for line in family)


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
