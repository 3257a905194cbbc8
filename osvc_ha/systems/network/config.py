"""The keywords of a project's network. Its members are labels (cluster/networks.py). Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.conventions import name_network
from osvc_ha.cluster.networks import name_device
from osvc_ha.cluster.types import full_path, short_name
from osvc_ha.planner import keyword
from osvc_ha.planner.reader import read

STARTED = "started"
# The last known address of each node; the nodes that are reached through a third one; those that the tunnels do not reach.
ADDRESSES = "addresses.json"
DETOURS = "detours.json"
UNREACHED = "unreached.json"
# The names of the server for the stores' addresses, and of the one for visitors by UDP and IPv6. Each other server is a resolver.
PROXY = "proxy"
UDP_PROXY = "udp"
# The files of a server. LOADED has the checksum of what it has read.
CONF = ".conf"
HOSTS = ".hosts"
DOMAINS = ".domains"
LOADED = ".loaded"
PID = ".pid"


@dataclass(frozen=True)
class Config:
    """Says where a project's network keeps its files, and which programs serve it."""

    path: str = keyword.service("The service that this is a resource of.")
    directory: str = keyword.folder(
        "The files of the resolvers and of the stores' proxy. No other files belong there.",
        "/run/osvc_ha/networks/<namespace>.<service>",
        derived=True,
    )
    nft: str = keyword.program("The program that loads the rules of who reaches whom.", "nft")
    dnsmasq: str = keyword.program("The program that answers for the containers' names.", "dnsmasq")
    haproxy: str = keyword.program("The program that serves the stores' addresses.", "haproxy")

    def file(self, name: str) -> Path:
        """Return one of the files named above."""
        return Path(self.directory, name)

    @property
    def network(self) -> str:
        """The name of the engine's network, and of the proxy's network namespace."""
        return name_network(self.path)

    @property
    def bridge(self) -> str:
        """The name of the bridge, and of the tables of nftables."""
        return name_device(self.path)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config."""
    config = read(Config, keywords)
    return replace(config, path=full_path(config.path), directory=config.directory or f"/run/osvc_ha/networks/{short_name(config.path)}")
