"""Which labels and values anyone may see: in a snapshot, and in the files that osvc_ha keeps on a node. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Dict

from osvc_ha.cluster.label_sources import FAMILY, is_ours

SECRET_WORDS = ("pass", "pwd", "secret", "token", "key", "credential", "auth", "private")
# Traefik's labels that decide about routes. Others may hold passwords (basicauth.users).
ROUTING = re.compile(
    r"traefik\.(enable|(http|tcp)\.(routers\.[^.]+\..+|services\.[^.]+\.loadbalancer\.(server|sticky)\..+"
    r"|middlewares\.[^.]+\.(chain|ipallowlist|ipwhitelist)\..+))\Z",
    re.IGNORECASE,
)
# ``-e MONGO_PASSWORD=x`` in a value that run_args refers to.
SECRET_ARGUMENT = re.compile(r"(?i)(pass|pwd|secret|token|credential|private|key)\w*=[^\s/]")


def is_read(label: str) -> bool:
    """Is it a label that osvc_ha reads: one of its own, perhaps misspelt, or one of Traefik's?"""
    return is_ours(label) or bool(ROUTING.match(label))


def is_public(key: str, value: str) -> bool:
    """Is it no secret? The key does not sound like one, and no URL holds credentials. Labels are public, except an auth that is no path."""
    if ("://" in value and "@" in value) or SECRET_ARGUMENT.search(value):
        return False
    if key.startswith(FAMILY):
        return not key.endswith(".auth") or value.startswith("/")
    if ROUTING.match(key):
        return True
    lowered = key.lower()
    return not any(word in lowered for word in SECRET_WORDS)


def container_out(entry: Mapping[str, Any]) -> Dict[str, Any]:
    """Name, state and the labels this project reads; without an image's other labels."""
    labels = entry.get("Labels")
    kept = labels.items() if isinstance(labels, Mapping) else ()
    return {
        "Names": list(entry.get("Names") or []),
        "State": entry.get("State", "running"),
        **({"Created": entry["Created"]} if type(entry.get("Created")) is int else {}),
        "Labels": {
            key: value
            for key, value in kept
            if (str(key).startswith("com.opensvc.") or is_read(str(key))) and is_public(str(key), str(value))
        },
        **({"Ports": list(ports)} if isinstance(ports := entry.get("Ports"), (list, tuple)) and ports else {}),
    }
