"""The last valid keywords of each resource. They stay in use while the config contains a mistake.

There is one file per resource, on this node only. It is written at a status and at a start, and removed at the unprovision.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Container, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import System

LOG = LazyLog("osvc_ha.last_keywords")
DIRECTORY = Path("/var/lib/osvc_ha/keywords")
AnySystem = System[Any, Any, Any]


class Memory(NamedTuple):
    """The remembered keywords of one resource. service: full path. rid: the section; "" disables the memory (a command by hand)."""

    system: AnySystem
    service: str
    rid: str
    host: Host

    @property
    def folder(self) -> Path:
        """The directory of the service."""
        return DIRECTORY / quote(self.service, safe="")

    def in_force(self, given: Mapping[str, str]) -> tuple[Mapping[str, str], str]:
        """Return the given keywords if they are valid, else the last valid ones and a warning. ConfigError without valid ones."""
        try:
            self.system.parse(given)
            return given, ""
        except ConfigError as error:
            last = self.read()
            if last is None:
                raise
            return last, f"{error}; the previous keywords stay in use"

    def has(self, given: Mapping[str, str]) -> bool:
        """Are these the remembered keywords?"""
        return bool(self.rid) and self.read() == given

    def keep(self, given: Mapping[str, str], services: Container[str] | None = None) -> None:
        """Remember valid keywords. A full disk is no error. services: the existing ones; the memory of any other is removed."""
        if not self.rid or self.has(given):
            return
        for name in self.host.names(DIRECTORY) if services is not None else ():
            if unquote(name) not in (services or ()):
                self.host.remove_tree(DIRECTORY / name)
        try:
            self.host.replace(self._keywords_file, json.dumps(dict(given), indent=1, sort_keys=True), 0o600, 0o700)
        except ApplyError as error:
            LOG.debug("%s", error)

    def forget(self) -> None:
        """Forget the keywords at the unprovision. Agent 3's triggers do not name the resource, so all of this system are forgotten."""
        for name in self.host.names(self.folder):
            if name.startswith(f"{self.system.name}@"):
                self.host.remove(self.folder / name)
        self.host.remove_directory(self.folder)

    @property
    def _keywords_file(self) -> Path:
        return self.folder / f"{self.system.name}@{quote(self.rid, safe='')}.json"

    def read(self) -> dict[str, str] | None:
        """Return the remembered keywords; None without valid ones."""
        try:
            found = json.loads(self.host.read(self._keywords_file) or "null")
        except ObserveError, ValueError:
            return None
        if not isinstance(found, dict):
            return None
        last = {str(name): str(value) for name, value in found.items()}
        try:
            self.system.parse(last)
        except ConfigError:
            # Written by another version, for which it was valid.
            return None
        return last


def list_remembered(systems: Collection[str], host: Host) -> Iterator[tuple[AnySystem, Any]]:
    """Yield the system and the config of each resource of these systems that has run on this node."""
    for service in host.names(DIRECTORY):
        for file in host.names(DIRECTORY / service):
            name, _, rid = file.removesuffix(".json").partition("@")
            if name in systems:
                system = load_system(name)
                if (given := Memory(system, unquote(service), unquote(rid), host).read()) is not None:
                    yield system, system.parse(given)


def forget_service(service: str, host: Host) -> None:
    """Forget all resources of a service."""
    host.remove_tree(DIRECTORY / quote(service, safe=""))


def without_mistakes(system: AnySystem, given: Mapping[str, str]) -> Mapping[str, str]:
    """Return the keywords without the invalid ones, which get their defaults. ConfigError when that is not valid either."""
    left = dict(given)
    while True:
        try:
            system.parse(left)
            return left
        except ConfigError as error:
            # Every ConfigError contains the keyword and its value.
            wrong = next((name for name in left if name != "path" and f"{name}={left[name]}" in str(error).replace("'", "")), "")
            if not wrong:
                raise
            del left[wrong]
