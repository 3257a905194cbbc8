"""The input of an import, and its account of every key. Pure."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from ipaddress import IPv4Network
from typing import Any, NamedTuple

from osvc_ha.admin.operations.folders import AUTO
from osvc_ha.cluster.databases import Database

NO = "no"
KEPT = "kept"
CHANGED = "changed"
REFUSED = "refused"
# `om` takes these for commands or kinds, and `osvc-ha create` needs the last two.
RESERVED = re.compile("all|array|c?cfg|cluster|daemon|localhost|mon|net|node|nscfg|pool|root|sec|svc|system|usr|vol|etcd|ingress")
LONGEST_NAME = 26
MOST_NAMED = 3
# The value of `networks` in import.yaml. A folder without it is from an import that today's cannot repeat: see earlier_imports.py.
SPAN = "span"


class Kept(Exception):
    """A store or a Traefik stays a container, for this reason."""


class File(NamedTuple):
    """Holds a small text file. owner: UID:GID."""

    text: str
    mode: int = 0o444
    owner: str = "0:0"


class Project(NamedTuple):
    """Holds what Compose has resolved, with `$` for each `$$`.

    files: the small text files that it names. variables: of its .env and of the environment. written: each value that stands in its files
    as it is, and so is in git already. inactive: each service that is left out -> its profile. settings: the YAML and TOML files that a
    Traefik mounts. parse: reads such a file by its name and text, or raises ValueError. absent: the files with the time zone
    that this node lacks. literals: each text that needs no variable, also in included files; None for JSON, which does not tell.
    private: the values in .env. find_database: searches a mount's source. routes: of this node, each with its interface.
    """

    document: Mapping[str, Any]
    directory: str
    files: Mapping[str, File] = {}
    variables: Mapping[str, str] = {}
    written: Collection[str] = ()
    inactive: Mapping[str, str] = {}
    settings: Mapping[str, str] = {}
    parse: Callable[[str, str], Any] = lambda name, text: {}
    absent: tuple[str, ...] = ()
    literals: Collection[str] | None = None
    private: Collection[str] = ()
    find_database: Callable[[str], Database | None] = lambda source: None
    routes: Mapping[IPv4Network, str] = {}

    @property
    def name(self) -> str:
        """The project's name in Compose."""
        return str(self.document["name"])


class Choices(NamedTuple):
    """Holds the options of an import, which the next one repeats. services: the names given so far, the oldest first.

    proxy: the Traefik that runs on every node. everywhere, movable, apart: names of containers.
    adopt: the containers that become a store if they have another vendor's image of its server.
    accept: the keys whose meaning may change. generation: the end of the names of replicated folders, which the cluster knows.
    name: the site's names in DNS, beside those in Traefik's labels.
    """

    files: tuple[str, ...] = ()
    profile: tuple[str, ...] = ()
    namespace: str = ""
    agent: str = ""
    home: str = ""
    replicate: tuple[str, ...] = ()
    keep: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    together: tuple[str, ...] = ()
    services: tuple[str, ...] = ()
    proxy: str = ""
    networks: str = ""
    subnet: str = ""
    everywhere: tuple[str, ...] = ()
    movable: tuple[str, ...] = ()
    apart: tuple[str, ...] = ()
    adopt: tuple[str, ...] = ()
    accept: tuple[str, ...] = ()
    generation: str = ""
    name: tuple[str, ...] = ()

    def advise(self, option: str, value: str) -> str:
        """Return the options that add a value. An option replaces its remembered values, so these are repeated."""
        return f"`{' '.join(f'--{option} {each}' for each in (*getattr(self, option), value))}`"


def add_safe_choices(choices: Choices) -> Choices:
    """Return the options with the defaults of a first import. A later one repeats those, and so changes no project that runs."""
    if not choices.services:
        has_way = any("=" not in way for way in choices.replicate)
        replicate = choices.replicate if has_way else (AUTO, *choices.replicate)
        choices = choices._replace(replicate=replicate, everywhere=choices.everywhere or (AUTO,), movable=choices.movable or (AUTO,))
    everywhere, movable = (tuple(name for name in names if name != NO) for names in (choices.everywhere, choices.movable))
    return choices._replace(everywhere=everywhere, movable=movable)


class Entry(NamedTuple):
    """Says what has become of one key. It never has the key's value, which may be a secret."""

    key: str
    verdict: str
    how: str = ""


class Keys:
    """Hands out the keys of a mapping, and accounts for each. What nobody takes is refused, so no key is dropped in silence."""

    def __init__(self, fields: Mapping[str, Any], path: str, report: list[Entry]) -> None:
        self._left: dict[str, Any] = deepcopy(dict(fields))
        self._path = path
        self._report = report

    def take(self, key: str, how: str = "") -> Any:
        """Return the value at a dotted key, or None. how: what changes; "" for a key that is kept."""
        *above, last = key.split(".")
        fields = self._left
        for name in above:
            fields = fields.get(name) or {}
        value = fields.pop(last, None)
        if value is not None:
            self.note(key, CHANGED if how else KEPT, how)
        return value

    def each(self, key: str) -> Iterator[Keys]:
        """Yield the members of a list or a mapping."""
        members = self._left.pop(key, None) or ()
        named = members.items() if isinstance(members, dict) else enumerate(members)
        for name, fields in named:
            self.note(f"{key}.{name}", KEPT)
            member = Keys(fields or {}, f"{self._path}{key}.{name}.", self._report)
            yield member
            member.refuse_rest()

    def note(self, key: str, verdict: str, how: str = "") -> None:
        """Account for a key; "" is the mapping itself. The last verdict on a key counts."""
        self._report.append(Entry(f"{self._path}{key}".rstrip("."), verdict, how))

    def refuse_rest(self, why: str = "the importer has no equivalent for it") -> None:
        """Account for everything that was not taken."""
        for key in _list_leaves(self._left, ""):
            self.note(key, REFUSED, "an extension does nothing" if key.rpartition(".")[2].startswith("x-") else why)
        self._left = {}


def _list_leaves(fields: Mapping[str, Any], prefix: str) -> Iterator[str]:
    for key, value in fields.items():
        if isinstance(value, dict) and not key.startswith("x-"):
            yield from _list_leaves(value, f"{prefix}{key}.")
        elif value is not None:
            yield prefix + key


def name_some(names: Sequence[str]) -> str:
    """Return the first few names, and how many more there are."""
    named = ", ".join(names[:MOST_NAMED])
    return f"{named} and {len(names) - MOST_NAMED} more" if len(names) > MOST_NAMED else named


def digest(text: str, length: int = 6) -> str:
    """Return the beginning of a text's hash."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:length]


def make_allowed_name(name: str, taken: Collection[str] = ()) -> str:
    """Return a name that both agents allow."""
    plain = re.sub("[^a-z0-9]+", "-", name.lower()).strip("-")
    if not plain[:1].isalpha() or RESERVED.fullmatch(plain):
        plain = f"app-{plain}".rstrip("-")
    return f"{plain[: LONGEST_NAME - 7]}-{digest(name)}" if len(plain) > LONGEST_NAME or plain in taken else plain
