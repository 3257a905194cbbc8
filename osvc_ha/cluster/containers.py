"""The containers of a node: names, labels, ports, and which ones OpenSVC started. Pure.

They are read from entries of ``GET /containers/json``, as Docker and Podman answer.
"""

from __future__ import annotations

import csv
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Cluster, Object, filled, full_path, settings_of
from osvc_ha.planner.errors import Unfit
from osvc_ha.planner.values import is_whole, truth

RESOURCE_PREFIX = "container#"
# In [env], before the index of an optional container: how often it is restarted after an exit code other than 0.
ON_FAILURE = "osvc.on_failure."
UNLIMITED = "unlimited"
# An imported container has the version of its service in this label.
VERSION_LABEL = "osvc-ha.version"
# The time of shlex grows with the square of a word's length.
LONGEST_ARGS = 65536


@dataclass(frozen=True)
class Container:
    """One container of this node. labels: all of them. published: each (address, port) of the node that it takes.

    made: when it was created, in the engine's seconds.
    """

    name: str
    labels: Mapping[str, str]
    running: bool
    published: tuple[tuple[str, int], ...] = ()
    made: int = 0

    @property
    def path(self) -> str:
        """A path for it. No object of OpenSVC can have the same, because ``container`` is no kind of object there."""
        return f"root/container/{self.name}"


def container_of(entry: object) -> Container | None:
    """Return a Container from one entry of the list; None when the entry has another shape."""
    if not isinstance(entry, Mapping):
        return None
    names = entry.get("Names")
    labels = entry.get("Labels")
    if not isinstance(names, (list, tuple)) or not names or not isinstance(labels or {}, Mapping):
        return None
    return Container(
        name=str(names[0]).lstrip("/"),
        labels={str(key): str(value) for key, value in (labels or {}).items()},
        running=is_running(entry),
        published=tuple(sorted(set(_published(entry.get("Ports"))))),
        made=made if type(made := entry.get("Created")) is int else 0,
    )


def arguments(run_args: str) -> list[str]:
    """Return the words of a resource's run_args. ValueError where a quote is not closed, or it is too long.

    Agent 3 removes quotes around the whole value, as many people write it.
    """
    if len(run_args) > LONGEST_ARGS:
        raise ValueError(f"it has more than {LONGEST_ARGS} characters")
    words = shlex.split(run_args)
    return shlex.split(words[0]) if len(words) == 1 and " " in words[0] else words


def options_in(words: Sequence[str]) -> dict[str, list[str]]:
    """Map each option of run_args to its values."""
    found: dict[str, list[str]] = {}
    for word, following in zip(words, (*words[1:], "")):
        if word.startswith("-"):
            name, equals, value = word.partition("=")
            found.setdefault(name, []).append(value if equals else following)
    return found


def mounts_in(options: Mapping[str, list[str]]) -> Iterator[dict[str, str]]:
    """Yield the fields of each --mount, together with the options of its volume."""
    for mount in options.get("--mount", ()):
        yield dict(field.removeprefix("volume-opt=").partition("=")[::2] for field in next(csv.reader([" ".join(mount.splitlines())])))


def is_running(entry: Mapping[str, Any]) -> bool:
    """Is it running, and not paused, restarting, created or exited?"""
    return str(entry.get("State", "running")).lower() == "running"


def ports_bound(inspected: object) -> list[Mapping[str, Any]]:
    """Return the ports that a container publishes while it runs, from ``GET /containers/<id>/json``, in the shape of the list."""
    config = inspected.get("HostConfig") if isinstance(inspected, Mapping) else None
    bindings = config.get("PortBindings") if isinstance(config, Mapping) else None
    found: list[Mapping[str, Any]] = []
    for inside, outside in bindings.items() if isinstance(bindings, Mapping) else ():
        _, _, protocol = str(inside).partition("/")
        for binding in outside if isinstance(outside, list) else ():
            port = str(binding.get("HostPort")) if isinstance(binding, Mapping) else ""
            if is_whole(port):
                found.append({"IP": binding.get("HostIp") or "", "PublicPort": int(port), "Type": protocol or "tcp"})
    return found


def _published(ports: object) -> Iterator[tuple[str, int]]:
    for port in ports if isinstance(ports, (list, tuple)) else ():
        if isinstance(port, Mapping) and type(port.get("PublicPort")) is int and port.get("Type", "tcp") == "tcp":
            yield str(port.get("IP") or ""), port["PublicPort"]


def containers_in(entries: Iterable[Any]) -> tuple[Container, ...]:
    """Return every well-formed entry, sorted by name, so that the order of the list does not matter.

    Of several with one name, those that do not run are left out: another engine may have the container now.
    """
    read = (container_of(entry) for entry in entries)
    found = sorted(
        (container for container in read if container is not None),
        key=lambda container: (container.name, not container.running, -container.made, sorted(container.labels.items())),
    )
    first: dict[str, Container] = {}
    return tuple(container for container in found if first.setdefault(container.name, container) is container or container.running)


