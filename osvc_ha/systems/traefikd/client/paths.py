"""Finds on the node the files that Traefik's settings name."""

from __future__ import annotations

import os
from pathlib import Path

from osvc_ha.cluster.types import Cluster, filled, full_path
from osvc_ha.systems.traefikd.config import Config


def locate_file(file: str, config: Config, cluster: Cluster) -> str:
    """Return the node's path for one of Traefik's; "" for a file that only its container has."""
    path = Path("/", file)
    if config.launch:
        return str(path)
    mounts = {Path(config.directory): config.directory}
    if service := cluster.objects.get(full_path(config.path) if config.path else ""):
        words = (word for keys in service.config.values() for word in filled(keys.get("volume_mounts", ""), service, cluster.local).split())
        mounts.update({Path(word.split(":")[1]): word.split(":")[0] for word in words if word.startswith("/") and ":" in word})
    for target in (path, *path.parents):
        if target in mounts:
            found = os.path.realpath(mounts[target] / path.relative_to(target))
            # A link that the container has made must not lead out of its mount.
            return found if Path(found).is_relative_to(os.path.realpath(mounts[target])) else ""
    return ""
