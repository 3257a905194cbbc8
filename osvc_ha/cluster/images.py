"""What makes two images the same one. Pure.

An id does not tell. Docker's classic store takes it from the image's configuration. The containerd store takes it from the manifest,
and makes a new one with each build. So images are compared by their files and their settings.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

# Podman leaves the algorithm out.
ID = re.compile(r"(?:sha256:)?[0-9a-f]{64}\Z")
# What a container gets from its image. Each engine adds other keys of its own, and writes an unset one in its own way.
SETTINGS = ("Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "Labels", "Shell", "StopSignal", "User", "Volumes", "WorkingDir")
# The names that osvc_ha gives to images begin like this.
OWN_NAMES = "osvc-ha-"
# In a tag, before the digits of the only content that the tag ever means.
PINNED = "--osvc-ha-"
# Podman gives the second to what it builds.
IN_NO_REGISTRY = (OWN_NAMES, "localhost/")


class Image(NamedTuple):
    """Describes an image of one engine. identity: the same in every engine. digests: the names by which a registry may have it."""

    id: str
    identity: str
    architecture: str
    digests: tuple[str, ...]

    @property
    def is_from_registry(self) -> bool:
        """Is it certain that a registry has had it? The containerd store shows the id of every image as a digest, also of a built one."""
        return any(not digest.endswith(f"@{self.id}") for digest in self.digests)

    def runs_on(self, architecture: str) -> bool:
        """Can a node of that architecture run it?"""
        return self.architecture == architecture or (self.architecture, architecture) == ("386", "amd64")


def parse_image(described: Mapping[str, Any]) -> Image:
    """Return an image from what `docker image inspect` says."""
    config = described.get("Config") or {}
    settings = {key: config[key] for key in SETTINGS if config.get(key)}
    if "Healthcheck" in settings:
        # An older engine does not know this key, and leaves it out.
        settings["Healthcheck"] = {key: value for key, value in settings["Healthcheck"].items() if value and key != "StartInterval"}
    architecture = described.get("Architecture", "")
    layers = (described.get("RootFS") or {}).get("Layers") or []
    identity = hashlib.sha256(json.dumps([architecture, layers, settings], sort_keys=True).encode()).hexdigest()
    digests = tuple(digest for digest in described.get("RepoDigests") or () if not digest.startswith(IN_NO_REGISTRY))
    return Image(described["Id"], identity, architecture, digests)


def strip_algorithm(image_id: str) -> str:
    """Return the digits of an id."""
    return image_id.removeprefix("sha256:")


def strip_pin(reference: str) -> str:
    """Return the name that an image has in Compose."""
    return reference.partition(PINNED)[0]