def names_of_resources(cluster: Cluster) -> dict[str, str]:
    """Map container name to object path, for every container resource."""
    return {
        name_container(found, rid): path
        for path, found in cluster.objects.items()
        for rid in found.config
        if rid.startswith(RESOURCE_PREFIX)
    }


def name_container(service: Object, rid: str) -> str:
    """Return the name that both agents give a resource's container."""
    namespace, _, name = service.path.split("/")
    given = service.config[rid].get("name")
    return filled(given, service) if given else f"{name if namespace == 'root' else f'{namespace}..{name}'}.{rid.replace('#', '.')}"


def lasting_containers(service: Object) -> dict[str, str]:
    """Map resource to container name, for the containers that have to run as long as the service does."""
    return {
        rid: name_container(service, rid)
        for rid, keys in service.config.items()
        if rid.startswith(RESOURCE_PREFIX)
        and not is_on(service, keys, "disable")
        and not is_on(service, keys, "optional")
        and is_on(service, keys, "detach", True)
    }


def list_images(service: Object, node: str) -> tuple[str, ...]:
    """Return the images that a service's containers run or mount on a node. One that only the agent can evaluate is left out."""
    sections = (keys for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and not is_on(service, keys, "disable"))
    images = (image for keys in sections for image in _list_own_images(service, keys, node))
    return tuple(dict.fromkeys(image for image in images if image and "{" not in image and not image.startswith("-")))


def _list_own_images(service: Object, keys: Mapping[str, str], node: str) -> Iterator[str]:
    yield filled(keys.get(f"image@{node}", keys.get("image", "")), service, node)
    run_args = filled(keys.get("run_args", ""), service, node)
    if "type=image" in run_args:
        with suppress(ValueError, csv.Error):
            yield from list_mounted_images(options_in(arguments(run_args)))


def list_mounted_images(options: Mapping[str, list[str]]) -> list[str]:
    """Return the source of each --mount of an image."""
    return [mount.get("source", mount.get("src", "")) for mount in mounts_in(options) if mount.get("type") == "image"]


def read_options(service: Object, rid: str) -> dict[str, list[str]]:
    """Return the options of a section's run_args, as they are written; none if they cannot be read."""
    try:
        return options_in(arguments(service.config[rid].get("run_args", "")))
    except ValueError:
        return {}


def is_current(service: Object, rid: str, labels: Mapping[str, str]) -> bool:
    """Is a container with these labels of the present version of an imported service? In an earlier import neither has the label."""
    if DIGEST not in service.env or rid not in service.config:
        return False
    written = dict(label.partition("=")[::2] for label in read_options(service, rid).get("--label", ()))
    return labels.get(VERSION_LABEL) == written.get(VERSION_LABEL)


def find_retried_containers(service: Object) -> tuple[dict[str, tuple[str, int | None]], tuple[str, ...]]:
    """Map each resource with the label ON_FAILURE to its container's name and its most restarts. Also return the wrong labels."""
    found = {}
    mistakes = []
    rids = {rid.lower(): rid for rid in service.config}
    for index, value in settings_of(service, ON_FAILURE).items():
        label = f"{ON_FAILURE}{shown(index)}={shown(value)}"
        rid = rids.get(RESOURCE_PREFIX + index, "")
        if not is_on(service, service.config.get(rid, {}), "optional"):
            mistakes.append(f"{label} is ignored; it needs a {RESOURCE_PREFIX}{shown(index)} with optional=true")
        elif value != UNLIMITED and not is_whole(value):
            mistakes.append(f"{label} is ignored; write a number of restarts, or {UNLIMITED}")
        elif not is_on(service, service.config[rid], "disable"):
            found[rid] = name_container(service, rid), None if value == UNLIMITED else int(value)
    return found, tuple(mistakes)


def has_alias(service: Object, name: str) -> bool:
    """Does a container of the service have this name on its network?"""
    words = (filled(keys.get("run_args", ""), service).split() for keys in service.config.values())
    return any(name in options_in(each).get("--network-alias", ()) for each in words)


def is_on(service: Object, keys: Mapping[str, str], keyword: str, default: bool = False) -> bool:
    """Is this switch of a section true?"""
    try:
        return truth(filled(keys[keyword], service)) if keyword in keys else default
    except Unfit:
        return default


def owner_of(container: Container, resources: Mapping[str, str]) -> str:
    """Return the path of the object that started it, empty when OpenSVC did not start it.

    Agents 2.1 and 3 label their containers with com.opensvc.path; older ones are recognised by the container's name.
    """
    path = container.labels.get("com.opensvc.path")
    if path:
        return full_path(path)
    return resources.get(container.name, "")
