"""Reads and changes the settings of planner/tuning.py, and remembers them in a file beside the server's data."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from pathlib import Path

from osvc_ha.cluster.types import Object, settings_of
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.records import DamagedRecord, Format, parse_document
from osvc_ha.planner.tuning import Tried, Tuning
from osvc_ha.planner.types import Step

FILE = "osvc_ha-settings.json"
TRIED_FORMAT = Format(Tried, 1, in_status=True)


class Tuner:
    """One server. prefix: of its keys in [env]. reserved: a pattern for the names that osvc_ha sets itself."""

    prefix = ""
    reserved = ""

    def __init__(self, folder: Path, host: Host) -> None:
        self._file = folder / FILE
        self._host = host
        # Settings that keywords give. The same setting in [env] wins.
        self.by_keywords: dict[str, str] = {}

    def read(self, names: Collection[str]) -> tuple[str, Mapping[str, str]]:
        """Return the id of its process, and the values of those that it knows. HaError when it does not answer."""
        raise NotImplementedError

    def write(self, name: str, value: str) -> str:
        """Set one. Returns the words of a refusal, or "". HaError when it does not answer."""
        raise NotImplementedError

    def observe(self, service: Object) -> Tuning:
        """Without settings the server is not asked. Nothing is planned for one that does not answer."""
        said = {self.prefix + name: value for name, value in {**self.by_keywords, **settings_of(service, self.prefix)}.items()}
        reserved = frozenset(key for key in said if re.search(self.reserved, key.removeprefix(self.prefix)))
        asked = {key: value for key, value in sorted(said.items()) if key not in reserved}
        try:
            tried = self._tried()
            process, now = self.read([key.removeprefix(self.prefix) for key in asked]) if asked else ("", {})
        except HaError:
            return Tuning()
        return Tuning(asked, tried, {self.prefix + name: value for name, value in now.items()}, process, reserved)

    def apply(self, step: Step) -> None:
        """Do one of its steps."""
        key = step.on
        name = step.on.removeprefix(self.prefix)
        tried = self._tried()
        now = self.read([name])[1]
        before = tried.pop(key).before if key in tried else now.get(name, "")
        if step.do == "tune":
            # First, so that the old value outlives a kill between the two.
            self._remember({**tried, key: Tried(step.payload, before)})
            refused = self.write(name, step.payload) if name in now else "the server has no such setting at run time; check its spelling"
            process, now = self.read([name])
            tried[key] = Tried(step.payload, before, process, now.get(name, ""), refused)
        elif name in now:
            self.write(name, before)
        self._remember(tried)

    def _tried(self) -> dict[str, Tried]:
        text = self._host.read(self._file, lossy=True) or "{}"
        try:
            return TRIED_FORMAT.convert_named(parse_document(text, self._file), self._file)
        except DamagedRecord:
            return {}

    def _remember(self, tried: Mapping[str, Tried]) -> None:
        self._host.replace(self._file, json.dumps({key: TRIED_FORMAT.describe(other) for key, other in tried.items()}, indent=1), 0o600)
