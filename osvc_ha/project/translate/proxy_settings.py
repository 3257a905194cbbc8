"""Reads the settings of a project's Traefik as that container sees them. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import Any

from .containers import Container, Mount
from .project import Kept, Project

# The settings with a path at which the import looks for a file. Any other relative path works because `working_dir` stays.
PATH_SETTING = re.compile(r"(?i)configfile|providers\.file\.(directory|filename)|certificatesresolvers\.[^.]+\.acme\.storage")
USUAL = tuple(f"{folder}/traefik.{end}" for folder in ("/etc/traefik", "/.config", ".") for end in ("toml", "yaml", "yml"))
VARIABLE = "TRAEFIK_"


def find_mount(container: Container, path: str) -> Mount | None:
    """Return the mount that has a path of the container."""
    holding = [mount for mount in container.mounts if f"{path}/".startswith(f"{mount.target.rstrip('/')}/")]
    return max(holding, key=lambda mount: len(mount.target), default=None)


def find_texts(container: Container, path: str, project: Project) -> dict[str, str]:
    """Return the text of the file at a path of the container, or of each file below it."""
    found = {target: file.text for target, file in container.files.items()}
    for mount in container.mounts:
        inside = (source for source in project.settings if f"{source}/".startswith(f"{mount.source}/"))
        found.update({mount.target.rstrip("/") + source[len(mount.source) :]: project.settings[source] for source in inside})
    return {target: text for target, text in found.items() if f"{target}/".startswith(f"{path.rstrip('/')}/")}


def read_static(container: Container, project: Project) -> dict[str, str]:
    """Return the static settings as options, with values as text, and with absolute paths."""
    settings = _read_settings(container, project)
    return {name: _resolve_path(value, container) if value and PATH_SETTING.fullmatch(name) else value for name, value in settings.items()}


def _resolve_path(path: str, container: Container) -> str:
    """Make a path absolute. Traefik's image starts in /."""
    resolved = PurePosixPath("/")
    for part in PurePosixPath(container.fields.get("working_dir") or "", path).parts:
        resolved = resolved.parent if part == ".." else resolved / part
    return str(resolved)


def _read_settings(container: Container, project: Project) -> dict[str, str]:
    """Read the settings where Traefik does: in a file, else in its options, else in its variables."""
    options = dict(_split_options(container))
    named = next((value for name, value in options.items() if name.lower() == "configfile"), "")
    for path in (_resolve_path(name, container) for name in (named, *USUAL) if name):
        text = find_texts(container, path, project).get(path)
        if text is not None:
            try:
                return dict(_flatten(project.parse(path, text), ""))
            except ValueError as error:
                raise Kept(f"its {path} cannot be read: {error}") from error
    mount = find_mount(container, USUAL[0])
    if named or (mount is not None and mount.kind == "volume"):
        raise Kept(f"its {named or '/etc/traefik'} is in no folder that the import reads")
    variables = {name[len(VARIABLE) :]: value for name, value in container.variables.items() if name.startswith(VARIABLE)}
    return options or {re.sub(r"\.(\d+)(?=\.)", r"[\1]", name.lower().replace("_", ".")): value for name, value in variables.items()}


def _split_options(container: Container) -> Iterator[tuple[str, str]]:
    words = container.words[1:] if container.words[:1] == ["traefik"] else container.words
    if container.fields.get("entrypoint") not in (None, ["traefik"]) or (words and not words[0].startswith("-")):
        raise Kept("it has an entrypoint or a command of its own")
    for word, following in zip(words, (*words[1:], "-")):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            if not equals:
                value = "true" if following.startswith("-") else following
            yield name, value


def _flatten(value: Any, name: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, Mapping) and value:
        for key, member in value.items():
            yield from _flatten(member, f"{name}.{key}".lstrip("."))
    elif isinstance(value, list) and any(isinstance(member, Mapping) for member in value):
        for number, member in enumerate(value):
            yield from _flatten(member, f"{name}[{number}]")
    elif isinstance(value, list):
        if value:
            yield name, ",".join(map(str, value))
    elif name and value in (None, {}):
        # An empty section switches its feature on.
        yield name, "true"
    elif name:
        yield name, str(value).lower() if isinstance(value, bool) else str(value)
