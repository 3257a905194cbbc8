"""What the kernel has of one resource, and what this process remembers of it.

On 8.4, while nothing moves, one program is enough: ``drbdsetup show`` reports which minors the kernel gives the name, and what it runs them
with. Their states are in /proc/drbd, which is read after it. Right after a change of role not even that is run. Whatever moves, was
dropped, is suspended or has several peers is read by events2.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from weakref import WeakKeyDictionary

from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.state import Configured, Resource, Versions
from osvc_ha.systems.drbd.state.configuration import parse_show
from osvc_ha.systems.drbd.state.status import (
    AT_REST,
    Shape,
    parse_events,
    parse_progress,
    parse_status,
    resting,
    same_shape,
    shape_of,
    with_progress,
)

from .programs import ask, output

PROC = Path("/proc/drbd")
BLOCK = Path("/sys/block")


@dataclass
class Memory:
    """Holds the result of the last check of a resource: ``shown``, what `drbdsetup show` printed; ``shape``, its minors.

    role_only: since then only its role was changed, so ``shown`` still holds. files: what `drbdadm dump` said, and when.
    """

    config: Config
    shown: Configured | None = None
    shape: Shape | None = None
    role_only: bool = False
    files: tuple[float, Configured | None, str] | None = None

    def changed(self) -> None:
        """drbdadm was run, which may have changed more than a role."""
        self.shown = self.shape = None
        self.role_only = False


MEMORIES: WeakKeyDictionary[Host, Memory] = WeakKeyDictionary()


def memory(config: Config, host: Host) -> Memory:
    """Return what is remembered. Empty for another resource than last time."""
    found = MEMORIES.get(host)
    if found is None or found.config != config:
        found = MEMORIES[host] = Memory(config)
    return found


def look_at_kernel(
    config: Config, versions: Versions, proc: str, states: bool, host: Host
) -> tuple[Resource | None, Configured | None, str]:
    """Return the resource, None when there is none of that name; what it runs with (not with ``states``); and why that is unknown, or "".

    proc: the text of /proc/drbd. states: for a step, of a resource that was looked at before. ObserveError when its role is unknown.
    """
    last = memory(config, host)
    shown = last.shown if last.role_only and not states else None
    doubt = ""
    last.role_only = False
    if not versions.loaded:
        # drbdsetup would load the module.
        return None, None, ""
    if versions.nine:
        resource = _by_json(config, host)
    else:
        if not (states or shown):
            last.shape = None
            if AT_REST.search(proc):
                shown, doubt = _show(config, host)
                proc = host.read(PROC) or ""
        resource = (resting(proc, config.res, last.shape) if last.shape else None) or _by_events(config, proc, host)
    if resource is None or states:
        return resource, None, ""
    if shown is None and not doubt:
        shown, doubt = _show(config, host)
    return resource, shown, doubt


def _show(config: Config, host: Host) -> tuple[Configured | None, str]:
    """Return what the kernel runs the resource with, or why that is unknown."""
    try:
        found = parse_show(output(ask(host, (config.drbdsetup, "show", config.res)), "drbdsetup show"), config.res)
    except ObserveError as error:
        return None, str(error)
    if found is None:
        return None, f"drbdsetup show: no resource {config.res}"
    last = memory(config, host)
    last.shape = shape_of(found, _sizes(found, host)) or last.shape
    last.shown = found
    return found, ""


def _sizes(shown: Configured, host: Host) -> dict[int, int]:
    """Map each minor to KiB. The kernel counts sectors of 512 bytes, whatever the disk has."""
    found = {}
    for minor in (minor for host in shown.hosts for minor in host.minors):
        sectors = (host.read(BLOCK / f"drbd{minor}" / "size", lossy=True) or "").strip()
        if sectors.isascii() and sectors.isdigit():
            found[minor] = int(sectors) // 2
    return found


def _by_events(config: Config, proc: str, host: Host) -> Resource | None:
    text = output(ask(host, (config.drbdsetup, "events2", "--now", "--statistics", config.res)), "drbdsetup events2")
    found = parse_events(text, config.res)
    memory(config, host).shape = same_shape(found) if found is not None else None
    return with_progress(found, parse_progress(proc)) if found is not None else None


def _by_json(config: Config, host: Host) -> Resource | None:
    done = ask(host, (config.drbdsetup, "status", "--json", config.res))
    if done.code == 10 or (done.code and "No such resource" in done.words):
        return None
    return parse_status(output(done, "drbdsetup status"), config.res)
