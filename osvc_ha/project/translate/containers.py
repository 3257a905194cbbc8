"""What each Compose service has and calls, before it gets a place. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.one_shots import SCHEDULE
from osvc_ha.cluster.tool_commands import runs_only_tools
from osvc_ha.planner.errors import ConfigError

from .project import File, Project, digest

# What these show or do belongs to one machine.
MACHINE = re.compile(r"/(?:(?:proc|sys|dev|run|var/run|var/log|var/lib/docker)(?:/.*)?|.*\.sock)?\Z")
SYSTEM = re.compile(r"/(?:etc|var|var/lib|home|root|tmp|(?:usr|lib|bin|sbin|boot|etc/ssl|var/lib/osvc_ha)(?:/.*)?)\Z")
# Files that name more containers are those of a monitor, which works without them.
MOST_CALLED = 4
COMPLETES = "service_completed_successfully"
TIME = ("/etc/localtime", "/etc/timezone")
# A whole word that is neither a part of a path nor a URL's scheme.
WORD = re.compile(r"(?:(?<=//)|(?<![\w./-]))[\w.-]+(?![\w.-]|://)")


class Mount(NamedTuple):
    """Describes one entry of `volumes`. source: a path, or the engine's name of a volume. options: of a volume's driver."""

    kind: str
    source: str
    target: str
    writable: bool
    options: Mapping[str, str] = {}

    @property
    def is_of_machine(self) -> bool:
        """It ties the container to its node."""
        return self.kind == "bind" and bool(MACHINE.match(self.source) or (self.writable and SYSTEM.match(self.source)))

    @property
    def is_data(self) -> bool:
        """It is on this node's disk, and could be replicated."""
        return self.kind in ("bind", "volume") and not (self.options or MACHINE.match(self.source) or SYSTEM.match(self.source))


@dataclass
class Container:
    """Describes one Compose service. files: by their path in the container. calls: the services that it needs or names.

    is_client: it runs no server, whatever its image is. needs: those of ``calls`` without which it is unlikely to work.
    everywhere: it runs on every node. apart: the sources that it mounts without joining the containers that write there.
    """

    name: str
    fields: Mapping[str, Any]
    image: str
    variables: dict[str, str]
    labels: dict[str, str]
    mounts: list[Mount]
    files: dict[str, File]
    aliases: list[str]
    calls: set[str] = field(default_factory=set)
    is_client: bool = False
    needs: set[str] = field(default_factory=set)
    everywhere: bool = False
    apart: set[str] = field(default_factory=set)

    @property
    def product(self) -> str:
        """The image's name without its registry, owner and tag."""
        return re.split("[:@]", self.image.rpartition("/")[2])[0]

    @property
    def images(self) -> list[str]:
        """Its own image, and then those that it mounts."""
        return list(dict.fromkeys((self.image, *(mount.source for mount in self.mounts if mount.kind == "image"))))

    @property
    def schedule(self) -> str | None:
        """When it runs, if not at the start of its service."""
        return self.labels.get(SCHEDULE)

    @property
    def words(self) -> list[str]:
        """Its entrypoint and its command."""
        return [*(self.fields.get("entrypoint") or ()), *(self.fields.get("command") or ())]

    @property
    def joins(self) -> set[str]:
        """The services whose namespaces or mounts it shares."""
        modes = (str(self.fields.get(key)).partition("service:")[2] for key in ("network_mode", "pid", "ipc"))
        return {*modes, *(entry.partition(":")[0] for entry in self.fields.get("volumes_from", ()))} - {"", "container"}

    @property
    def conditions(self) -> dict[str, str]:
        """Each service of its `depends_on` -> what it waits for."""
        return {name: need["condition"] for name, need in self.fields.get("depends_on", {}).items()}

    @property
    def restart(self) -> str:
        """Its policy in the words of `restart`; "" without one. Compose prefers `deploy.restart_policy`."""
        policy = self.fields.get("deploy", {}).get("restart_policy")
        if not policy:
            return str(self.fields.get("restart") or "")
        if policy.get("condition") == "on-failure":
            return f"on-failure:{policy.get('max_attempts', 0)}"
        return "no" if policy.get("condition") in ("none", "no") else "always"

    @property
    def may_end(self) -> bool:
        """Compose would leave it alone after the exit code 0."""
        return self.restart not in ("always", "unless-stopped", "any")

    @property
    def serves(self) -> bool:
        """It looks like a server, and not like a job."""
        checked = self.fields.get("healthcheck", {}).get("test", ["NONE"])[:1] != ["NONE"]
        return bool(checked or self.fields.get("ports") or self.fields.get("expose") or any(".routers." in label for label in self.labels))

    @property
    def is_routed(self) -> bool:
        """It has labels for Traefik."""
        return any(label.startswith("traefik.") for label in self.labels) and self.labels.get("traefik.enable") != "false"

    def reaches(self, other: Container) -> bool:
        """Could it call the other one by name under Compose?"""
        return other is not self and bool(self.joins or set(self.fields.get("networks", ())) & set(other.fields.get("networks", ())))


