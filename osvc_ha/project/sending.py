"""Finds what a node needs of a Compose project that lies on a person's own machine: files, variables and images. Data stays out."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import chdir, suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.parcels import select_variables
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ConfigError
from osvc_ha.project.apply import literals, reading
from osvc_ha.project.apply.mounted import LARGEST, resolve_source
from osvc_ha.project.sent_images import Used
lazy from osvc_ha.project.records import find_record

# `$$` is a dollar.
REFERENCE = re.compile(r"\$\$|\$\{?([A-Za-z_]\w*)")
SUBSTITUTION = re.compile(r"\$\$|\$(\w+)|\$\{(\w+)(?:(:?[-+?])([^{}]*))?\}")
BARE_NAME = re.compile(r"(?m)^[ \t]*(?:export +)?(\w+)[ \t\r]*$")
NEVER = ".git"
NOT_SENT = "! not sent, as data or outside of the project's directory"


class Imported(NamedTuple):
    """Describes how the cluster reads a project. name: the project's in Compose. files: relative to its directory."""

    name: str
    files: Sequence[str]
    profiles: Sequence[str]
    containers: Sequence[str]


class Shipment(NamedTuple):
    """Holds what a node needs. entries: by their paths below the directory, each folder before what it holds. notes: for the person.

    name: the project's in Compose.
    """

    name: str
    directory: Path
    entries: dict[str, Path]
    variables: dict[str, str]
    images: list[Used]
    notes: list[str]


@answerable
def find_imported(host: Host, project: str) -> Imported | None:
    """Return how the cluster reads a project; None if it has none of this name."""
    record = find_record(project, host)
    if record is None:
        return None
    files = [os.path.relpath(file, os.path.dirname(record.compose_files[0])) for file in record.compose_files]
    return Imported(record.name, files, record.profiles, record.containers)


def find_compose_files(directory: Path, imported: Imported | None) -> list[Path]:
    """Return a directory's Compose files. Those of the import come first, so an override for development stays out."""
    usual: list[Path] = []
    with suppress(ConfigError), chdir(directory):
        usual = [directory / file for file in reading.usual_files()]
    for top in (directory, *(file.parent for file in usual[:1])):
        if imported and (top / imported.files[0]).is_file():
            return [top / file for file in imported.files if (top / file).is_file()]
    return usual


def gather_shipment(files: Sequence[Path], imported: Imported | None, host: Host, profiles: Sequence[str] = ()) -> Shipment:
    """Return what an update needs of this machine. ConfigError if Compose refuses the files, or they are another project's."""
    directory = files[0].absolute().parent.resolve()
    printed = reading.run_compose(files, imported.profiles if imported else profiles, ("config", "--format=json"), reading.SECONDS, host)
    document = json.loads(printed.replace("$$", "$"))
    if imported and not document["services"].keys() & set(imported.containers):
        raise ConfigError(f"{files[0]}: has none of the project's {', '.join(imported.containers)}; run this in the project's directory")
    written = _Written(directory, {**literals.read_env_file(directory), **host.environ})
    written.read_files(file.absolute().parent.resolve() / file.name for file in files)
    sources = (source for kind in ("configs", "secrets") for source in document.get(kind, {}).values())
    named = written.files | {Path(source["file"]) for source in sources if "file" in source}
    entries, notes = _select_entries(directory, named, document)
    variables, warnings = select_variables(written.names, host.environ)
    images = _list_images(document, imported.name if imported else document["name"])
    return Shipment(document["name"], directory, entries, variables, images, notes + warnings)


def add_data(shipment: Shipment) -> Shipment:
    """Return a shipment with all of its directory. A first import has no other copy of the folders that containers write to."""
    entries = {str(name): path for name, path in sorted(_list_tree(shipment.directory, set()))}
    notes = [note for note in shipment.notes if not note.startswith(NOT_SENT)]
    return shipment._replace(entries=entries, notes=[*notes, "! named volumes and paths outside of that directory are the node's"])


def _list_images(document: Mapping[str, Any], name_on_node: str) -> list[Used]:
    used = []
    for service, fields in document["services"].items():
        own, theirs = (fields.get("image") or f"{project}-{service}".lower() for project in (document["name"], name_on_node))
        used.append(Used(own, theirs, "build" in fields))
    # Other services may run the image that one builds.
    built = {one.name for one in used if one.is_built}
    return list(dict.fromkeys(one._replace(is_built=one.name in built) for one in used))


