"""References in a service's config, such as {env.port}, which agents give unevaluated. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType

from osvc_ha.cluster.types import Object

_REFERENCE = re.compile(r"\{([^{}]*)\}")
_DEEPEST = 4
# Characters that references may add to one value. A few lines that refer to each other could else take all memory.
_MOST_ADDED = 65536
_NO_WORDS: Mapping[str, str] = MappingProxyType({})


def filled(value: str, owner: Object) -> str:
    """A value with its references filled in.

    {env.x}, {name}, {svcname} and {namespace} are the same on every node. Any other reference stays, and no option accepts its braces.
    """
    namespace, _, name = owner.path.split("/")
    return referred(value, owner.env, {"name": name, "svcname": name, "namespace": namespace})


def settings_of(owner: Object, prefix: str) -> dict[str, str]:
    """The keys of [env] with this prefix, without it and in lower case -> their values."""
    own = ((key, value) for key, value in owner.env.items() if key.startswith(prefix))
    return {key.removeprefix(prefix).lower(): filled(value, owner).strip("\"'") for key, value in own}


def referred(value: str, env: Mapping[str, str], words: Mapping[str, str] = _NO_WORDS) -> str:
    """A value with its references to the [env] section, and to these words, filled in. Unchanged if it would grow too long."""
    written, left = value, _MOST_ADDED

    def fill(match: re.Match[str]) -> str:
        nonlocal left
        word = match.group(1)
        found = env.get(word[len("env.") :]) if word.startswith("env.") else words.get(word)
        left -= len(found or "")
        return match.group(0) if found is None or left < 0 else found

    for _ in range(_DEEPEST):
        following = _REFERENCE.sub(fill, value)
        if left < 0:
            return written
        if following == value:
            break
        value = following
    return value
