"""Loads and stores the records that osvc_ha writes for itself. Pure.

A record is a NamedTuple or a dataclass. It is stored as a JSON object, with its format number in the key ``format``. A record without
that key has format 1. Inside of a record, a dataclass is an object and a NamedTuple is an array.

A new field with a default needs no new number, because a reader skips the keys that it does not know. Any other change raises the
number, and gets a migration (admin/install/migrations).
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from functools import cached_property
from typing import Any, Generic, TypeVar, get_origin, get_type_hints

from osvc_ha.planner.errors import ObserveError

FORMAT_KEY = "format"
FIRST_FORMAT = 1
R = TypeVar("R")


class DamagedRecord(ObserveError):
    """A record is no JSON, lacks a field, or has a value of the wrong type."""

    def __init__(self, place: object, why: object) -> None:
        super().__init__(f"{place}: is damaged ({why}); put back a copy of it, or remove it")


class OtherFormat(ObserveError):
    """A record has a format that this version does not read. It may be intact, so it must not be replaced."""


class Format(Generic[R]):
    """Loads and dumps one kind of record. ``place`` names the file or the object, for the two errors above.

    in_status: a status check reads it, which msgspec's import would slow by a sixth. Only the outer type of each field is checked then.
    """

    def __init__(self, kind: type[R], number: int, in_status: bool = False) -> None:
        self._kind = kind
        self._number = number
        self._check_value = _check_outer_type if in_status else _check_type

    def load(self, text: str, place: object) -> R:
        """Return the record in a text."""
        return self.convert(parse_document(text, place), place)

    def convert_named(self, documents: object, place: object) -> dict[str, R]:
        """Return the records in a JSON object, by their names. Each has its number."""
        return {name: self.convert(document, place) for name, document in _require_object(documents, place).items()}

    def convert(self, document: object, place: object) -> R:
        """Return the record in parsed JSON."""
        fields = _require_object(document, place)
        self._check_number(fields.get(FORMAT_KEY, FIRST_FORMAT), place)
        known = {}
        for name in self._types.keys() & fields.keys():
            try:
                known[name] = self._check_value(fields[name], self._types[name])
            except ValueError as error:
                raise DamagedRecord(place, f"{name}: {error}") from error
        try:
            return self._kind(**known)
        except TypeError as error:
            raise DamagedRecord(place, f"it lacks {str(error).rpartition(': ')[2]}") from error

    def dump(self, record: R) -> str:
        """Return a record as one line of JSON."""
        fields = {name: getattr(record, name) for name in self._types}
        return json.dumps({**fields, FORMAT_KEY: self._number}, default=asdict)

    def describe(self, record: R) -> dict[str, Any]:
        """Return a record as parsed JSON, for a record or a message that contains it."""
        return dict(json.loads(self.dump(record)))

    @cached_property
    def _types(self) -> Mapping[str, Any]:
        return get_type_hints(self._kind)

    def _check_number(self, number: object, place: object) -> None:
        if not isinstance(number, int):
            raise DamagedRecord(place, "its format is no number")
        if number > self._number:
            raise OtherFormat(f"{place}: has format {number}, and this osvc_ha reads format {self._number}; upgrade osvc_ha on this node")
        if number < self._number:
            raise OtherFormat(f"{place}: has the earlier format {number}; run `osvc-ha install` on each node")


def parse_document(text: str, place: object) -> Any:
    """Return the JSON in a text. DamagedRecord if it has none."""
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise DamagedRecord(place, "it is no JSON") from error


def _check_type(value: object, kind: Any) -> Any:
    """Return parsed JSON as a value of this type. ValueError says what does not fit, without the value."""
    # Not at the top: the import would slow each status check.
    import msgspec

    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise ValueError(str(error)) from error


def _check_outer_type(value: object, kind: Any) -> Any:
    """Return a value as it is, and a list as a tuple where the type is one. What an Optional or a nested record holds is not checked."""
    outer = get_origin(kind) or kind
    in_json: dict[Any, Any] = {str: str, int: int, bool: bool, float: (int, float), tuple: list, Sequence: list, Mapping: dict}
    if not isinstance(value, in_json.get(outer, object)):
        raise ValueError(f"Expected `{outer.__name__}`, got `{type(value).__name__}`")
    return tuple(value) if outer is tuple and isinstance(value, list) else value


def _require_object(document: object, place: object) -> dict[str, Any]:
    if not isinstance(document, dict):
        raise DamagedRecord(place, "it is no JSON object")
    return document
