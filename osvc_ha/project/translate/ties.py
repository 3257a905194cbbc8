"""What ties a container to its node, and which containers belong on every node. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from osvc_ha.admin.operations.folders import AUTO
from osvc_ha.cluster.networks import TCP, UDP

from .containers import MACHINE, SYSTEM, TIME, Container, Mount, is_within
from .project import Choices, Project

EVERYWHERE = ("", "0.0.0.0", "::")  # noqa: S104
LOOPBACK = ("127.0.0.1", "::1")
SOCKET = re.compile(r".*/(docker|podman)\.sock\Z")
# Programs that serve the node on which they run.
AGENT_IMAGE = re.compile(
    r"(?:.*/)?((?:node|process|smartctl)[-_]exporter|cadvisor|promtail|alloy|fluent-bit|filebeat|metricbeat|telegraf|netdata|beszel-agent"
    r"|(?:docker-)?socket-proxy|logspout|portainer/agent|timberio/vector)(?:[:@]|\Z)"
)
# Docker's word for its node, and the address that this word mostly has.
HOST = re.compile(r"[=:]host-gateway\Z|(?<![\d.])172\.17\.0\.1(?![\d/])")
OTHER_MOUNT = "mount a folder of the project in its place"


class Tie(NamedTuple):
    """Says why a container stays. remedy: what frees it; None where --movable does."""

    why: str
    remedy: str | None = None


def is_single(port: Mapping[str, object]) -> bool:
    """Is this entry of `ports` published at one fixed port?"""
    return str(port.get("published")).lstrip("0").isdecimal()


def is_forwarded(port: Mapping[str, object]) -> bool:
    """Can a rule on every node stand in for this entry of `ports`?"""
    return port.get("protocol") in (TCP, UDP) and port.get("host_ip", "") in EVERYWHERE and is_single(port)


def calls_host(container: Container, choices: Choices) -> bool:
    """Does a container call programs that only the importing node is known to have?"""
    texts = (*(container.fields.get("extra_hosts") or ()), *container.variables.values(), *container.words)
    return not container.everywhere and container.name not in choices.movable and any(map(HOST.search, texts))


def list_ties(container: Container, project: Project, choices: Choices) -> list[Tie]:
    """Return what keeps a container on its node, but for its own folders."""
    ties = [] if container.everywhere else list(_find_ties(container, project))
    if container.name in choices.movable or (AUTO in choices.movable and has_only_socket(container, project)):
        return [tie for tie in ties if tie.remedy]
    return ties


def has_only_socket(container: Container, project: Project) -> bool:
    """Is the engine's socket all that ties a container?"""
    ties = list(_find_ties(container, project))
    return bool(ties) and not container.everywhere and all(SOCKET.match(tie.why) for tie in ties)


def _find_ties(container: Container, project: Project) -> Iterator[Tie]:
    fields = container.fields
    labels = (label for other in project.document["services"].values() for label in other.get("labels", ()))
    # Without labels it finds the containers by name, as any other proxy does.
    if container.product == "traefik" and any(label.startswith("traefik.") for label in labels):
        yield Tie("sees only one node", "the report says why it does not run on every node")
    for mount in container.mounts:
        if mount.is_of_machine:
            remedy = OTHER_MOUNT if SYSTEM.match(mount.source) and not MACHINE.match(mount.source) else None
            yield Tie(f"mounts {mount.source}", remedy)
    if fields.get("devices") or fields.get("gpus") or fields.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield Tie("uses a device")
    if fields.get("network_mode") == "host":
        yield Tie("uses the node's network")
    modes = (*map(fields.get, ("network_mode", "pid", "ipc")), *fields.get("volumes_from", ()))
    if any(str(mode).startswith("container:") for mode in modes):
        yield Tie("needs a container outside of the project")
    for port in fields.get("ports", ()):
        if port.get("host_ip") in LOOPBACK or not port.get("published"):
            continue
        published = f"publishes {port['published']}/{port['protocol']}"
        if not is_forwarded(port):
            yield Tie(f"{published} as a range or on one address", "publish a single port on all addresses")
    for mount in container.mounts:
        if mount.writable and mount.source in container.apart:
            yield Tie(f"mounts {mount.source}, where other containers write", "mount only its own folders")


def sort_out(containers: Mapping[str, Container], project: Project, choices: Choices) -> None:
    """Mark the containers that run on every node, and the mounts that join no containers."""
    everywhere = set(choices.everywhere)
    if AUTO in choices.everywhere:
        everywhere |= _propose_everywhere(containers, project, choices)
    joined = {name for names in choices.together for name in names.split(",")}
    for name, container in containers.items():
        container.everywhere = name in everywhere
        container.apart = set()
        others = {mount.source for other in containers.values() if other is not container for mount in _list_written(other)}
        only_looks = bool(list_ties(container, project, choices))
        for mount in (mount for mount in container.mounts if mount.is_data):
            is_shared = any(is_within(mount.source, source) or is_within(source, mount.source) for source in others)
            is_loose = name in choices.apart or (only_looks and not mount.writable) or _is_parent(mount, others, project)
            if container.everywhere or (is_shared and is_loose and name not in joined):
                container.apart.add(mount.source)


def _list_written(container: Container) -> list[Mount]:
    return [mount for mount in container.mounts if mount.is_data and mount.writable]


def _is_parent(mount: Mount, written: Collection[str], project: Project) -> bool:
    """Does a mount enclose the others' folders?

    An editor or a backup has the project's directory, or most of the others' folders. Programs that share a tree have less.
    """
    inside = [source for source in written if source != mount.source and is_within(source, mount.source)]
    return bool(inside) and (is_within(project.directory, mount.source) or len(inside) > max(1, len(written) / 2))


def _propose_everywhere(containers: Mapping[str, Container], project: Project, choices: Choices) -> set[str]:
    """Return the containers that serve one node: known programs, those that only read the machine, and the helpers of Traefik."""
    proxies = (one for name, one in containers.items() if one.product == "traefik" and name not in choices.keep)
    of_proxy = [mount.source for proxy in proxies for mount in proxy.mounts if mount.is_data]
    sharing = {name for container in containers.values() if container.joins for name in (container.name, *container.joins)}

    def belongs_everywhere(container: Container) -> bool:
        if container.schedule is not None:
            return False
        written = _list_written(container)
        if written and all(any(is_within(mount.source, source) for source in of_proxy) for mount in written):
            return True
        watched = (mount for mount in container.mounts if mount.is_of_machine and not SOCKET.match(mount.source))
        return bool(AGENT_IMAGE.match(container.image)) or (not written and {mount.writable for mount in watched} == {False})

    candidates = (one for name, one in containers.items() if one.product != "traefik" and name not in {*sharing, *choices.movable})
    return {container.name for container in candidates if belongs_everywhere(container)}


def is_unshared(mount: Mount, container: Container) -> bool:
    """Is this a folder or file of one node that no agent carries?"""
    return mount.kind == "bind" and mount.is_data and mount.source not in TIME and mount.target not in container.files
