"""What a restore point says of itself.

No install can reach the backups. So when the manifest or a record in it gets a new format, ``load_manifest`` has to migrate the old one.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.records import Format, OtherFormat
from osvc_ha.project.plan.record import RECORD_FORMAT, Record

from .settings import SETTINGS_FORMAT, Settings

MANIFEST_FILE = "manifest.json"


class Manifest(NamedTuple):
    """Describes a restore point. parts: the name of each folder and store -> its facts and bytes."""

    record: Record
    parts: Mapping[str, Mapping[str, Any]]
    settings: Settings


class _Stored(NamedTuple):
    """A manifest in the repository. The two records have formats of their own."""

    record: Mapping[str, Any]
    parts: Mapping[str, Mapping[str, Any]]
    settings: Mapping[str, Any]


MANIFEST_FORMAT = Format(_Stored, 1)


def dump_manifest(manifest: Manifest) -> str:
    """Return the text of a manifest's file."""
    stored = _Stored(RECORD_FORMAT.describe(manifest.record), manifest.parts, SETTINGS_FORMAT.describe(manifest.settings))
    return MANIFEST_FORMAT.dump(stored)


def load_manifest(text: str, point: str) -> Manifest:
    """Return the manifest in that text. ConfigError for one of a later version."""
    place = f"the backup {point}"
    try:
        stored = MANIFEST_FORMAT.load(text, place)
        return Manifest(RECORD_FORMAT.convert(stored.record, place), stored.parts, SETTINGS_FORMAT.convert(stored.settings, place))
    except OtherFormat as error:
        raise ConfigError(str(error)) from error
