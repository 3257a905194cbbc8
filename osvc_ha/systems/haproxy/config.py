"""Keywords of the haproxy system, and the frozen Config they become."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.types import full_path
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import address, endpoint, host

ACCOUNT = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*\Z")
DIRECTORY = re.compile(r"/[^\s\"'\\#]*\Z")
# HAProxy takes 97 characters: it binds under a longer, temporary name first.
LONGEST_RUNTIME_DIR = 97 - len("/authority.sock")
LONGER = ("check_timeout", "connect_timeout")


def _binds(written: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(_bind(part.strip()) for part in written.split(",") if part.strip()))


def _bind(text: str) -> str:
    """Return an address to listen on, in its shortest spelling.

    HAProxy's own words for other families and its environment stay as they are.
    """
    if text == "*" or "@" in text or "$" in text:
        return text
    try:
        return host(text)
    except ConfigError as error:
        raise Unfit(f"{error}; * is every address") from error


def _nameserver(written: str) -> tuple[str, int]:
    where, port = endpoint(written, 53)
    return address(where), port


def _runtime_dir(written: str) -> Path:
    if len(written) > LONGEST_RUNTIME_DIR:
        raise Unfit(f"leaves no room for a socket; use at most {LONGEST_RUNTIME_DIR} characters")
    return Path(written)


@dataclass(frozen=True)
class Config:
    """Where HAProxy lives and how it is driven. Times in the unit of the keyword's text."""

    path: str = keyword.value(
        "The service of this resource. config_file and runtime_dir belong to it alone. By hand: none.",
        full_path,
        "this one",
        type="service",
        derived=True,
    )
    config_file: Path = keyword.value(
        "HAProxy's configuration. osvc_ha writes the whole file, and unprovisioning removes it. A file that somebody else wrote "
        "stays, and the start is refused.",
        Path,
        "/etc/osvc_ha/haproxy.cfg",
        type="file",
    )
    runtime_dir: Path = keyword.value("Sockets, pid file and server state live here.", _runtime_dir, "/run/osvc_ha/haproxy", type="file")
    credentials_dir: Path = keyword.value(
        "Where the files are that osvc.l4.auth may name, each `user:password`, mode 0600.", Path, "/etc/osvc_ha/credentials", type="file"
    )
    haproxy: str = keyword.value("The program.", str, "haproxy", type="program")
    bind: tuple[str, ...] = keyword.value("Addresses to listen on, comma separated.", _binds, "*", type="list")
    maxconn: int | None = keyword.number_or_auto(
        "Clients of one listener at most; lowered, with a warning, when the limit on open files is too low. "
        "auto: what it allows, up to 20000.",
        1,
        10_000_000,
    )
    check_interval: int = keyword.number(
        "Milliseconds between two health checks. Healthy servers that have no role are checked every check_timeout.",
        200,
        10,
        60_000,
        unit="ms",
    )
    check_timeout: int = keyword.number(
        "Milliseconds a health check may take: how long a hung server stays in use.", 1000, 10, 60_000, unit="ms"
    )
    claim: int = keyword.number(
        "Milliseconds a Redis must call itself master without a break before Sentinel votes count for it.", 1200, 0, 60_000, unit="ms"
    )
    lease: int = keyword.number("Seconds a pushed change of authority lasts before HAProxy's own checks decide alone.", 3, 1, 60, unit="s")
    connect_timeout: int = keyword.number("Milliseconds to connect to a server.", 2000, 10, 60_000, unit="ms")
    leader_wait: int = keyword.number(
        "Seconds for which a new connection waits while its listener has no leader. 0: it is refused at once.", 0, 0, 300, unit="s"
    )
    relay_port: int = keyword.number(
        "The port on which the nodes pass clients to each other while a link is broken, the same on all nodes. 0: none.", 0, 0, 65535
    )
    idle_timeout: int = keyword.number("Seconds an established session may be silent.", 86400, 1, 2_000_000, unit="s")
    hard_stop_after: int = keyword.number("Seconds an old worker may outlive a reload.", 30, 1, 86_400, unit="s")
    workers: int = keyword.number("Old workers at most; the eldest is stopped when a reload would exceed it.", 8, 1, 1000)
    reload_interval: float = keyword.number("Least seconds between two reloads, plus up to a fifth of jitter.", 2, 0, 3600, unit="s")
    start_command: tuple[str, ...] = keyword.command("Starts HAProxy when something else than osvc_ha owns the process.")
    stop_command: tuple[str, ...] = keyword.command("Stops it.")
    reload_command: tuple[str, ...] = keyword.command("Reloads it, as `systemctl reload haproxy` or `podman kill -s USR2 haproxy`.")
    user: str = keyword.text(
        "The account of HAProxy's workers, a name or a number; the master process stays root. "
        "Empty: `haproxy`, or 65534 on a node without it; with `start_command`, that of the command.",
        ACCOUNT,
        "an account's name or number",
    )
    group: str = keyword.text("Their group, a name or a number.", ACCOUNT, "a group's name or number")
    chroot: str = keyword.text(
        "A directory that they cannot leave. It has to be there, and should be empty.",
        DIRECTORY,
        "the absolute path of a directory, without spaces",
    )
    log: str = keyword.value("Arguments of HAProxy's `log` line.", str, "stderr format raw local0 notice")
    connection_log: str = keyword.value(
        "Where each connection of a client is logged, as arguments of HAProxy's `log` line: `/dev/log local0 info`. Empty: nowhere.", str
    )
    metrics_port: int = keyword.value(
        "The port of 127.0.0.1 at which Prometheus finds /metrics. Empty: none.",
        lambda written: keyword.whole(written, 1, 65535),
        empty=0,
        type="number",
        least=1,
        most=65535,
    )
    allow_empty: bool = keyword.flag("true: close all listeners when no service is labelled any more. false: keep the last ones.")
    target_hosts: tuple[str, ...] = keyword.many(
        "The servers that osvc.l4.target_host may name, separated by spaces; `*.` in front for all below. Empty: none.",
        lambda written: host(written, wildcard=True),
    )
    nameservers: tuple[tuple[str, int], ...] = keyword.many(
        "The addresses of the DNS servers that HAProxy asks for these names. Empty: those of /etc/resolv.conf.", _nameserver
    )
    # No keywords: milliseconds that ``at_distance`` allows for a round trip, and adds for a check's connection.
    round_trip: int = 0
    slack: int = 0

    def at_distance(self, round_trip: int) -> Config:
        """Return the Config with time for this round trip, and for one lost packet.

        A keyword that differs from its default stays as it is.
        """
        usual = Config()
        longer = {name: getattr(self, name) + 3 * round_trip for name in LONGER if getattr(self, name) == getattr(usual, name)}
        return replace(self, round_trip=round_trip, slack=round_trip if self.check_interval == usual.check_interval else 0, **longer)

    @property
    def fall(self) -> int:
        """After so many failed checks a server is down. Where one packet in a hundred is lost, three in a row fail every few hours."""
        return 4 if self.round_trip else 3

    def may_reach(self, target: str) -> bool:
        """Whoever sets labels must not open a way to every server that the nodes reach, their own loopback included."""
        return any(target == host or (host.startswith("*.") and target.endswith(host[1:])) for host in self.target_hosts)

    @property
    def runtime_socket(self) -> Path:
        """HAProxy's runtime API."""
        return self.runtime_dir / "haproxy.sock"

    @property
    def master_socket(self) -> Path:
        """The master process' own API: workers and reloads."""
        return self.runtime_dir / "master.sock"

    @property
    def authority_socket(self) -> Path:
        """Where HAProxy asks itself who may be written to."""
        return self.runtime_dir / "authority.sock"

    @property
    def authority(self) -> str:
        """The same as HAProxy writes it. Workers that are not root, or see another /, reach a name better than a file."""
        return f"{'abns' if self.user or self.group or self.chroot else 'unix'}@{self.authority_socket}"

    @property
    def patience(self) -> int:
        """Milliseconds between two checks of a server that is well: HAProxy lets a check connect, and agree on TLS, for as long as that."""
        return max(self.check_interval, self.check_timeout)

    @property
    def pid_file(self) -> Path:
        """Pid of the master process."""
        return self.runtime_dir / "haproxy.pid"

    @property
    def state_file(self) -> Path:
        """Server state that a starting worker loads."""
        return self.runtime_dir / "servers.state"

    @property
    def rejected_file(self) -> Path:
        """Fragments that HAProxy refused, with its words."""
        return self.runtime_dir / "rejected.json"

    @property
    def stamp_file(self) -> Path:
        """When it was reloaded last, and for which config."""
        return self.runtime_dir / "reload.stamp"

    @property
    def names_file(self) -> Path:
        """The names for which the running worker was started."""
        return self.runtime_dir / "resolved.names"

    @property
    def trial_file(self) -> Path:
        """A config that is being tried: the live path is never used for that."""
        return self.runtime_dir / "candidate.cfg"

    @property
    def sockets(self) -> tuple[Path, ...]:
        """All that HAProxy makes."""
        return self.runtime_socket, self.master_socket, self.authority_socket

    @property
    def marks(self) -> Mapping[str, Path]:
        """What a service owns -> the file that says who. Both paths: services may share either one, and /run is empty after a boot."""
        beside = self.config_file.with_name(self.config_file.name + ".owner")
        return {str(self.config_file): beside, str(self.runtime_dir): self.runtime_dir / "owner"}

    @property
    def log_file(self) -> Path:
        """What HAProxy prints when osvc_ha started it."""
        return self.runtime_dir / "haproxy.log"

    @classmethod
    def parse(cls, keywords: Mapping[str, str]) -> Config:
        """Convert keywords as strings to Config. Raises ConfigError naming the keyword, its value and what would do."""
        config = read(cls, keywords, "haproxy")
        if config.start_command and not (config.stop_command and config.reload_command):
            raise ConfigError("haproxy: start_command is set, so stop_command and reload_command are needed too")
        return config


KEYWORDS = keyword.keywords_of(Config)
