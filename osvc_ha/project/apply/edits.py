"""Notices the mounted files of a project that were edited since the last import.

The folder for git has no checksum of them, because one would let anybody test guesses at a secret.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.admin.operations.folders import data_of
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.imported import FOLDERS, ORIGINALS
from osvc_ha.machine import node_files
from osvc_ha.machine.database_files import walk_folder
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.project.plan.revision import Service, name_moved
from osvc_ha.project.translate.containers import is_within
from osvc_ha.project.translate.groups import Group
from osvc_ha.project.translate.services import Import

CARRIED = "`osvc-ha update` gives it to the service"


def describe_edits(result: Import, since: float) -> list[str]:
    """Return a sentence for each mounted file or folder that has changed after this time."""
    sources = {pair for group in result.groups for pair in _list_sources(group, result)}
    files = (source.get("file") for kind in ("configs", "secrets") for source in result.project.document.get(kind, {}).values())
    copies = (copy.source for copy in (result.proxy.copies.values() if result.proxy else ()) if copy.source.startswith("/"))
    sources.update((source, CARRIED) for source in (*files, *copies) if source)
    return [f"{source} has changed since the last import; {effect}" for source, effect in sorted(sources) if _has_changed(source, since)]


def _list_sources(group: Group, result: Import) -> Iterator[tuple[str, str]]:
    """Yield each mount with the way in which an edit takes effect."""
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


def find_conflicts(path: str, service: Service, orders: Orders) -> Iterator[str]:
    """Yield a sentence for each edited single file whose replicated copy cannot take the edit."""
    for name, node, found, before, now in _list_edited(path, service, orders):
        copy = f"{data_of(path)}/{name}"
        if not node:
            yield f"{name} was edited, and {path} runs nowhere to take that edit; run `osvc-ha start {path} --yes` first"
        elif found not in (before, now):
            yield f"{name} was edited, and {path} has written to its copy too; make the original equal to {copy} on {node}"


def carry_edits(path: str, service: Service, orders: Orders) -> None:
    """Replace the replicated copy of each edited file that is mounted without :ro. What the application has written there stays."""
    for name, node, found, before, now in _list_edited(path, service, orders):
        copy = f"{data_of(path)}/{name}"
        if node and found == before and name in service.originals:
            orders.say(f"{path}: {copy} gets its edit")
            _overwrite(copy, service.originals[name], node, orders)
            # The change may still fail, and its undoing must not take this text for the application's.
            sums = {**_read_sums(orders.read().object(path).env), name: now}
            orders.set_values(path, {ORIGINALS: " ".join(map(":".join, sums.items()))})


def _read_sums(env: Mapping[str, str]) -> dict[str, str]:
    return {name: total for name, _, total in (pair.partition(":") for pair in env.get(ORIGINALS, "").split())}


def _list_edited(path: str, service: Service, orders: Orders) -> Iterator[tuple[str, str, str, str, str]]:
    """Yield each such file's name and node, and the checksums of its copy, of the deployed original, and of the new one."""
    deployed = orders.read().objects.get(path)
    if deployed is None:
        return
    before = _read_sums(deployed.env)
    node = next(iter(deployed.placed()), "")
    for name, now in _read_sums(service.config["env"]).items():
        if name in deployed.env.get(FOLDERS, "").split() and before.get(name) != now and (node or name in before):
            found = _hash_copy(f"{data_of(path)}/{name}", node, orders)[: len(now)] if node else ""
            yield name, node, found, before.get(name, ""), now


def find_lost_edits(result: Import, moved: Collection[str], since: float, orders: Orders) -> Iterator[str]:
    """Yield a sentence for each file that was edited in the original of a replicated folder, which no container sees any more."""
    cluster = orders.read()
    for group in (group for group in result.groups if group.way and group.path in cluster.objects):
        node = next(iter(cluster.object(group.path).placed()), "")
        for source, name in group.folders.items():
            if not node or name_moved(group.path, name) not in moved or not is_within(source, result.project.directory):
                continue
            for inside, facts in walk_entries(Path(source)):
                file = f"{source}/{inside}"
                copy = group.locate_copy(file)
                is_edited = stat.S_ISREG(facts.st_mode) and facts.st_mtime > since
                if is_edited and _hash_copy(file, orders.local, orders) != _hash_copy(copy, node, orders):
                    remedy = f"copy it to {copy} on {node}, or mount it with :ro, so that each update carries it"
                    yield f"{file} was edited, and {group.path} has its own data in that folder; {remedy}"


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
