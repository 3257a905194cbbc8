"""Which labels and values anyone may see: in a snapshot, and in the files that osvc_ha keeps on a node. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from osvc_ha.cluster.label_sources import FAMILY, is_ours
from osvc_ha.cluster.references import keys_named
from osvc_ha.planner.secrecy import embedded

SECRET_WORDS = ("pass", "pwd", "secret", "token", "key", "credential", "auth", "private", "login")
# Traefik's labels that decide about routes. Others may hold passwords (basicauth.users).
ROUTING = re.compile(
    r"traefik\.(enable|(http|tcp)\.(routers\.[^.]+\..+|services\.[^.]+\.(middlewares|loadbalancer\.(server|sticky)\..+)"
    r"|middlewares\.[^.]+\.(chain|ipallowlist|ipwhitelist)\..+))\Z",
    re.IGNORECASE,
)
# The kind of any other middleware decides the way between the nodes, and so does a strategy for the client's address.
KIND = re.compile(r"traefik\.http\.middlewares\.[^.]+\.[^.]+(\.sourcecriterion\.ipstrategy)?", re.IGNORECASE)
# ``-e MONGO_PASSWORD=x`` in a value that run_args refers to.
SECRET_ARGUMENT = re.compile(r"(?i)(pass|pwd|secret|token|credential|private|key)\w*=[^\s/]")
# A name, a number, a path, a schedule or an address. A command line and a URL are neither, and may hold a secret in any form.
PLAIN = re.compile(r"(?:[\w.,/*{}+-]|:(?=\d)|(?<!\w)@)*\Z")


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
    return not any(word in lowered for word in SECRET_WORDS) and not any(embedded(value))


def public_env(env: Mapping[str, str], shown: Iterable[str]) -> dict[str, str]:
    """Return the part of [env] that anyone may see. shown: the values of the other sections that are shown.

    Plans read labels and servers' settings, whose keys have a dot, and what these refer to. Any other value has to be plain, and no
    part of a value that is left out.
    """
    allowed = {key: value for key, value in env.items() if is_public(key, value)}
    scoped: dict[str, list[str]] = {}
    for key in allowed:
        scoped.setdefault(key.partition("@")[0], []).append(key)
    needed = {key for key in allowed if is_read(key) or ("." in key.partition("@")[0] and "command" not in key)}
    waiting = [*shown, *(env[key] for key in needed)]
    while waiting:
        more = [key for name in keys_named(waiting.pop()) for key in scoped.pop(name, ())]
        needed.update(more)
        waiting += [env[key] for key in more]
    plain = {key for key, value in allowed.items() if PLAIN.match(value)}
    parts = {name for key in env.keys() - needed - plain for name in keys_named(env[key])}
    return {key: value for key, value in allowed.items() if key in needed or (key in plain and key.partition("@")[0] not in parts)}


def public_labels(labels: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield those that osvc_ha reads and anyone may see. Of Traefik's other middlewares only the kind, without any value."""
    for key, value in labels:
        if is_read(key) and is_public(key, value):
            yield key, value
        elif kind := KIND.match(key):
            yield kind[0], ""


def container_out(entry: Mapping[str, Any]) -> dict[str, Any]:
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
