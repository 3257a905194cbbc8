"""Tells from the status what a node that has just joined still lacks. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any


def list_missing(status: Mapping[str, Any], newcomers: Collection[str]) -> list[str]:
    """Return a sentence for each thing that is not there yet. status: the document of `osvc-ha status`.

    What is wrong with the other nodes does not count: a service that was lost with its node would keep the command from ever ending.
    """
    missing = []
    for reason in status["reasons"]:
        if reason["node"] in newcomers or {word.rstrip(".") for word in re.findall(r"[\w.-]+", reason["why"])} & {*newcomers}:
            missing.append(f"{reason['path'] or reason['node']}: {reason['why']}")
    for store in status["stores"]:
        service = status["services"][store["service"]]
        is_joined = status["states"][store["service"]] != "stopped" and {*service["scope"]} & {*newcomers}
        if is_joined and (store["in_sync"] or 0) < len(service["scope"]):
            missing.append(f"{store['service']}: {store['in_sync'] or 0} of {len(service['scope'])} members are in sync")
    for project, revision in status.get("revisions", {}).items():
        missing += [f"{project}: {step}" for step in revision["left"]]
    return missing
