"""Finds out which programs this node has beside the engine, and how they behave."""

from __future__ import annotations

import os
import shutil
import sys
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

from .values import DOCKER, PODMAN

SECONDS = 120.0
NOBODY = "osvc-ha-doctor-asks"


def find_compose(host: Host) -> list[str] | None:
    """Return the words that run Docker Compose; None if it is not installed."""
    with suppress(ApplyError):
        if host.run([DOCKER, "compose", "version"], SECONDS).code == 0:
            return [DOCKER, "compose"]
    found = shutil.which("docker-compose", path=f"{Path(sys.executable).parent}:{os.environ.get('PATH', '')}")
    return [found] if found else None


def does_podman_print_lists(host: Host) -> bool:
    """Does Podman print a list where Docker prints an object? Versions before 4.4 do. No container is created to find out."""
    try:
        done = host.run([PODMAN, "container", "inspect", "--format", "{{json .}}", NOBODY])
    except ApplyError:
        return False
    return done.out.strip() == "[]"
