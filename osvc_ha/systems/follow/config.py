"""Keywords of the follower, and the frozen Config they become. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.cluster.conventions import LOG_FORMATS
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.reader import read

# sockaddr_un takes 107 characters.
LONGEST_RUNTIME_DIR = 107 - len("/watch.sock")


def _service(written: str) -> str:
    if written.count("/") != 2:
        raise Unfit("is not a service, such as prod/svc/ingress")
    return written


def _parse_runtime_dir(written: str) -> Path:
    if not written.startswith("/") or len(written) > LONGEST_RUNTIME_DIR:
        raise Unfit(f"is not an absolute path of at most {LONGEST_RUNTIME_DIR} characters")
    return Path(written)


def _pairs(written: str, others: Mapping[str, Any]) -> tuple[str, ...]:
    systems = _systems(others.get("like", ()), others.get("systems", ()))
    words = tuple(shlex.split(written))
    for word in words:
        name, equals, _ = word.partition("=")
        if not equals or name.partition(".")[0] not in systems or not name.partition(".")[2]:
            raise ConfigError(f"{word!r} is not SYSTEM.KEYWORD=VALUE of one of {', '.join(systems)}")
    return words


def _systems(like: tuple[str, ...], systems: tuple[str, ...]) -> tuple[str, ...]:
    return systems or (() if like else ("haproxy",))


@dataclass(frozen=True)
class Config:
    """How the follower is run. Times in seconds."""

    path: str = keyword.value(
        "The service this is a resource of, as namespace/kind/name.", _service, "this one", type="service", derived=True
    )
    like: tuple[str, ...] = keyword.many(
        "Resources of this service whose systems it follows, with the keywords that they have; separated by spaces.", str
    )
    systems: tuple[str, ...] = keyword.many("Further systems to follow, separated by spaces. Without like: haproxy.", str)
    keywords: tuple[str, ...] = keyword.dependent(
        "Their keywords, as SYSTEM.KEYWORD=VALUE, separated by spaces and quoted as in a shell.", _pairs, (), "words"
    )
    settings: str = keyword.value("A YAML file with their keywords by system.", str, type="file")
    runtime_dir: Path = keyword.value(
        "Its socket, its log and what it saw last live here.",
        _parse_runtime_dir,
        "/run/osvc_ha/<namespace>.<service>",
        type="file",
        derived=True,
    )
    resync: int = keyword.number("Seconds after which to check even if nothing woke it.", 60, 1, 86_400, unit="s")
    program: str = keyword.value(
        "The osvc-ha program. With another one than the default, the follower is a process of its own.", str, PROGRAM, type="program"
    )
    start_timeout: int = keyword.number("Seconds it may take until its first check is done.", 30, 1, 86_400, unit="s")
    metrics_port: int = keyword.number("The port of 127.0.0.1 with the follower's metrics, another for each service. 0: none.", 0, 0, 65535)
    metrics_dir: str = keyword.folder("The node exporter's directory, for a file with the follower's metrics. Empty: none.")
    log_format: str = keyword.choice("The follower's log. journald: as text, and with fields in the journal.", *LOG_FORMATS)

    @property
    def argv(self) -> tuple[str, ...]:
        """The command that runs it."""
        words = [self.program, "watch", *self.systems, "--runtime-dir", str(self.runtime_dir), "--resync", str(self.resync)]
        words += ["--service", self.path]
        for rid in self.like:
            words += ["--like", rid]
        words += ["--settings", self.settings] if self.settings else []
        for pair in self.keywords:
            words += ["--set", pair]
        words += ["--metrics-port", str(self.metrics_port)] if self.metrics_port else []
        words += ["--metrics-dir", self.metrics_dir] if self.metrics_dir else []
        words += ["--log-format", self.log_format] if self.log_format != "text" else []
        return tuple(words)

    @property
    def is_job(self) -> bool:
        """Does it run in the node process?"""
        return self.program == PROGRAM

    @property
    def seen_file(self) -> Path:
        """What it saw last: osvc_ha/planner/last_check.py."""
        return self.runtime_dir / "watch.json"

    @property
    def log_file(self) -> Path:
        """Its standard error."""
        return self.runtime_dir / "watch.log"


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the keyword, its value and what would do."""
    config = read(Config, keywords, "follow")
    if not config.path:
        raise ConfigError("follow: path is missing; it is the service that the follower is in, such as prod/svc/ingress")
    namespace, _, name = config.path.split("/")
    place = config.runtime_dir or _parse_runtime_dir(f"/run/osvc_ha/{namespace}.{name}")
    return replace(config, systems=_systems(config.like, config.systems), runtime_dir=place)
