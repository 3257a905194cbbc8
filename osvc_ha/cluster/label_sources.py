"""The places with labels: the [env] section of a service, --label in a container resource's run_args, a running container. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from osvc_ha.cluster.alphabets import LONGEST_NAME, NAME, shown
from osvc_ha.cluster.containers import RESOURCE_PREFIX, Container, arguments
from osvc_ha.cluster.label_options import DNS_OPTIONS, DNS_PREFIX, OPTIONS, PREFIX
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.references import MOST_ADDED_IN_ALL
from osvc_ha.cluster.types import Object, Sections, filled
from osvc_ha.planner.errors import ConfigError

# Misspelt labels: ``osvc.L4.check``, ``osvc-l4.port``, ``osvc.14.port``.
#
# They must not be ignored in silence: without its misspelt check, a listener for Redis is a plain TCP port that sends writes to replicas.

# Characters that look alike: 14 is l4.
_ALIKE = str.maketrans("1i0", "llo")
_BETWEEN = re.compile(r"[\W_]+")
_WORDS = re.compile(r"[\s'\"=]+")
OURS = "osvc"
# The longest misspelt prefix: ``osvc.l4.`` with a few separators more.
LONGEST_FAMILY = 14
# Shorter options (sni) are near too many other words.
LEAST_NEAR = 4
# Labels of other programs, for HTTP, and not l4 misspelt.
OTHERS = frozenset({"osvcl7"})


def is_near(word: str, other: str) -> bool:
    """Do they differ by one letter at most: another, one more, one less, or two neighbours that changed places?"""
    if word == other:
        return True
    at = next((place for place, (a, b) in enumerate(zip(word, other)) if a != b), min(len(word), len(other)))
    swapped = word[at : at + 2][::-1] == other[at : at + 2] and word[at + 2 :] == other[at + 2 :]
    return swapped or word[at + 1 :] in (other[at + 1 :], other[at:]) or word[at:] == other[at + 1 :]


@lru_cache(maxsize=10_000)
def meant(key: str, prefix: str, options: tuple[str, ...]) -> str:
    """Return the label that was probably meant by ``key``; empty when ``key`` is right, or no label of ours."""
    if key.startswith(prefix):
        return ""
    bare = key.partition("@")[0]
    if bare.lower().startswith(prefix):
        return prefix + (_option(bare[len(prefix) :], options) or bare[len(prefix) :])
    family = _squashed(prefix)
    for cut in range(min(len(bare), LONGEST_FAMILY), len(OURS) - 1, -1):
        front = _squashed(bare[:cut])
        rest = bare[cut:]
        apart = not (bare[cut - 1] + rest[:1]).isalnum() or rest in options
        if apart and is_near(front, family) and front not in OTHERS and _option(rest, options):
            return prefix + _option(rest, options)
    # ``osvc.port``: the prefix is not complete.
    option = bare[len(OURS) + 1 :]
    return prefix + option if bare.lower() == f"{OURS}.{option}" and option in options else ""


@lru_cache(maxsize=20_000)
def may_hold(text: str, prefix: str, options: tuple[str, ...]) -> bool:
    """Can this text, of keys and arguments, contain a misspelt label? Cached, because most objects do not change."""
    return any(meant(word, prefix, options) for word in _WORDS.split(text))


def _option(rest: str, options: tuple[str, ...]) -> str:
    """Convert ``_read_check`` to ``read.check``; empty when it does not end with an option, perhaps misspelt."""
    words = [word for word in _BETWEEN.split(rest) if word]
    for number in range(len(words)):
        last = "_".join(words[number:]).lower()
        near = (option for option in options if len(option) >= LEAST_NEAR and is_near(option, last))
        option = last if last in options else next(near, "")
        if option:
            return ".".join([*(["-".join(words[:number])] if number else []), option])
    return ""


def _squashed(text: str) -> str:
    return _BETWEEN.sub("", text.lower()).translate(_ALIKE)


# Of all our labels: osvc.l4., osvc.dns.
FAMILY = "osvc."
MAIN = "main"


class Labelled(NamedTuple):
    """The labels of one source.

    who: its name in messages. listener: the name of the listener whose labels name none. group: the default Sentinel group.
    misspelt: misspelt label -> the right one.
    """

    path: str
    who: str
    source: str
    listener: str
    group: str
    labels: Mapping[str, str]
    misspelt: Mapping[str, str] = {}

    def __hash__(self) -> int:
        # The labels are dictionaries, which have no hash; equality still compares them.
        return hash((self.path, self.source))

    def correction(self, label: str) -> str:
        """Return the message about a misspelt one."""
        right = self.misspelt[label]
        if label.startswith("[") and right not in self.labels:
            return f"{shown(label)} is ignored there; write {right} in [env]"
        return (
            f"{shown(label)} is ignored, because {right} is set; remove {shown(label)}"
            if right in self.labels
            else f"{shown(label)} is ignored; write {right}"
        )


class Family(NamedTuple):
    """Labels of one purpose: their prefix and their options."""

    prefix: str
    options: tuple[str, ...]

    def sort(self, labels: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
        """Return its labels, and the misspelt ones -> the right one."""
        misspelt = {label: meant(label, self.prefix, self.options) for label in labels}
        return {key: value for key, value in labels.items() if key.startswith(self.prefix)}, {
            key: is_ for key, is_ in misspelt.items() if is_
        }

    def misplaced(self, owner: Object) -> Iterator[tuple[str, str]]:
        """Map labels in other sections than [env] to the right one."""
        for section, key in owner.misplaced_labels:
            is_ = key if key.startswith(self.prefix) else meant(key, self.prefix, self.options)
            if is_:
                yield f"[{section}] {key}", is_

    def may_be_in(self, text: str) -> bool:
        """Does a text contain any of them, or a misspelt one?"""
        return self.prefix in text or may_hold(text, self.prefix, self.options)


FAMILIES = {prefix: Family(prefix, tuple(options)) for prefix, options in ((PREFIX, OPTIONS), (DNS_PREFIX, DNS_OPTIONS))}


def is_ours(text: str) -> bool:
    """Is it a label of osvc_ha, perhaps misspelt, or a text that contains one?"""
    return text.startswith(FAMILY) or any(family.may_be_in(text) for family in FAMILIES.values())


MOST_REMEMBERED = 2048
# (path, prefix) -> a copy of the config that was read last, and its sources and problems.
_LAST_SOURCES: dict[tuple[str, str], tuple[Sections, tuple[list[Labelled], list[Problem]]]] = {}


def sources_of(owner: Object, prefix: str = PREFIX) -> tuple[list[Labelled], list[Problem]]:
    """Return every source of one object with a label of that prefix, or a misspelt one: [env] first, then resources by name."""
    # Most configs are the same from one reading of the cluster to the next, and comparing one takes a fiftieth of reading its labels.
    config, found = _LAST_SOURCES.get((owner.path, prefix), (None, ([], [])))
    if config != owner.config:
        if len(_LAST_SOURCES) >= MOST_REMEMBERED:
            _LAST_SOURCES.clear()
        found = _read_sources(owner, FAMILIES[prefix])
        _LAST_SOURCES[owner.path, prefix] = {name: dict(keys) for name, keys in owner.config.items()}, found
    return list(found[0]), list(found[1])


def _read_sources(owner: Object, family: Family) -> tuple[list[Labelled], list[Problem]]:
    sources: list[Labelled] = []
    problems: list[Problem] = []
    if not family.may_be_in(owner.label_text):
        return sources, problems
    if owner.env and not owner.referable:
        why = f"its references add more than {MOST_ADDED_IN_ALL} characters, so none is filled in; shorten the values in [env]"
        problems.append(Problem(shown(owner.path), "env", f"service {shown(owner.path)}: {why}"))
    sources.extend(_source(owner, "env", owner.env, family))
    for rid in sorted(owner.config):
        if rid.startswith(RESOURCE_PREFIX):
            for keyword, args in sorted(owner.config[rid].items()):
                args = filled(args, owner) if "{" in args else args
                if keyword.partition("@")[0] != "run_args" or not family.may_be_in(args):
                    continue
                try:
                    sources.extend(_source(owner, rid, _labels_in(keyword, args, family), family))
                except ConfigError as error:
                    problems.append(Problem(shown(owner.path), shown(keyword), f"service {shown(owner.path)}, {shown(rid)}: {error}"))
    return sources, problems


def _labels_in(keyword: str, args: str, family: Family) -> dict[str, str]:
    if keyword != "run_args":
        what = "all nodes have the same listeners" if family.prefix == PREFIX else "all nodes have the same names"
        raise ConfigError(f"{shown(keyword)} has labels for some nodes only, but {what}; use run_args or [env]")
    try:
        found = dict(label_args(arguments(args)))
    except ValueError as error:
        raise ConfigError(f"run_args cannot be split into words ({error}), so its labels are ignored; check the quotes") from error
    if family.prefix in args and not any(family.prefix in key for key in found):
        # Such as a non-breaking space from a web page: it separates no words, for the agent and the engine either.
        raise ConfigError(f"run_args has {family.prefix}* in no label; write --label {family.prefix}<option>=<value> with plain spaces")
    return found


def source_of_container(container: Container) -> Labelled | None:
    """Return the labels of a container that OpenSVC did not start; None when it has none of ours."""
    labels, misspelt = FAMILIES[PREFIX].sort(container.labels)
    who = f"container {container.name}"
    return Labelled(container.path, who, "container", MAIN, container.name, labels, misspelt) if labels or misspelt else None


def _source(owner: Object, source: str, found: Mapping[str, str], family: Family) -> Iterator[Labelled]:
    labels, misspelt = family.sort(found)
    if source == "env":
        # Other values refer to it, so it is an ordinary value of the service.
        misspelt = {key: is_ for key, is_ in misspelt.items() if not _is_referred_to(key, owner)}
        misspelt.update(family.misplaced(owner))
    if not labels and not misspelt:
        return
    path = shown(owner.path)
    if source == "env":
        who = f"service {path}"
        listener = MAIN
    else:
        # Named after the resource: two containers of one service may each have a listener without a name.
        who = f"service {path}, {shown(source)}"
        listener = listener_of(source)
    values = {label: filled(value, owner) if "{" in value else value for label, value in labels.items()}
    yield Labelled(owner.path, who, source, listener, owner.name, values, misspelt)


def unquoted(value: str) -> str:
    """Return the value without quotes around it, as agent 3 reads a config.

    Agent 2.1 leaves the quotes, and no option has any in its value.
    """
    text = value.strip(" ")
    return text[1:-1].strip(" ") if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def listener_of(rid: str) -> str:
    """Return the name of a resource's listener whose labels name none: ``container-1``."""
    return "".join(character if character in NAME else "-" for character in rid)[:LONGEST_NAME]


def _is_referred_to(key: str, owner: Object) -> bool:
    reference = f"{{env.{key.partition('@')[0]}}}"
    return any(reference in value for keys in owner.config.values() for value in keys.values())


def label_args(words: list[str], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the labels with that prefix among a container's arguments: --label k=v, --label=k=v, -l k=v, -lk=v."""
    following = iter(words)
    for word in following:
        if word in ("--label", "-l"):
            label = next(following, "")
        elif word.startswith("--label="):
            label = word[len("--label=") :]
        elif word.startswith("-l") and len(word) > 2:
            label = word[2:].lstrip("=")
        else:
            continue
        key, _, value = label.partition("=")
        if key and key.startswith(prefix):
            yield key, value
