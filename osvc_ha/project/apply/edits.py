"""Notices the mounted files of a project that were edited since the last import.

The folder for git has no checksum of them, because one would let anybody test guesses at a secret.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.imported import FOLDERS, ORIGINALS
from osvc_ha.cluster.types import Object
from osvc_ha.machine import node_files
from osvc_ha.machine.database_files import walk_folder
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.project.translate.services import Import, Service

CARRIED = "--deploy gives it to the service"


def describe_edits(result: Import, since: float) -> list[str]:
    """Return a sentence for each mounted file or folder that has changed after this time."""
    sources = {pair for service in result.services for pair in _list_sources(service, result)}
    files = (source.get("file") for kind in ("configs", "secrets") for source in result.project.document.get(kind, {}).values())
    copies = (copy.source for copy in (result.proxy.copies.values() if result.proxy else ()) if copy.source.startswith("/"))
    sources.update((source, CARRIED) for source in (*files, *copies) if source)
    return [f"{source} has changed since the last import; {effect}" for source, effect in sorted(sources) if _has_changed(source, since)]


def _list_sources(service: Service, result: Import) -> Iterator[tuple[str, str]]:
    """Yield each mount with the way in which an edit takes effect."""
    group = service.group
    project = result.project
    for mount in (mount for container in group.containers for mount in container.mounts if mount.kind == "bind" and mount.is_data):
        source = mount.source
        root = group.find_folder(mount.source)
        if (source in project.files and root in (None, source)) or source in group.carried:
            yield source, CARRIED
        elif root and group.way:
            yield source, f"once its data has moved, {group.path} uses only {group.locate_copy(source)}, so make an edit there"
        elif group.moves:
            yield source, "copy it to the other nodes"


def _has_changed(source: str, since: float) -> bool:
    with suppress(OSError):
        inside = (entry.stat(follow_symlinks=False) for _, entries in walk_folder(source) for entry in entries)
        return os.stat(source).st_mtime > since or any(facts.st_mtime > since for facts in inside)
    return False


def carry_edits(result: Import, earlier: Mapping[str, Object], orders: Orders) -> None:
    """Replace the replicated copy of each edited file that is mounted without :ro. What the application has written there stays."""
    for service in (service for service in result.services if service.group.way and service.group.path in earlier):
        group = service.group
        deployed = earlier[service.group.path]
        before, now = (dict(pair.split(":") for pair in env.get(ORIGINALS, "").split()) for env in (deployed.env, service.config["env"]))
        for source, name in group.folders.items():
            if name not in now or name not in deployed.env.get(FOLDERS, "").split() or before.get(name) == now[name]:
                continue
            if not (node := next(iter(deployed.placed()), "")):
                if name not in before:
                    continue
                raise UnsafePlan(f"{source} was edited, and {group.path} runs nowhere to take that edit; run `om {group.path} start` first")
            copy = group.locate_copy(source)
            found = _hash_copy(copy, node, orders)[: len(now[name])]
            if found == before.get(name):
                orders.say(f"{group.path}: {copy} gets the edit of {source}")
                _overwrite(copy, result.project.files[source].text, node, orders)
                # The deploy may still fail, and the next one must not take this text for the application's.
                before[name] = now[name]
                orders.set_values(group.path, {ORIGINALS: " ".join(map(":".join, before.items()))})
            elif found != now[name]:
                orders.say(f"! {source} is not copied, because {group.path} may have written to its copy; edit {copy} on {node}")


def _hash_copy(path: str, node: str, orders: Orders) -> str:
    """Return the checksum of a copy; "" if the application has removed it, or has put something else in its place."""
    with suppress(ApplyError):
        return orders.reach(node).ask(node_files.hash_file, Path(path)) or ""
    return ""


def _overwrite(path: str, text: str, node: str, orders: Orders) -> None:
    try:
        orders.reach(node).ask(node_files.overwrite_file, Path(path), text)
    except HaError as error:
        raise ApplyError(f"{path} was not written: {error}; copy the original there") from error
