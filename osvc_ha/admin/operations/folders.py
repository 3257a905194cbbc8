"""Gives a service a replicated folder, from one of four templates, or takes it away. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping

from osvc_ha.admin.operations.creation import list_claimed_ports
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.conventions import COPIES, MIRROR, SNAPSHOTS, locate_folder
from osvc_ha.cluster.imported import FOLDERS, PROJECT
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.planner.errors import ConfigError

WAY = re.compile(f"{COPIES}|{SNAPSHOTS}|{MIRROR}|drbd:[1-9][0-9]{{0,5}}[MGT]")
# The methods of the system `folder`, with which a service may run on every node. AUTO lets an import choose.
SENT = (COPIES, SNAPSHOTS, MIRROR)
AUTO = "auto"
TEMPLATES = ("folder-copies", "folder-snapshots", "folder-mirror", "folder-drbd")
# A node with this label lets AUTO choose a way that loses the last seconds, for nodes that are far or have no DRBD.
DELAY_LABEL = "osvc_ha_folders"
DELAYED = "delayed"
TO_MIRROR = "osvc-ha import compose --replicate mirror --yes"
DRIVERS = "app#0drivers"


def data_of(path: str) -> str:
    """Return where the templates have a service's files."""
    return f"{locate_folder(path)}/data"


def accepts_delay(cluster: Cluster) -> bool:
    """Has a person said that this cluster's folders may lose their last seconds?"""
    return any(node.labels.get(DELAY_LABEL) == DELAYED for node in cluster.nodes.values())


def advise_delay(agent: str) -> str:
    """Return the ways around a mirror."""
    label = spelled(agent, "node_set", f"labels.{DELAY_LABEL}={DELAYED}")
    return f"to accept that a power cut loses a folder's last seconds, add `--replicate snapshots`, or run for all projects: {label}"


def list_delayed_folders(cluster: Cluster) -> list[str]:
    """Return a sentence for each project with a folder that can lose writes, unless a person has accepted that for the cluster."""
    delayed: dict[str, list[str]] = {}
    for path, service in cluster.objects.items():
        if PROJECT in service.env and way_of(service.config) in (COPIES, SNAPSHOTS):
            delayed.setdefault(path.partition("/")[0], []).append(path)
    remedy = "to lose none, run in the directory of {}: " + TO_MIRROR
    lines = [f"{', '.join(paths)}: a power cut loses the last seconds of writes; {remedy.format(name)}" for name, paths in delayed.items()]
    return [] if accepts_delay(cluster) else lines


def can_change_way(old: str, new: str | None) -> bool:
    """Does a start take the data along?"""
    return old == new or (MIRROR in (old, new) and old in SENT and new in SENT)


def way_of(config: Sections) -> str:
    """Return how a service's folder is replicated; "" without one."""
    env = config.get("env", {})
    keys = config.get("fs#0folder")
    if keys is None:
        return ""
    for method in (SNAPSHOTS, MIRROR):
        if keys.get("method") == method or f"method={method}" in keys.get("blocking_pre_start", ""):
            return method
    return f"drbd:{env.get('size')}" if "minor" in env else COPIES


class Folders:
    """Makes the configs of folders, each DRBD device with its own number and port."""

    def __init__(self, cluster: Cluster, templates: Mapping[str, Sections]) -> None:
        self._cluster = cluster
        self._templates = templates
        ports = set(list_claimed_ports(cluster))
        self._minors = (str(minor) for minor in range(100, 1000) if 7000 + minor not in ports)

    def config(self, path: str, way: str, home: str) -> Sections:
        """Return a service with nothing but the folder. Values that the folder has already stay."""
        kind, _, size = way.partition(":")
        template = self._templates[f"folder-{kind}"]
        earlier = self._cluster.objects.get(path)
        env = dict(template["env"])
        if earlier and way_of(earlier.config) and can_change_way(way_of(earlier.config), way):
            if earlier.env.get("folder") != env["folder"]:
                raise ConfigError(
                    f"{path} has its folder in {earlier.env.get('folder')}, and not in the usual place; copy the files by hand"
                )
            env.update({key: value for key, value in earlier.env.items() if key in env})
        elif size:
            others = [node for node in self._cluster.alive() if node != home]
            if not others:
                raise ConfigError(f"{path}: DRBD needs a second node; run this on a node of the cluster")
            env.update(nodes=f"{home} {others[0]}", size=size, minor=next(self._minors))
        return {**template, "env": env}


def merge_folder(service: Sections, folder: Sections) -> Sections:
    """Return a service with the resources, values and nodes of a folder."""
    found = dict(service)
    for name, keys in folder.items():
        own = f"{name}folder" if name == DRIVERS and name in service else name
        found[own] = {**found.get(own, {}), **keys}
    return dict(sorted(found.items(), key=lambda section: section[0] == "env"))


def with_copy(service: Sections, folder: Sections, source: str, target: str) -> Sections:
    """Return a service with a folder, and with the copy's path wherever it has named the original."""
    named = re.compile(rf"""(?<![^\s='"]){re.escape(source)}(?![^\s/:,'"])""")
    renamed = {name: {key: named.sub(target, value) for key, value in keys.items()} for name, keys in service.items()}
    if way_of(service):
        return renamed
    if service and renamed == service:
        raise ConfigError(f"the service's config does not name {source}, so it would not use the copy; write that path there in full")
    clashing = sorted(service.get("env", {}).keys() & (folder["env"].keys() - {"nodes", "agent"}))
    if clashing:
        raise ConfigError(f"the folder needs {', '.join(clashing)} in the service's [env]; rename the service's own")
    return merge_folder(renamed, folder)


def is_unreplicated(service: Sections) -> bool:
    """Has `unreplicate` turned the folder of an imported service into a plain one? No revision says so."""
    return FOLDERS in service.get("env", {}) and not way_of(service)


def without_folder(service: Sections, folder: Sections, node: str) -> Sections:
    """Return a service that stays on one node, without what a folder's template has added. Values that it still uses stay."""
    found = {name: keys for name, keys in service.items() if name not in ("fs#0folder", "app#0folder", "app#0active")}
    found = {name: keys for name, keys in found.items() if not (name.startswith(DRIVERS) and "hafolder" in keys.get("check", ""))}
    texts = " ".join(value for keys in found.values() for value in keys.values())
    env = {key: value for key, value in found.get("env", {}).items() if key not in folder["env"] or f"{{env.{key}}}" in texts}
    return {**found, "DEFAULT": {**found["DEFAULT"], "nodes": "{env.nodes}"}, "env": {**env, "nodes": node}}
