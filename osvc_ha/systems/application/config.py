"""The keywords of an application. Its bindings are labels (cluster/bindings.py). Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.conventions import FENCED_FILE, GIVEN_FILES, STARTED_FILE, locate_application, name_network
from osvc_ha.cluster.types import full_path
from osvc_ha.planner import keyword
from osvc_ha.planner.reader import read

NONE = "none"
# For the application.
ENV = "env"
HOSTS = "hosts"
BINDINGS = "bindings"
FILES = GIVEN_FILES
# For the driver, the proxy and the watcher.
STARTED = STARTED_FILE
PROXY = "proxy.cfg"
LUA = "login.lua"
LOADED = "proxy.loaded"
WATCHED = "watched.json"
HEALTH = "health"
LOG = "log"
# What the last start has had the firewall close.
CLOSED = "closed.json"
FENCED = FENCED_FILE
BYTE = r"(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)"


@dataclass(frozen=True)
class Config:
    """Says how an application runs on this node."""

    path: str = keyword.service("The service that this is a resource of.")
    engine: str = keyword.choice(
        "What runs the containers. none: the application is a process, and only gets files.", NONE, "docker", "podman"
    )
    directory: str = keyword.folder(
        "The files for the application. No other files belong there.", "/run/osvc_ha/applications/<namespace>.<service>", derived=True
    )
    user: str = keyword.account("The account of a process. Its primary group may read the files. Empty: only root and the containers.")
    subnets: str = keyword.text(
        "The application's network is a free /24 of this range. It stays within the node.",
        re.compile(rf"{BYTE}\.{BYTE}\.0\.0/16\Z"),
        "a /16, such as 10.213.0.0/16",
        "10.213.0.0/16",
    )
    health: str = keyword.text(
        "How the first container is checked: `http:/path` for an answer of 2xx or 3xx, `tcp`, or `none`. "
        "A container's own health check counts too.",
        re.compile(r"(none|tcp|http:/[!-~]*)\Z"),
        "none, tcp or http:/path",
        NONE,
    )
    health_port: int = keyword.number("The port of that check, inside the container.", 80, 1, 65535)
    health_interval: float = keyword.seconds(
        "Seconds between two checks, and for each. Three failures in a row make a container unhealthy.", 5, 1, 3600
    )
    start_period: float = keyword.seconds(
        "Seconds after a container's start in which failed checks do not count, until one has passed.", 120, 0, 86400
    )
    restarts: int = keyword.number(
        "How often containers are restarted on a node within ten minutes, before the service is moved.", 2, 0, 100
    )
    ready_timeout: float = keyword.seconds(
        "Seconds for which a store that is down or fails over is waited for, to make a login.", 60, 1, 90
    )
    haproxy: str = keyword.program("The program that serves the stores' names. `password = false` needs 2.5 with Lua.", "haproxy")

    def file(self, name: str) -> Path:
        """Return one of the files named above."""
        return Path(self.directory, name)

    @property
    def network(self) -> str:
        """The name of the engine's network, and of the proxy's network namespace."""
        return name_network(self.path)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config."""
    config = read(Config, keywords)
    directory = config.directory or locate_application(config.path)
    return replace(config, path=full_path(config.path), directory=directory)
