"""Keeps Docker from starting containers, and Compose from making them, by their networks. Nothing else of a container changes.

A network that is only a configuration holds a name and labels. No container can join it, and `docker system prune` leaves it.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from .errors import Absent, Refused
from .sdk import Docker

# What Docker says about a network, or about a container's place in one.
Described = dict[str, Any]


class Attached(NamedTuple):
    """Describes a container. endpoints: by the name of their network, also while it is stopped."""

    id: str
    name: str
    labels: dict[str, str]
    is_running: bool
    endpoints: dict[str, Described]


class Blocking(Docker):
    """Has the calls that take networks away, and give them back."""

    def list_attached(self) -> list[Attached]:
        """Return all containers."""
        with self._calling("list its containers") as api:
            ids = [entry["Id"] for entry in api.containers(all=True, quiet=True)]
        return list(map(_parse_attached, self._inspect_all("container", ids)))

    def list_networks(self) -> dict[str, Described]:
        """Return all networks by their names."""
        with self._calling("list its networks") as api:
            return {network["Name"]: network for network in api.networks()}

    def create_placeholder(self, name: str, labels: Mapping[str, str]) -> None:
        """Make a network that is only a configuration. The SDK has no option for that."""
        options = (f"--label={key}={value}" for key, value in labels.items())
        self._run(f"make the network {name}", ["network", "create", "--config-only", *options, name])

    def recreate_network(self, described: Described) -> None:
        """Make a network as it was. If another one has taken its subnet meanwhile, it gets a free one."""
        try:
            self._create_like(described, described["IPAM"])
        except Refused as error:
            if "overlap" not in error.words:
                raise
            self._create_like(described, None)

    def _create_like(self, described: Described, addresses: Any) -> None:
        with self._calling(f"make the network {described['Name']}") as api:
            api.create_network(
                described["Name"],
                driver=described["Driver"],
                options=described["Options"],
                ipam=addresses,
                internal=described["Internal"],
                labels=described["Labels"],
                enable_ipv6=described["EnableIPv6"],
                attachable=described["Attachable"],
            )

    def attach_container(self, container: str, network: str, endpoint: Described) -> None:
        """Put a stopped container into a network. Docker looks for that network only at the next start."""
        addresses = endpoint.get("IPAMConfig") or {}
        with self._calling(f"connect a container to {network}") as api:
            api.connect_container_to_network(
                container,
                network,
                ipv4_address=addresses.get("IPv4Address"),
                ipv6_address=addresses.get("IPv6Address"),
                link_local_ips=addresses.get("LinkLocalIPs"),
                aliases=endpoint.get("Aliases"),
                links=[link.split(":", 1) for link in endpoint.get("Links") or ()],
                driver_opt=endpoint.get("DriverOpts"),
                mac_address=endpoint.get("MacAddress"),
            )

    def detach_container(self, container: str, network: str) -> None:
        """Take a stopped container out of a network, which need not exist."""
        with suppress(Absent), self._calling(f"disconnect a container from {network}") as api:
            api.disconnect_container_from_network(container, network, force=True)


def _parse_attached(described: Described) -> Attached:
    wanted = ("IPAMConfig", "Aliases", "Links", "DriverOpts", "MacAddress")
    networks = described["NetworkSettings"].get("Networks") or {}
    endpoints = {name: {key: own[key] for key in wanted if own.get(key)} for name, own in networks.items()}
    return Attached(
        described["Id"], described["Name"].lstrip("/"), described["Config"].get("Labels") or {}, described["State"]["Running"], endpoints
    )
