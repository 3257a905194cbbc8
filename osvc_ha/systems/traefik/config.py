"""Keywords of the traefik system, and the frozen Config they become. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.cluster.conventions import OLDEST_TRAEFIK
from osvc_ha.cluster.types import full_path
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import domain_of, endpoint, host, joined

# Traefik's file provider reads these two endings as YAML.
FILE_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]*\.ya?ml\Z")
ENTRY_POINT = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]*\Z")
MIDDLEWARE = re.compile(r"[\w.-]+@[\w-]+\Z", re.ASCII)
NUMBERS = re.compile(r"v?(\d{1,3})\.(\d{1,3})(?:\.(\d{1,3})\S*)?\Z")
AUTO = "auto"
NONE = "none"
AUTO_VERSION = (0, 0)
HOP = "hop"

Version = tuple[int, ...]


def version_of(text: str) -> Version:
    """Return the numbers of ``v3.7.15``. Unfit when it is no version, or one that osvc_ha does not write for."""
    found = NUMBERS.match(text.strip())
    if not found:
        raise Unfit("is no version, such as 3.7.6")
    version = tuple(int(number) for number in found.groups() if number)
    if version < OLDEST_TRAEFIK:
        raise Unfit(f"is too old; use Traefik {OLDEST_TRAEFIK[0]}.{OLDEST_TRAEFIK[1]} or later")
    return version


def _version(written: str) -> Version:
    return AUTO_VERSION if written == AUTO else version_of(written)


def _api(written: str) -> str:
    if written == NONE:
        return ""
    if "/" in written:
        raise Unfit("is not host:port; Traefik's API is asked by plain HTTP, without a path")
    return joined(*endpoint(written))


@dataclass(frozen=True)
class Config:
    """Where the file for Traefik is, and how the nodes reach each other."""

    path: str = keyword.value("The service of this resource. By hand: none.", full_path, "this one", type="service", derived=True)
    domain: str = keyword.value(
        "The domain of the services' names. Each node's Traefik needs a certificate for `*.<domain>`, and passes requests on under the "
        "name `hop.<domain>`.",
        domain_of,
        required=True,
    )
    dynamic_dir: str = keyword.folder("The directory that Traefik's file provider watches, as this node sees it.", "/etc/traefik/dynamic")
    file: str = keyword.text(
        "The name of the generated file there. osvc_ha writes the whole file, and a stop removes it. A file that somebody else wrote "
        "stays, and the start is refused.",
        FILE_NAME,
        "a file name that ends with .yml or .yaml",
        "osvc_ha.yml",
    )
    entry_point: str = keyword.text(
        "The entry point at which Traefik takes requests from the other nodes.", ENTRY_POINT, "an entry point's name", "websecure"
    )
    port: int = keyword.number("The port of that entry point, on every node.", 443, 1, 65535)
    tls: bool = keyword.flag("true: the nodes speak TLS there. false: plain HTTP, for a network that nobody else reads.", True)
    ca: str = keyword.file(
        "A PEM file with the CA of the nodes' certificates, as Traefik sees it. Empty: the CAs that its system trusts.",
    )
    api: str = keyword.value(
        "Where Traefik's API answers by plain HTTP, host:port. It tells the version, and whether the file is in force. none: do not ask.",
        _api,
        "127.0.0.1:8080",
    )
    version: tuple[int, ...] = keyword.value(
        "Traefik's version, such as 3.7.6, which decides what the file may say. auto: as the API says. Needed where api is none.",
        _version,
        AUTO,
    )
    search: bool = keyword.flag(
        "true: a request for `<name>.<domain>` that no service has is tried on the other nodes, one after the other, for containers that "
        "OpenSVC does not know. Needs Traefik 3.7.6.",
    )
    relay: bool = keyword.flag(
        "true: requests for a node that this one does not reach go through another node. Needs `tls` and Traefik 3.0."
    )
    listener: str = keyword.value(
        "Where Traefik reaches this node's HAProxy, for services that are no containers. The node's address when Traefik runs in a "
        "container with a network of its own.",
        host,
        "127.0.0.1",
    )
    neutral: tuple[str, ...] = keyword.many(
        "Middlewares that ignore the client's address although osvc_ha cannot tell, such as a plugin, as `name@provider` separated by "
        "spaces. Requests for their routers are passed on like those without a guard.",
        keyword.shaped(MIDDLEWARE, "a middleware with its provider, such as zip@file"),
    )

    @property
    def target(self) -> Path:
        """The generated file."""
        return Path(self.dynamic_dir, self.file)

    @property
    def lock_file(self) -> Path:
        """Held while the file is changed. It is outside of the directory that Traefik watches, and so is what is not complete yet."""
        folder = self.target.parent
        return folder.with_name(f".{folder.name}.osvc_ha.lock")

    @property
    def boot_file(self) -> Path:
        """Names the boot in which the resource was started."""
        return self.lock_file.with_suffix(f".{self.file}.boot")

    @property
    def hop(self) -> str:
        """The name under which nodes reach each other."""
        return f"{HOP}.{self.domain}"

    @classmethod
    def parse(cls, keywords: Mapping[str, str]) -> Config:
        """Convert keywords as strings to Config. Raises ConfigError naming the keyword, its value and what would do."""
        config = read(cls, keywords, "traefik")
        if not config.api and config.version == AUTO_VERSION:
            raise ConfigError("traefik: api=none, so version is needed: write the version of Traefik that runs here, such as 3.7.6")
        return config


KEYWORDS = keyword.keywords_of(Config)
