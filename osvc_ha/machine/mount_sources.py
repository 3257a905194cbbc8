"""Checks the sources of a service's mounts below its folder. An engine follows a link there, and one container may have made it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress

from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, mounts_in, options_in
from osvc_ha.cluster.types import Object, filled
from osvc_ha.machine.untrusted import leaves_folder
from osvc_ha.planner.errors import UnsafePlan


def refuse_leaving_mounts(service: Object, data: str) -> None:
    """Raise UnsafePlan if a source below the folder ``data`` leads out of it."""
    for source in (source for source in map(os.path.normpath, _list_sources(service)) if source.startswith(f"{data}/")):
        if leaves_folder(source, data):
            remedy = "put a directory in place of the link, or mount its target by its own path"
            raise UnsafePlan(f"{service.path} mounts {source}, where a symbolic link leads out of the folder; {remedy}")


def _list_sources(service: Object) -> Iterator[str]:
    for keys in (keys for rid, keys in service.config.items() if rid.startswith((RESOURCE_PREFIX, "task#"))):
        volumes = filled(keys.get("volume_mounts", ""), service).split()
        with suppress(ValueError):
            options = options_in(arguments(filled(keys.get("run_args", ""), service)))
            volumes += (*options.get("-v", ()), *options.get("--volume", ()))
            yield from (fields.get(key, "") for fields in mounts_in(options) for key in ("device", "source", "src"))
        yield from (volume.partition(":")[0] for volume in volumes)
