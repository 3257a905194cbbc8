"""The host names of imported containers. Pure.

Docker calls a container after its id, and under Compose that name lasts as long as the container. RabbitMQ and others keep their data
under it. The agents make a new container at each start, so its config has that name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from osvc_ha.cluster.containers import RESOURCE_PREFIX
from osvc_ha.cluster.types import Sections

KEYWORD = "hostname"
ID_LENGTH = 12


def is_from_docker(host_name: str) -> bool:
    """Is this the beginning of a container's id, and so no name that a person has chosen?"""
    return bool(re.fullmatch(f"[0-9a-f]{{{ID_LENGTH}}}", host_name))


def list_unnamed(config: Sections) -> list[str]:
    """Return the containers that would get another host name at each start. The others have one, or that of a shared namespace."""
    found = []
    for rid, keys in config.items():
        has_own_namespaces = keys.get("netns", "") in ("", "none") and not keys.get("utsns")
        if rid.startswith(RESOURCE_PREFIX) and has_own_namespaces and not keys.get(KEYWORD):
            found.append(rid)
    return found


def read_host_names(config: Sections) -> dict[str, dict[str, str]]:
    """Map the name of each container with a host name to its keywords for that; a container on every node may have several."""
    found = {}
    for rid, keys in config.items():
        if rid.startswith(RESOURCE_PREFIX) and keys.get(KEYWORD) and "name" in keys:
            found[keys["name"]] = {key: value for key, value in keys.items() if key.partition("@")[0] == KEYWORD}
    return found


def add_host_names(config: Sections, names: Mapping[str, Mapping[str, str]]) -> Sections:
    """Return a config in which the containers without a host name have those of ``names``, which is as ``read_host_names`` returns it."""
    named = {rid: {**config[rid], **names.get(config[rid].get("name", ""), {})} for rid in list_unnamed(config)}
    return {**config, **named}
