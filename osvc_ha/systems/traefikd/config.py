"""Keywords of the traefikd system, and the frozen Config they become. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.cluster.conventions import TRAEFIK_OPTION
from osvc_ha.cluster.our_resources import HTTP_PORT, HTTPS_PORT
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import Tls, address, domain_of, endpoint, joined, network

ENTRY_POINT = re.compile(r"\w[\w-]*\Z", re.ASCII)
WORD = re.compile(r"[A-Za-z0-9][\w.-]*\Z")


def _option(written: str) -> tuple[str, str]:
    found = TRAEFIK_OPTION.match(written)
    if not found:
        raise ConfigError(f"{written} is not NAME=VALUE, such as log.level=INFO")
    return found.group(1), found.group(2)


def _engine(written: str) -> str:
    return "" if written == "none" else keyword.shaped(keyword.FILE, f"{keyword.A_FILE}, or none")(written)


@dataclass(frozen=True)
class Config:
    """How Traefik runs on this node."""

    path: str = keyword.service("The service of this resource.", "this one", required=False)
    domain: str = keyword.value("The domain of the services' names, such as ha.example.com. A start needs it.", domain_of)
    directory: str = keyword.folder(
        "Traefik's settings, its log, the certificates from ACME, and the folder `dynamic` that it watches.", "/var/lib/osvc_ha/traefik"
    )
    launch: bool = keyword.flag("true: Traefik is a process of the node. false: a container runs it, with the files written here.", True)
    traefik: str = keyword.program("The program.", "traefik")
    bind: str = keyword.value("The address to listen on. Empty: all.", address)
    entry_point: str = keyword.text("The name of the entry point for HTTPS.", ENTRY_POINT, "an entry point's name", "websecure")
    port: int = keyword.number("The port for HTTPS.", HTTPS_PORT, 1, 65535)
    http_port: int = keyword.number("The port that redirects to HTTPS: the entry point `web`. 0: none.", HTTP_PORT, 0, 65535)
    api: str = keyword.value(
        "Where Traefik's API answers, host:port. Its login is sent in plain text, so keep it on loopback.",
        lambda written: joined(*endpoint(written)),
        "127.0.0.1:8079",
    )
    trusted: tuple[str, ...] = keyword.many(
        "Networks whose X-Forwarded-For is believed, separated by spaces: proxies in front. The nodes' addresses always are.", network
    )
    read_timeout: int = keyword.number(
        "Seconds that a client may take to send one request with its body, such as an upload. 0: no limit.", 3600, 0, 604_800, unit="s"
    )
    engine: str = keyword.value(
        "The socket of Docker or Podman, at which Traefik reads the containers' labels. none: no containers.",
        _engine,
        "/var/run/docker.sock",
    )
    engine_network: str = keyword.text("The network in which Traefik reaches a container that has several.", WORD, "a network's name")
    tls_cert: str = keyword.file("A PEM file with the certificate for `*.<domain>` and `*.<node>.<domain>`, and its chain.")
    tls_key: str = keyword.file("A PEM file with its key, mode 0600.", required_with="tls_cert")
    acme_provider: str = keyword.text(
        "In place of the files: Traefik's name of the DNS provider for ACME's DNS challenge, such as cloudflare.", WORD, "a provider's name"
    )
    acme_email: str = keyword.text(
        "The address of the ACME account.", re.compile(r"[^\s@]+@[^\s@]+\Z"), "an e-mail address", required_with="acme_provider"
    )
    acme_server: str = keyword.text("The URL of the CA's directory. Empty: Let's Encrypt.", re.compile(r"https://\S+\Z"), "an https URL")
    environment_file: str = keyword.file("A file of mode 0600 with NAME=VALUE lines for Traefik: the DNS provider's credentials.")
    options: tuple[tuple[str, str], ...] = keyword.many(
        "More of Traefik's static settings, as NAME=VALUE separated by spaces, such as `log.level=INFO`. They win over ours. "
        "In a list of `trustedIPs`, `nodes` stands for the nodes' addresses.",
        _option,
    )
    ready_timeout: float = keyword.seconds("Seconds that Traefik may take to answer after its start.", 30, 1, 3600)

    @property
    def tls_files(self) -> Tls | None:
        """The files that the keywords name; None where Traefik gets its certificate by ACME."""
        return Tls(cert=self.tls_cert, key=self.tls_key) if self.tls_cert else None

    def file(self, name: str) -> Path:
        """Return one of the files in ``state``."""
        return Path(self.directory, name)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the keyword, its value and what would do."""
    return read(Config, keywords, "traefikd")
