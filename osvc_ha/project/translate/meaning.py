"""What an import would change of a project's behaviour. Each such change needs an option that names it. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from osvc_ha.planner.errors import UnsafePlan

from .containers import Container, is_within
from .project import REFUSED, Entry, name_some
from .services import Import
from .ties import AGENT_IMAGE, SOCKET

# The keys of a service that change nothing of what runs: those for Swarm, Windows and a developer's terminal, and hints.
IDLE = """
    attach build cpu_count cpu_percent credential_spec develop expose isolation profiles pull_policy pull_refresh_after
    deploy.endpoint_mode deploy.labels deploy.placement deploy.resources.reservations.cpus deploy.rollback_config deploy.update_config
    depends_on.* healthcheck.start_interval labels.traefik.docker.network networks.*.priority
    volumes.*.bind.create_host_path volumes.*.bind.selinux volumes.*.consistency
"""
# A store and the project's Traefik are set up by their services. These keys say how their container runs, and not what it answers.
IDLE_IN_STORE = "labels read_only tmpfs"
IDLE_IN_PROXY = (
    "cap_add cap_drop deploy hostname init links logging read_only security_opt stdin_open stop_grace_period stop_signal tmpfs tty"
)
IDLE_AT_TOP = "version networks.*.attachable networks.*.enable_ipv4 networks.*.labels volumes.*.labels configs.*.labels secrets.*.labels"
VOLUMES = "/var/lib/docker/volumes"


class Change(NamedTuple):
    """Describes a change. key: as in the report. what: it never has the key's value, which may be a secret."""

    key: str
    what: str


def list_changes(result: Import) -> list[Change]:
    """Return the changes by their keys."""
    found = [
        Change(entry.key, _add_remedy(entry, result)) for entry in result.report if entry.verdict == REFUSED and _has_effect(entry, result)
    ]
    for group in result.groups:
        for container in group.containers:
            found += _find_lost_replicas(container)
            if not AGENT_IMAGE.match(container.image):
                found += _find_old_volumes(container, result)
            if not container.everywhere:
                found += _find_lost_containers(container, result)
    found += _find_named_subnets(result)
    return sorted({change.key: change for change in found}.values())


def is_accepted(key: str, accepted: Collection[str]) -> bool:
    """Does an option name this key, or one above it?"""
    return any(f"{key}.".startswith(f"{one}.") for one in accepted)


def refuse_changes(result: Import, accepted: Collection[str]) -> None:
    """Raise UnsafePlan for the changes that are not accepted."""
    left = [change for change in list_changes(result) if not is_accepted(change.key, accepted)]
    if left:
        named = " ".join(f"({number}) {change.key}: {change.what}." for number, change in enumerate(left, 1))
        options = " ".join(f"--accept {key}" for key in (*accepted, *(change.key for change in left)))
        raise UnsafePlan(f"the import would change what {result.project.name} does: {named} Change the project, or add `{options}`")


def _list_containers(result: Import) -> list[Container]:
    own = [container for group in result.groups for container in group.containers]
    return own + _list_replaced(result)


def _list_replaced(result: Import) -> list[Container]:
    return [one.container for one in (*result.stores.values(), result.proxy) if one]


def _has_effect(entry: Entry, result: Import) -> bool:
    name, key = _strip_name(entry.key, result)
    if key.rpartition(".")[2].startswith("x-") or _is_empty(result.project.document, entry.key):
        return False
    if not entry.key.startswith("services."):
        return not _matches(key, IDLE_AT_TOP)
    # A whole service is left out only on request: by its profile, its replicas or an option.
    if not name:
        return False
    if any(store.container.name == name for store in result.stores.values()):
        return not _matches(key, IDLE_IN_STORE)
    if result.proxy and result.proxy.container.name == name and _matches(key, IDLE_IN_PROXY):
        return False
    return not _matches(key, IDLE)


def _strip_name(key: str, result: Import) -> tuple[str, str]:
    """Return the imported container of a key and the rest, or else "" and the key. A container's name may have dots."""
    names = [one.name for one in _list_containers(result) if key.startswith(f"services.{one.name}.")]
    if not names or key.removeprefix("services.") in (*result.project.document["services"], *result.project.inactive):
        return "", key
    name = max(names, key=len)
    return name, key.removeprefix(f"services.{name}.")


def _matches(key: str, patterns: str) -> bool:
    return any(fnmatchcase(key, pattern) or fnmatchcase(key, f"{pattern}.*") for pattern in patterns.split())


def _is_empty(document: Mapping[str, Any], key: str) -> bool:
    """Has a key a value that says nothing, such as `enable_ipv6: false`?"""
    value: Any = document
    for part in key.split("."):
        if not isinstance(value, dict) or part not in value:
            return False
        value = value[part]
    return not value


