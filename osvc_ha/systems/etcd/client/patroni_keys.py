"""Patroni's keys in a snapshot. They are never restored.

They say who led, and which replicas had all commits, when the snapshot was saved. A Patroni that finds its own name as the leader promotes
itself without an election, however far behind it is. Without the keys the nodes compare their data before one of them starts. That needs
them stopped.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import List
from urllib.parse import urlsplit

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.machine import distance
from osvc_ha.machine.connect import reach
from osvc_ha.planner.errors import UnsafePlan

from .copies import Copy

SECONDS = 3.0


def clusters(copy: Copy) -> List[str]:
    """The prefix of each cluster's keys. Patroni keeps the identifier of the database in `initialize`."""
    names = set(copy.names())
    found = sorted(name.removesuffix("initialize") for name in names if name.endswith("/initialize"))
    return [one for one in found if f"{one}config" in names and copy.below(one)["initialize"].isdecimal()]


def refuse_running(prefixes: Sequence[str], copy: Copy, cluster: Cluster) -> None:
    """UnsafePlan while a member of one of these clusters answers, or OpenSVC runs one that the snapshot does not know."""
    for prefix in prefixes:
        scope = prefix.split("/")[-2]
        path = next((path for path in cluster.objects if short_name(path) == scope), "")
        running = {name for name, url in _members(copy.below(prefix)) if _listens(url)} | set(cluster.staying(path) if path else ())
        if running:
            raise UnsafePlan(
                f"Patroni's cluster {scope} runs on {' '.join(sorted(running))}, and a replica that is behind could become its leader; "
                f"stop {path or 'it'} on all nodes first"
            )


def _members(keys: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Names, and the URLs of their REST API. `failsafe` also has those that were stopped at that time."""
    for key, text in keys.items():
        with suppress(ValueError, KeyError, TypeError, AttributeError):
            if key == "failsafe":
                yield from json.loads(text).items()
            elif key.startswith("members/"):
                yield key.removeprefix("members/"), json.loads(text)["api_url"]


def _listens(url: str) -> bool:
    with suppress(OSError, ValueError):
        place = urlsplit(url)
        reach(place.hostname or "", place.port or 0, distance.allow(SECONDS, 1.5, place.hostname or "")).close()
        return True
    return False
