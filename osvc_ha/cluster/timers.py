"""The agents' timers, from their configs. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from osvc_ha.cluster.types import Sections

DURATION = re.compile(r"(\d+(?:\.\d+)?)(ms|[smhdw]?)")
UNITS = {"ms": 0.001, "": 1.0, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0, "w": 604800.0}
# The defaults of both agents.
READY_SECONDS = 5.0
MAINTENANCE_SECONDS = 60.0


@dataclass(frozen=True)
class Heartbeat:
    """One ``hb#`` section. timeout: after this silence a peer counts as dead. interval: between two beats."""

    timeout: float = 15.0
    interval: float = 5.0


def parse_seconds(text: str) -> float | None:
    """Parse ``15``, ``6s``, ``1m30s`` in seconds; None for anything else."""
    parts = DURATION.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text.strip():
        return None
    return sum(float(number) * UNITS[unit] for number, unit in parts)


def read_heartbeat(keys: Mapping[str, str], local: str) -> Heartbeat:
    """Return the timers of one ``hb#`` section on a node."""
    default = Heartbeat()
    reported = {key: parse_seconds(keys.get(f"{key}@{local}", keys.get(key, ""))) for key in ("timeout", "interval")}
    return Heartbeat(reported["timeout"] or default.timeout, reported["interval"] or default.interval)


def find_earliest_takeover(config: Sections, local: str, announced: bool) -> float:
    """Return the seconds from a daemon's end until another node may start its services. The last beat may be one interval old by then.

    config: the cluster's, with the node's own keywords in [node]. announced: the daemon has told its peers of a maintenance.
    """
    silence = max(beat.timeout - beat.interval for beat in list_heartbeats(config, local))
    grace = _find_shortest(config, "maintenance_grace_period", MAINTENANCE_SECONDS)
    # Agent 3 keeps to its default for some seconds after its start (node/guard/ready_period.py).
    ready = min(find_ready_period(config), READY_SECONDS)
    # Agent 2.1 counts the grace period from the announcement, and agent 3 from the time-out.
    return max(silence, grace if announced else 0.0) + ready


def list_heartbeats(config: Sections, local: str) -> list[Heartbeat]:
    """Return the timers of each heartbeat on a node; the default ones without any."""
    return [read_heartbeat(keys, local) for name, keys in config.items() if name.startswith("hb#")] or [Heartbeat()]


def find_longest_interval(config: Sections, local: str) -> float:
    """Return the seconds within which each heartbeat has beaten."""
    return max(beat.interval for beat in list_heartbeats(config, local))


def find_ready_period(config: Sections) -> float:
    """Return the seconds between an agent's decision and its start of a service."""
    return _find_shortest(config, "ready_period", READY_SECONDS)


def _find_shortest(config: Sections, keyword: str, default: float) -> float:
    """The other nodes' values count, so this takes the shortest that is known here."""
    written = {keyword: "", **{key: value for key, value in config.get("node", {}).items() if key.partition("@")[0] == keyword}}
    return min(default if seconds is None else seconds for seconds in map(parse_seconds, written.values()))