class _Written:
    """Collects the files and the names of the variables that Compose reads. What it prints has neither."""

    def __init__(self, directory: Path, variables: Mapping[str, str]) -> None:
        self.files: set[Path] = set()
        self.names: set[str] = set()
        self._directory = directory
        self._variables = variables

    def read_files(self, files: Iterable[Path]) -> None:
        """Read the files that are named to Compose. The paths in all of them begin at the project's directory."""
        self._read_variables(self._directory / ".env")
        for file in files:
            self._read_compose_file(file, self._directory)

    def _read_compose_file(self, file: Path, base: Path) -> None:
        if file in self.files or not file.is_file():
            return
        self.files.add(file)
        for document in literals.parse_documents(file.read_text(encoding="utf-8", errors="replace")):
            for text in literals.list_strings(document, set()):
                self.names.update(REFERENCE.findall(text))
            for entry in document.get("include") or ():
                self._read_include(entry if isinstance(entry, dict) else {"path": entry}, base)
            for fields in _list_mappings(document, set()):
                self._read_fields(fields, base)

    def _read_include(self, entry: Mapping[str, Any], base: Path) -> None:
        files = self._locate_all(entry.get("path"), base)
        for top in self._locate_all(entry.get("project_directory"), base) or [file.parent for file in files[:1]]:
            self._read_variables(top / ".env")
            for file in files:
                self._read_compose_file(file, top)

    def _read_fields(self, fields: Mapping[str, Any], base: Path) -> None:
        """Every mapping is asked, because an anchor may bring these keys from anywhere."""
        for file in self._locate_all(fields.get("env_file"), base) + self._locate_all(fields.get("label_file"), base):
            self._read_variables(file)
        if isinstance(extended := fields.get("extends"), dict):
            for file in self._locate_all(extended.get("file"), base):
                self._read_compose_file(file, file.parent)
        self.names.update(_list_passed_names(fields.get("environment")))

    def _read_variables(self, file: Path) -> None:
        if file.is_file():
            self.files.add(file)
            text = file.read_text(encoding="utf-8-sig", errors="replace")
            self.names.update(REFERENCE.findall(text), BARE_NAME.findall(text))

    def _locate_all(self, value: Any, base: Path) -> list[Path]:
        """value: a path, or a list of paths or of mappings with one."""
        entries = (entry.get("path") if isinstance(entry, dict) else entry for entry in (value if isinstance(value, list) else [value]))
        paths = (_fill_in(entry, self._variables) for entry in entries if isinstance(entry, str))
        return [Path(os.path.normpath(base / path)) for path in paths if path and "\0" not in path]


def _list_mappings(node: Any, seen: set[int]) -> Iterator[Mapping[str, Any]]:
    if isinstance(node, (dict, list)) and id(node) not in seen:
        seen.add(id(node))
        if isinstance(node, dict):
            yield node
        for member in node.values() if isinstance(node, dict) else node:
            yield from _list_mappings(member, seen)


def _list_passed_names(environment: Any) -> Iterator[str]:
    """Yield the variables that are named without a value, by a service, a secret or a config."""
    if isinstance(environment, dict):
        for fields in _list_mappings(environment, set()):
            yield from (name for name, value in fields.items() if value in ("", "null", "~"))
    elif environment:
        yield from (text for text in literals.list_strings(environment, set()) if "=" not in text)


def _fill_in(text: str, variables: Mapping[str, str]) -> str:
    """Return a path with the values of its variables, as Compose makes it."""

    def substitute(match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        operator = match[3] or ""
        value = variables.get(match[1] or match[2])
        is_set = bool(value) if operator.startswith(":") else value is not None
        if operator.endswith("+"):
            return match[4] if is_set else ""
        return match[4] if operator.endswith("-") and not is_set else value or ""

    filled = SUBSTITUTION.sub(substitute, text)
    # A default may have a variable of its own.
    return SUBSTITUTION.sub(substitute, filled) if "${" in filled else filled


def _select_entries(directory: Path, named: set[Path], document: Mapping[str, Any]) -> tuple[dict[str, Path], list[str]]:
    """Return the entries, and notes on what stays here. named: the files that Compose reads itself."""
    mounts = [mount for service in document["services"].values() for mount in service.get("volumes", ()) if mount["type"] == "bind"]
    mounted = {path for mount in mounts if (path := Path(os.path.normpath(mount["source"]))).is_relative_to(directory)}
    data = _find_data(directory, mounts, document)
    writable = [str(path) for path in data if not directory.is_relative_to(path)]
    entries: dict[str, Path] = {}
    left = []
    for path in sorted({Path(os.path.normpath(path)) for path in named} | mounted):
        real = Path(resolve_source(str(path), writable))
        is_data = path not in named and (real in data or any(map(real.is_relative_to, writable)))
        if not real.exists():
            continue
        if is_data or not path.is_relative_to(directory) or NEVER in path.relative_to(directory).parts:
            left.append(os.path.relpath(path, directory))
            continue
        inside = path.relative_to(directory)
        entries.update({str(parent): (directory / parent).resolve() for parent in reversed(inside.parents)})
        entries.update((str(inside / name), found) for name, found in _list_tree(real, data))
    notes = [f"{NOT_SENT}: {', '.join(left)}"] if left else []
    return dict(sorted(entries.items(), key=lambda entry: Path(entry[0]).parts)), notes


def _find_data(directory: Path, mounts: Sequence[Mapping[str, Any]], document: Mapping[str, Any]) -> set[Path]:
    """Return the real paths of what containers write to, except single small files."""
    sources = [mount["source"] for mount in mounts if not mount.get("read_only")]
    devices = ((volume or {}).get("driver_opts", {}).get("device") for volume in document.get("volumes", {}).values())
    paths = {(directory / source).resolve() for source in (*sources, *filter(None, devices))}
    return {path for path in paths if not (path.is_file() and path.stat().st_size <= LARGEST)}


def _list_tree(top: Path, data: set[Path]) -> Iterator[tuple[Path, Path]]:
    """Yield the name and the path of a file, or of a folder and all below it. Sockets and pipes are left out."""
    waiting = [top]
    while waiting:
        path = waiting.pop()
        if path.is_symlink() or path.is_file() or path.is_dir():
            yield path.relative_to(top), path
        if path.is_dir(follow_symlinks=False):
            waiting += (inner for inner in path.iterdir() if inner.name != NEVER and inner not in data)
