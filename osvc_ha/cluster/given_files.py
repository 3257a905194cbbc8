"""The files that an application gets from cfg and sec objects, by ``osvc.file.NAME`` in its [env]. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.types import Object, settings_of

PREFIX = "osvc.file."
# The agents do not tell an empty value from a missing key.
EMPTY = "empty"
GATEWAY = "<osvc.gateway>"
PLACEHOLDER = re.compile(rf"<osvc\.bind\.[a-z0-9-]+\.[a-z]+>|{GATEWAY}")
LABEL = re.compile(rf"\w[\w.-]*=(?:((?:cfg|sec)/[\w.-]+)/(\S+)|{EMPTY})(?: +(0?[0-7]{{3}}))?(?: +(\d{{1,9}}):(\d{{1,9}}))?", re.ASCII)


class GivenFile(NamedTuple):
    """Describes one file. source: the object; "" for an empty file. rights: mode, user id and group id."""

    source: str
    key: str
    rights: tuple[int, int, int]


def placeholder(binding: str, key: str) -> str:
    """Return the text that each node replaces by a value of a binding."""
    return f"<osvc.bind.{binding}.{key}>"


def given_files_of(service: Object) -> tuple[dict[str, GivenFile], tuple[str, ...]]:
    """Return a service's files by name, and a sentence for each one that is written wrongly."""
    found = {}
    mistakes = []
    for name, value in settings_of(service, PREFIX).items():
        if match := LABEL.fullmatch(f"{name}={value}"):
            source, key, mode, user, group = match.groups("")
            found[name] = GivenFile(source and beside(service.path, source), key, (int(mode or "444", 8), int(user or 0), int(group or 0)))
        else:
            mistakes.append(f"{PREFIX}{shown(name)}: write KIND/OBJECT/KEY [MODE] [UID:GID], such as sec/shop/token 0400 33:33")
    return found, tuple(mistakes)
