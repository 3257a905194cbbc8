"""Reads a resource's keywords. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeVar

from .errors import ConfigError, Unfit
from .keyword import declared
from .types import Keyword

ConfigT = TypeVar("ConfigT")


def read(config: type[ConfigT], given: Mapping[str, str], who: str = "") -> ConfigT:
    """Convert what an operator wrote to the Config that declares these keywords. What is empty has its default.

    ConfigError names keyword and value, and what would be right. who: the beginning of its sentence; by default the service.
    """
    who = who or f"service {given.get('path') or '?'}"
    table = declared(config)
    names = [keyword.name for _, keyword in table]
    for name in given:
        if name not in names:
            raise ConfigError(f"{who}: unknown keyword {name}; known are {', '.join(names)}")
    values: dict[str, Any] = {}
    for field, keyword in table:
        written = given.get(keyword.name, "").strip()
        if written:
            values[field] = _value(who, keyword, written, values)
        elif keyword.required or values.get(keyword.required_with):
            raise ConfigError(f"{who}: {keyword.name} is missing: {keyword.text}")
    return config(**values)


def _value(who: str, keyword: Keyword, written: str, others: Mapping[str, Any]) -> Any:
    plain = written.isprintable() and " " not in written
    shown = f"{keyword.name}={'***' if keyword.secret else written if plain else repr(written)}"
    # Between words a new line is a space.
    if keyword.type != "words" and any(ord(letter) < 32 for letter in written):
        raise ConfigError(f"{who}: {shown} holds a control character; write it on one line")
    try:
        return keyword.read(written, others)
    except Unfit as error:
        raise ConfigError(f"{who}: {shown} {error}") from error
    except (ConfigError, ValueError) as error:
        # A sentence of its own, about one of several values, or from Python's library.
        raise ConfigError(f"{who}: {shown}: {error}") from error