def describe_containers(project: Project, services: Mapping[str, Any]) -> dict[str, Container]:
    """Describe these services of a project."""
    found = {name: _describe_container(name, fields, project) for name, fields in sorted(services.items())}
    for name, _, alias in (link.partition(":") for fields in services.values() for link in fields.get("links", ())):
        if name in found and alias not in ("", *found[name].aliases):
            found[name].aliases.append(alias)
    words = {name: set(WORD.findall("\n".join(_list_texts(container)).lower())) for name, container in found.items()}
    named = dict[str, list[Container]]()
    used = set[str]().union(*words.values())
    for container in found.values():
        # Compose's own name for a container is a name on the network too.
        container.aliases += used & {f"{project.name}-{container.name}-1".lower()} - set(container.aliases)
        for alias in container.aliases:
            named.setdefault(alias.lower(), []).append(container)
    for container in found.values():
        mentioned = (other for word in words[container.name] for other in named.get(word, ()))
        routed = found.values() if container.product == "traefik" else ()
        container.calls = {other.name for other in mentioned if container.reaches(other)}
        container.calls |= {other.name for other in routed if any(label.startswith("traefik.") for label in other.labels)}
        container.calls |= {name for name in (*container.fields.get("depends_on", ()), *container.joins) if name in found}
        own = (other for word in WORD.findall("\n".join(_list_settings(container)).lower()) for other in named.get(word, ()))
        container.needs = {other.name for other in own if container.reaches(other)} | (container.conditions.keys() & found.keys())
        if len(container.calls) <= MOST_CALLED:
            container.needs |= container.calls
    return found


def _list_settings(container: Container) -> Iterator[str]:
    yield from (value for name, value in container.variables.items() if not re.search(r"(?i)(user(name)?|password|(?<!host)_name)\Z", name))
    yield from (*container.words, *container.fields.get("healthcheck", {}).get("test", ()))


def _list_texts(container: Container) -> Iterator[str]:
    yield from _list_settings(container)
    yield from (file.text for file in container.files.values())
    yield from (value for value in container.labels.values() if "://" in value)


def _describe_container(name: str, fields: Mapping[str, Any], project: Project) -> Container:
    mounts = [_describe_mount(name, entry, project) for entry in fields.get("volumes", ())]
    files = {mount.target: project.files[mount.source] for mount in mounts if not mount.writable and mount.source in project.files}
    for kind in ("configs", "secrets"):
        files.update({locate_target(kind, entry): _find_file(kind, entry, project) for entry in fields.get(kind, ())})
    more = (alias for network in fields.get("networks", {}).values() for alias in (network or {}).get("aliases", ()))
    qualified = f"{fields['hostname']}.{fields['domainname']}" if fields.get("hostname") and fields.get("domainname") else ""
    aliases = dict.fromkeys(filter(None, (name, fields.get("container_name"), fields.get("hostname"), qualified, *more)))
    variables = {key: value for key, value in (fields.get("environment") or {}).items() if value is not None}
    image = fields.get("image") or f"{project.name}-{name}".lower()
    container = Container(name, fields, image, variables, dict(fields.get("labels", {})), mounts, files, list(aliases))
    container.is_client = runs_only_tools(container.words, {target: file.text for target, file in files.items()})
    return container


def _describe_mount(name: str, entry: Mapping[str, Any], project: Project) -> Mount:
    source = entry.get("source", "")
    target = entry["target"]
    mount = Mount(entry["type"], source, target, not entry.get("read_only") and source not in TIME)
    if mount.kind != "volume":
        return mount
    volume: Mapping[str, Any] = project.document["volumes"][source] if source else {"name": f"{project.name}_{name}_{digest(target)}"}
    options = {f"volume-opt={key}": value for key, value in volume.get("driver_opts", {}).items()}
    if "bind" in options.get("volume-opt=o", "").split(","):
        return mount._replace(kind="bind", source=options["volume-opt=device"].rstrip("/") or "/")
    if volume.get("driver", "local") != "local":
        options["volume-driver"] = volume["driver"]
    return mount._replace(source=volume["name"], options=options)


def is_within(source: str, outer: str) -> bool:
    """Is a mount's source this folder or volume, or a part of it?"""
    return f"{source}/".startswith(f"{outer}/")


def locate_target(kind: str, entry: Mapping[str, str]) -> str:
    """Return where a container sees one of its configs or secrets."""
    target = entry.get("target") or entry["source"]
    if target.startswith("/"):
        return target
    return f"/run/secrets/{target}" if kind == "secrets" else f"/{target}"


def _find_file(kind: str, entry: Mapping[str, Any], project: Project) -> File:
    """Return a config or a secret. Compose mounts a file as it is, and applies mode and owner only to other sources."""
    source = project.document[kind][entry["source"]]
    if source.get("file") in project.files:
        return project.files[source["file"]]
    text = source.get("content", project.variables.get(source.get("environment")))
    mode = entry.get("mode", 0o444)
    if text is None:
        what = source.get("file") or source.get("environment") or "an external source"
        raise ConfigError(
            f"{kind}.{entry['source']}: {what} is missing, or is no text of at most 256 kB; supply it, or mount it as a volume"
        )
    return File(text, int(mode, 8) if isinstance(mode, str) else mode, f"{entry.get('uid', 0)}:{entry.get('gid', 0)}")
