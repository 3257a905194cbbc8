"""What Docker and Podman say about containers, networks and themselves, as typed values. Pure.

Each engine and each version leaves other keys out, or writes null for them.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import is_whole

DOCKER = "docker"
PODMAN = "podman"


class Address(NamedTuple):
    """Holds a container's IPv4 address in one network, with its hardware address and its aliases there."""

    ip: str
    prefix_length: int
    mac: str = ""
    aliases: tuple[str, ...] = ()

    def __str__(self) -> str:
        """Return it as ``10.0.0.2/24``."""
        return f"{self.ip}/{self.prefix_length}"


class Mounted(NamedTuple):
    """Describes a mount. source: the path on the node; a tmpfs has none. volume: the name, unless it is a folder of the node."""

    target: str
    source: str | None
    volume: str | None = None


class Published(NamedTuple):
    """Describes a port of the node that leads to one of a container."""

    outer: int
    inner: int
    protocol: str


class RestartPolicy(NamedTuple):
    """Describes when the engine restarts a container. retries: 0 sets no limit."""

    name: str = "no"
    retries: int = 0


class ContainerDetails(NamedTuple):
    """Describes a container.

    image: the name or id with which it was made. status: the engine's word, such as exited. health: None without a health check.
    started_at: as RFC 3339. addresses: by network. wanted_ports: those with a fixed number. open_ports: all that it has now.
    has_log_limit: it has another driver than json-file, or a size was chosen for it or for the engine.
    """

    id: str
    name: str
    image: str = ""
    image_id: str = ""
    status: str = "created"
    is_running: bool = False
    pid: int | None = None
    exit_code: int = 0
    health: str | None = None
    started_at: str = ""
    restart_count: int = 0
    restart_policy: RestartPolicy = RestartPolicy()
    host_name: str = ""
    command: tuple[str, ...] = ()
    variables: tuple[str, ...] = ()
    labels: dict[str, str] = {}  # noqa: RUF012
    network_mode: str = ""
    addresses: dict[str, Address] = {}  # noqa: RUF012
    wanted_ports: tuple[Published, ...] = ()
    open_ports: tuple[Published, ...] = ()
    mounts: tuple[Mounted, ...] = ()
    log_file: str | None = None
    has_log_limit: bool = False

    @property
    def address(self) -> Address | None:
        """Its address in its first network."""
        return next(iter(self.addresses.values()), None)

    @property
    def has_succeeded(self) -> bool:
        """Has it run, and ended with exit code 0?"""
        return self.status == "exited" and self.exit_code == 0


class NetworkDetails(NamedTuple):
    """Describes a network. bridge: its interface, unless an option names another. containers: id -> name; only Docker tells them.

    is_routed: it is a bridge of Docker whose containers have this node as their gateway.
    """

    labels: dict[str, str]
    subnet: str | None
    gateway: str | None
    bridge: str | None
    has_dns: bool
    containers: dict[str, str]
    is_routed: bool = False


class Event(NamedTuple):
    """Describes what Docker has done to a container."""

    action: str
    signal: str | None = None


class Setup(NamedTuple):
    """Describes how an engine is set up. root: the folder of Docker's files. uses_containerd: for its images."""

    root: str | None
    uses_containerd: bool
    uses_nftables: bool


def parse_container(described: Mapping[str, Any]) -> ContainerDetails:
    """Return a container from what `container inspect` says."""
    state = described.get("State") or {}
    config = described.get("Config") or {}
    of_node = described.get("HostConfig") or {}
    policy = of_node.get("RestartPolicy") or {}
    logging = of_node.get("LogConfig") or {}
    network = described.get("NetworkSettings") or {}
    return ContainerDetails(
        id=described["Id"],
        name=described["Name"].lstrip("/"),
        image=config.get("Image", ""),
        image_id=described.get("Image", ""),
        status=state.get("Status", ""),
        is_running=bool(state.get("Running")),
        pid=state.get("Pid") or None,
        exit_code=state.get("ExitCode", 0),
        health=(state.get("Health") or {}).get("Status") or None,
        started_at=state.get("StartedAt", ""),
        restart_count=described.get("RestartCount", 0),
        restart_policy=RestartPolicy(policy.get("Name") or "no", policy.get("MaximumRetryCount", 0)),
        host_name=config.get("Hostname", ""),
        command=(described.get("Path", ""), *(described.get("Args") or ())),
        variables=tuple(config.get("Env") or ()),
        labels=config.get("Labels") or {},
        network_mode=of_node.get("NetworkMode", ""),
        addresses=_parse_addresses(network.get("Networks") or {}),
        wanted_ports=tuple(_parse_ports(of_node.get("PortBindings") or {})),
        open_ports=tuple(_parse_ports(network.get("Ports") or {})),
        mounts=tuple(map(_parse_mount, described.get("Mounts") or ())),
        log_file=described.get("LogPath") or None,
        has_log_limit=logging.get("Type") != "json-file" or "max-size" in (logging.get("Config") or {}),
    )


def parse_inspection(text: str) -> ContainerDetails | None:
    """Return the container in the output of `container inspect`; None if that has none. ObserveError for any other text."""
    try:
        return next(map(parse_container, json.loads(text.strip() or "[]")), None)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise ObserveError("the engine's answer describes no container; check that root's login there prints nothing") from error


def _parse_addresses(networks: Mapping[str, Any]) -> dict[str, Address]:
    joined = {name: own for name, own in networks.items() if own.get("IPAddress")}
    return {
        name: Address(own["IPAddress"], own["IPPrefixLen"], own.get("MacAddress", ""), tuple(own.get("Aliases") or ()))
        for name, own in joined.items()
    }


def _parse_ports(ports: Mapping[str, Any]) -> Iterator[Published]:
    for inner, bindings in ports.items():
        number, _, protocol = inner.partition("/")
        for binding in bindings or ():
            if is_whole(outer := binding.get("HostPort", "")):
                yield Published(int(outer), int(number), protocol or "tcp")


def _parse_mount(mount: Mapping[str, Any]) -> Mounted:
    return Mounted(mount["Destination"], mount.get("Source") or None, mount.get("Name") or None)


def parse_network(described: Mapping[str, Any]) -> NetworkDetails:
    """Return a network from what `network inspect` says."""
    if "IPAM" not in described:
        return _parse_podman_network(described)
    first: Mapping[str, str] = next(iter(described["IPAM"].get("Config") or ()), {})
    return NetworkDetails(
        labels=described.get("Labels") or {},
        subnet=first.get("Subnet"),
        gateway=first.get("Gateway"),
        bridge=f"br-{described['Id'][:12]}",
        has_dns=True,
        containers={key: attached["Name"] for key, attached in (described.get("Containers") or {}).items()},
        is_routed=described.get("Driver") == "bridge" and not described.get("Internal"),
    )


def _parse_podman_network(described: Mapping[str, Any]) -> NetworkDetails:
    first: Mapping[str, str] = next(iter(described.get("subnets") or ()), {})
    return NetworkDetails(
        labels=described.get("labels") or {},
        subnet=first.get("subnet"),
        gateway=first.get("gateway"),
        bridge=described.get("network_interface"),
        has_dns=described.get("dns_enabled", True),
        containers={},
    )


def parse_setup(described: Mapping[str, Any]) -> Setup:
    """Return the setup from what `info` says."""
    firewall = described.get("FirewallBackend") or {}
    return Setup(
        root=described.get("DockerRootDir") or None,
        uses_containerd=any(value.startswith("io.containerd.snapshotter") for _, value in described.get("DriverStatus") or ()),
        uses_nftables=firewall.get("Driver", "").startswith("nftables"),
    )
