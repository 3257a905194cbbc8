"""DRBD's configuration: as the files have it (``drbdadm dump``), and as the kernel runs it (``drbdsetup show``). Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from osvc_ha.planner.errors import ObserveError
from osvc_ha.systems.drbd.config import node_name

from . import Configured, OnHost

# A quoted string may hold what would end a statement (a handler's shell command); a comment ends with its line.
TOKEN = re.compile(r'\s+|#[^\n]*|"((?:\\.|[^"\\\n])*)"|([{};])|([^\s{};"#]+)')
MINOR = re.compile(r"(?:.*\bminor |/dev/drbd)([0-9]+)\Z")


@dataclass
class Section:
    """Holds ``words { statements; sections }``. A statement without a value is a flag, with the value ""."""

    words: tuple[str, ...] = ()
    values: dict[str, str] = field(default_factory=dict)
    sections: list[Section] = field(default_factory=list)

    def named(self, name: str) -> Iterator[Section]:
        """Yield the sections of this kind, in order."""
        return (section for section in self.sections if section.words[0] == name)

    def merged(self, name: str) -> dict[str, str]:
        """Return the statements of all sections of a kind; a later one wins."""
        return {key: value for section in self.named(name) for key, value in section.values.items()}


def parse_tree(text: str, source: str) -> Section:
    """Return the whole text as one section without words.

    ObserveError when the grammar is another; source: the program, for the message.
    """
    root = Section()
    stack = [root]
    words = []
    for token, quoted in _tokens(text, source):
        if quoted or token not in "{};":
            words.append(token)
        elif token == "{" and words:
            section = Section(tuple(words))
            stack[-1].sections.append(section)
            stack.append(section)
            words = []
        elif token == "}" and len(stack) > 1 and not words:
            stack.pop()
        elif token == ";":
            if words:
                stack[-1].values[words[0]] = " ".join(words[1:])
            words = []
        else:
            raise ObserveError(
                f"{source}: unexpected {token!r} after {' '.join(words) or 'nothing'!r}; this version of DRBD is not supported"
            )
    if len(stack) > 1 or words:
        raise ObserveError(f"{source}: the output ends in the middle of {' '.join(words or stack[-1].words)!r}")
    return root


def _tokens(text: str, source: str) -> Iterator[tuple[str, bool]]:
    """Words and marks in their order, each with whether it was quoted."""
    at = 0
    while at < len(text):
        found = TOKEN.match(text, at)
        if found is None:
            raise ObserveError(f"{source}: a quotation mark is not closed: {text[at : at + 40]!r}")
        at = found.end()
        quoted, mark, word = found.groups()
        if quoted is not None:
            yield quoted, True
        elif mark or word:
            yield mark or word, False


def parse_dump(text: str, name: str) -> Configured | None:
    """Return the resource of that name, with the options of ``common``, which `drbdadm dump` prints apart. None when there is none."""
    root = parse_tree(text, "drbdadm dump")
    own = _resource(root, name)
    if own is None:
        return None
    common = list(root.named("common"))
    shared = _volumes(own)
    return Configured(
        name,
        tuple(_host(node_name(section.words[1]), section, shared, own.values) for section in own.named("on") if len(section.words) > 1),
        net=_options([*common, own], "net"),
        disk=_disk([*common, own]),
        options=_options([*common, own], "options"),
        handlers=_options([*common, own], "handlers"),
    )


def parse_show(text: str, name: str) -> Configured | None:
    """Return the resource as the kernel runs it, without its defaults. Its one host is this node, named "". None when there is none."""
    own = _resource(parse_tree(text, "drbdsetup show"), name)
    if own is None:
        return None
    here = list(own.named("_this_host"))
    # DRBD 9 has options for each connection.
    parts = [own, *own.named("connection")]
    return Configured(
        name,
        tuple(_host("", section, {}, {}) for section in here),
        net=_options(parts, "net"),
        disk=_disk([own, *here, *(volume for host in here for volume in host.named("volume"))]),
        options=_options([own], "options"),
        remotes=sum(1 for part in parts for _ in part.named("_remote_host")),
    )


def _resource(root: Section, name: str) -> Section | None:
    return next((section for section in root.named("resource") if section.words[1:2] == (name,)), None)


def _options(sections: Iterable[Section], name: str) -> Mapping[str, str]:
    return {key: value for section in sections for key, value in section.merged(name).items()}


def _disk(sections: Iterable[Section]) -> Mapping[str, str]:
    """Disk options of the resource and of each volume (8.4 prints ``fencing`` in one volume only)."""
    found: dict[str, str] = {}
    for section in sections:
        found.update(section.merged("disk"))
        for volume in section.named("volume"):
            found.update(volume.merged("disk"))
    return found


def _volumes(section: Section) -> dict[str, dict[str, str]]:
    return {other.words[1]: other.values for other in section.named("volume") if len(other.words) > 1}


def _host(host: str, section: Section, shared: Mapping[str, Mapping[str, str]], outer: Mapping[str, str]) -> OnHost:
    own = _volumes(section)
    # Without a volume section, the statements of volume 0 are in the host's section, or around it.
    if not own and not shared:
        own = {"0": {**outer, **section.values}}
    numbers = sorted({*own, *shared}, key=lambda number: (len(number), number))
    volumes = [{**shared.get(number, {}), **own.get(number, {})} for number in numbers]
    minors = [MINOR.match(volume.get("device", "")) for volume in volumes]
    return OnHost(
        host,
        # ``ipv4 10.0.0.1:7789`` -> ``10.0.0.1:7789``.
        address=section.values.get("address", "").rpartition(" ")[2],
        devices=tuple(volume.get("device", "").partition(" minor ")[0] for volume in volumes),
        minors=tuple(int(found.group(1)) for found in minors if found and found.group(1).isascii() and len(found.group(1)) < 8),
        disks=tuple(volume.get("disk", "") for volume in volumes),
        node_id=section.values.get("node-id", ""),
        numbers=tuple(int(number) for number in numbers if number.isascii() and number.isdigit() and len(number) < 8),
    )
