"""Which one-off containers of `osvc-ha run` a service has on this node. Each has a file, so a stop without any asks no engine."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
lazy from osvc_ha.machine.engine.client import Engine
lazy from osvc_ha.machine.engine.errors import EngineError

FOLDER = Path("/run/osvc_ha/one-offs")


def locate_one_off(path: str, name: str) -> Path:
    """Return the file that exists from before a one-off container is made until it is removed. It is also its hosts file."""
    return FOLDER / "services" / short_name(path) / name


def list_one_offs(path: str, host: Host) -> tuple[str, ...]:
    """Return the names of a service's one-off containers. Some may be gone already."""
    return tuple(name for name in host.names(locate_one_off(path, "")) if not name.startswith("."))


def end_one_offs(path: str, engine: Engine, host: Host) -> None:
    """Stop and remove a service's one-off containers."""
    names = list_one_offs(path, host)
    if names:
        # One that has gone is an error here, and the others are stopped all the same.
        with suppress(EngineError):
            engine.stop_containers(*names)
    for name in names:
        engine.discard_container(name)
        host.remove(locate_one_off(path, name))
