"""References in a service's config, such as {env.port}, which agents give unevaluated. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from types import MappingProxyType

_REFERENCE = re.compile(r"\{([^{}]*)\}")
_DEEPEST = 4
# Characters that references may add to one value. A few lines that refer to each other could else take all memory.
MOST_ADDED = 65536
# The same for all values of one service, so that many values cannot take the memory that other services need.
MOST_ADDED_IN_ALL = 4 * MOST_ADDED
_NO_WORDS: Mapping[str, str] = MappingProxyType({})


def referred(value: str, env: Mapping[str, str], words: Mapping[str, str] = _NO_WORDS, node: str = "") -> str:
    """Return a value with its references to the [env] section, and to these words, filled in. Unchanged if it would grow too long.

    node: its own values, written KEY@NODE, come first.
    """

    def look_up(word: str) -> str | None:
        key = word.removeprefix("env.")
        if key == word:
            return words.get(word)
        return env.get(f"{key}@{node}", env.get(key)) if node else env.get(key)

    return expanded(value, look_up)[0]


def expanded(value: str, look_up: Callable[[str], str | None], deepest: int = _DEEPEST) -> tuple[str, int]:
    """Return (the value with its references filled in, the characters that they add). Past MOST_ADDED the value is unchanged.

    look_up: what stands between the braces -> its text; None leaves the reference.
    """
    written = value
    added = 0

    def fill(match: re.Match[str]) -> str:
        nonlocal added
        found = look_up(match[1]) if added <= MOST_ADDED else None
        added += len(found or "")
        return match[0] if found is None or added > MOST_ADDED else found

    for _ in range(deepest):
        before = value
        value = _REFERENCE.sub(fill, before)
        if added > MOST_ADDED:
            return written, MOST_ADDED + 1
        if value == before:
            break
    return value, added


def referable(config: Mapping[str, Mapping[str, str]]) -> Mapping[str, str]:
    """Return the [env] section for filling in references; empty if they would add more than MOST_ADDED_IN_ALL to this config."""
    env = config.get("env", _NO_WORDS)
    left = MOST_ADDED_IN_ALL
    values = [value for keys in config.values() for value in keys.values() if "{env." in value]
    # An upper bound first. It is quicker, and nearly every service is far below the limit.
    widest = max((value.count("{env.") for value in env.values()), default=0)
    each = max(map(len, env.values()), default=0) * sum(widest**level for level in range(_DEEPEST))
    if each * sum(value.count("{env.") for value in values) <= left:
        return env
    for value in values:
        left -= expanded(value, lambda word: env.get(word[len("env.") :]) if word.startswith("env.") else None)[1]
        if left < 0:
            return _NO_WORDS
    return env


def keys_named(value: str) -> list[str]:
    """Return the keys of [env] that a value refers to."""
    return [word[len("env.") :] for word in _REFERENCE.findall(value) if word.startswith("env.")]
