"""Traefik's routes had no note of the boot in which their resource was started. Without it, the resource counts as stopped."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.agents.last_keywords import list_remembered
from osvc_ha.host import Host
from osvc_ha.machine.processes import read_boot_id
from osvc_ha.machine.traefik_api import ask_api

NEEDS = Needs.NOTHING


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change for each file of routes that is in use. Where Traefik does not answer, a power cut has left the file."""
    for _, config in list_remembered(("traefik",), host):
        if host.read(config.target, lossy=True) is None or host.read(config.boot_file, lossy=True) is not None:
            continue
        if not config.api or ask_api(config.api, "/api/version", Path(config.dynamic_dir), host) is not None:
            note_boot = partial(host.replace, config.boot_file, read_boot_id(host), 0o644)
            yield Change(str(config.target), "it gets the note that it is in use since this boot", note_boot)
