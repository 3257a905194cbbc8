"""Loads and stores the records that osvc_ha writes for itself. Pure.

A record is a dataclass with a class variable ``FORMAT``, and is stored as a JSON object with that number in the key ``format``.
A record without the key is from before the numbers, and has format 1.

A new field with a default needs no new number, because a reader skips the keys that it does not know. Any other change raises the
number, and gets a migration (admin/install/migrations).
"""

from __future__ import annotations

import json
from dataclasses import asdict
from typing import Any, ClassVar, Dict, Protocol, Type, TypeVar

from osvc_ha.planner.errors import ObserveError

FORMAT_KEY = "format"
FIRST_FORMAT = 1


class Record(Protocol):
    """A dataclass that is stored."""

    FORMAT: ClassVar[int]
    __dataclass_fields__: ClassVar[Dict[str, Any]]


R = TypeVar("R", bound=Record)


class DamagedRecord(ObserveError):
    """A record is no JSON, lacks a field, or has a value of the wrong type."""


class OtherFormat(ObserveError):
    """A record has a format that this version does not read. It may be intact, so it must not be replaced."""


def dump_record(record: Record) -> str:
    """Return a record as one line of JSON, with its format number."""
    return json.dumps({**asdict(record), FORMAT_KEY: record.FORMAT})


def load_record(kind: Type[R], text: str, place: object) -> R:
    """Return the record in a text, with each value checked. place: the file or the object, for the errors above."""
    # Not at the top: the import would slow each status check.
    import msgspec

    try:
        document = json.loads(text)
        _check_format(kind, document, place)
        return msgspec.convert(document, kind)
    except (ValueError, msgspec.ValidationError) as error:
        raise DamagedRecord(f"{place}: is damaged ({error}); put back a copy of it, or remove it") from error


def _check_format(kind: Type[Record], document: object, place: object) -> None:
    if not isinstance(document, dict):
        raise ValueError("it is no JSON object")
    number = document.get(FORMAT_KEY, FIRST_FORMAT)
    if not isinstance(number, int):
        raise ValueError("its format is no number")
    if number > kind.FORMAT:
        raise OtherFormat(f"{place}: has format {number}, and this osvc_ha reads up to {kind.FORMAT}; upgrade osvc_ha on this node")
    if number < kind.FORMAT:
        raise OtherFormat(f"{place}: has the earlier format {number}; run `osvc-ha install` on each node")