def _add_remedy(entry: Entry, result: Import) -> str:
    """A container that stays alone sees current data when it moves with those that write it."""
    name, key = _strip_name(entry.key, result)
    if any(store.container.name == name for store in result.stores.values()):
        return f"{entry.how}; {result.choices.advise('keep', name)} keeps the single container" if key == "ports" else entry.how
    container = next((one for group in result.groups for one in group.containers if one.name == name), None)
    if container is None or container.everywhere or not (match := re.fullmatch(r"volumes\.(\d+)\.data", key)):
        return entry.how
    source = container.mounts[int(match[1])].source
    writers = [one for one in _list_containers(result) if one is not container and _writes_near(one, source)]
    if source not in container.apart or not writers:
        return entry.how
    if any(one in _list_replaced(result) or one.everywhere for one in writers):
        return f"{entry.how}; `osvc-ha backup` saves the current data, and {result.choices.advise('without', name)} leaves it out"
    together = ",".join((*(one.name for one in writers), name))
    return f"{entry.how}; {result.choices.advise('together', together)} keeps it beside that data"


def _writes_near(container: Container, source: str) -> bool:
    written = (mount.source for mount in container.mounts if mount.writable and mount.is_data)
    return any(is_within(own, source) or is_within(source, own) for own in written)


def _find_lost_replicas(container: Container) -> Iterator[Change]:
    counts = {"scale": container.fields.get("scale"), "deploy.replicas": container.fields.get("deploy", {}).get("replicas")}
    for key, count in counts.items():
        if count and count > 1 and not container.everywhere:
            what = f"one container runs in place of {count}; or `--everywhere {container.name}` runs one on every node"
            yield Change(f"services.{container.name}.{key}", what)


def _find_old_volumes(container: Container, result: Import) -> Iterator[Change]:
    """Some backups read the volumes in the engine's own folder."""
    moved = {source for group in result.groups if group.way for source in group.folders if not source.startswith("/")}
    moved |= {mount.source for store in result.stores.values() for mount in store.container.mounts if mount.kind == "volume"}
    for number, mount in enumerate(container.mounts):
        # A monitor has all of the node.
        if mount.kind != "bind" or mount.source == "/":
            continue
        folders = {volume: f"{VOLUMES}/{volume}" for volume in sorted(moved)}
        seen = [volume for volume, folder in folders.items() if is_within(folder, mount.source) or is_within(mount.source, folder)]
        if seen:
            what = (
                f"it will no longer see the current data of {name_some(seen)}; mount those volumes by their names, or use `osvc-ha backup`"
            )
            yield Change(f"services.{container.name}.volumes.{number}.data", what)


def _find_lost_containers(container: Container, result: Import) -> Iterator[Change]:
    """By the engine's socket a container stops, enters or watches others. It finds only those of its node, and by their new names."""
    numbers = [number for number, mount in enumerate(container.mounts) if SOCKET.match(mount.source)]
    # What a Traefik that stays serves, stays with it.
    if not numbers or container.product == "traefik":
        return
    own = next(group for group in result.groups if container in group.containers)
    others = (group for group in result.groups if group is not own and (group.moves or own.moves) and not group.everywhere)
    away = sorted(
        [*(one.name for group in others for one in group.containers), *(store.container.name for store in result.stores.values())]
    )
    key = f"services.{container.name}.volumes.{numbers[0]}.socket"
    if away:
        yield Change(key, f"by the engine's socket it finds only the containers of its node, and {name_some(away)} may run on another")
    elif renamed := _list_called_by_old_name(container, result):
        new = f"{result.choices.namespace}.{renamed[0]}"
        yield Change(key, f"it names the container of {renamed[0]} as Compose does, and the engine will know that only as {new}")


def _list_called_by_old_name(container: Container, result: Import) -> list[str]:
    words = set(re.findall(r"[\w.-]+", "\n".join(_list_texts(container))))
    others = (one for one in _list_containers(result) if one is not container)
    return [one.name for one in others if (one.fields.get("container_name") or f"{result.project.name}-{one.name}-1") in words]


def _list_texts(container: Container) -> list[str]:
    return [*container.words, *container.variables.values(), *container.labels.values(), *(file.text for file in container.files.values())]


def _find_named_subnets(result: Import) -> Iterator[Change]:
    """An application trusts its proxy, or admits its peers, by their network's subnet."""
    for key, fields in result.project.document.get("networks", {}).items():
        subnets = [part["subnet"] for part in fields.get("ipam", {}).get("config", ()) if part.get("subnet")]
        names = [one.name for one in _list_containers(result) if any(subnet in text for subnet in subnets for text in _list_texts(one))]
        if names:
            what = f"the settings of {name_some(names)} name its subnet, and the containers get addresses in {result.network.table.subnet}"
            yield Change(f"networks.{key}.ipam", what)
