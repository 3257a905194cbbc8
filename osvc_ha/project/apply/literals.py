"""Reads what a project's files say before Compose fills in the variables."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from osvc_ha.planner.errors import ConfigError

# It makes only strings, lists and mappings, whatever tags they have.
LOADER = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
DEEPEST = 100
DEFAULT = re.compile(r"\$\{\w+(?::?-([^{}]*))?\}")
ASSIGNMENT = re.compile(r"""(?m)^[ \t]*(?:export +)?([\w.-]+)[ \t]*[=:][ \t]*(?:"((?:\\.|[^"\\])*)"|'([^']*)'|(.*?)(?: +#.*)?[ \t]*$)""")


def parse_documents(text: str) -> list[Any]:
    """Return the documents of a YAML text. ConfigError names the line of a mistake."""
    try:
        _refuse_deep_nesting(text)
        return [document for document in yaml.load_all(text, LOADER) if document]
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        raise ConfigError(f"line {mark.line + 1 if mark else 1}: {getattr(error, 'problem', 'is no YAML')}; correct it") from None


def _refuse_deep_nesting(text: str) -> None:
    """The loader in C has no limit, and would overflow its stack."""
    depth = 0
    for event in yaml.parse(text, LOADER):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1
        if depth > DEEPEST:
            line = event.start_mark.line + 1 if event.start_mark else 1
            raise ConfigError(f"line {line}: is nested more than {DEEPEST} levels deep; check its brackets")


def read_with_includes(files: Iterable[Path]) -> list[Any]:
    """Return the documents of these files, and of those that they include or extend. A remote one is left out."""
    waiting = list(files)
    found = dict[Path, list[Any]]()
    while waiting:
        if (file := waiting.pop().resolve()) not in found and file.is_file():
            with suppress(OSError, ValueError, AttributeError, ConfigError):
                found[file] = parse_documents(file.read_text(encoding="utf-8"))
                waiting += (file.parent / DEFAULT.sub(r"\1", name) for document in found[file] for name in _list_named_files(document))
    return [document for documents in found.values() for document in documents]


def _list_named_files(document: Mapping[str, Any]) -> Iterator[str]:
    for entry in document.get("include") or ():
        yield from list_strings(entry.get("path", ()) if isinstance(entry, dict) else entry, set())
    for service in (document.get("services") or {}).values():
        if isinstance(service, dict) and isinstance(service.get("extends"), dict):
            yield service["extends"].get("file", "")


def list_strings(node: Any, seen: set[int]) -> Iterator[str]:
    """Yield the values in parsed YAML. seen: the nodes that were read, because an anchor may be used many times."""
    if isinstance(node, str):
        yield node
    elif id(node) not in seen:
        seen.add(id(node))
        for member in node.values() if isinstance(node, dict) else node:
            yield from list_strings(member, seen)


def list_values(texts: Iterable[str]) -> set[str]:
    """Return each text as Compose prints it, and the value of each NAME=VALUE."""
    return {form.replace("$$", "$") for text in texts for form in (text, text.partition("=")[2])}


def list_literals(documents: list[Any]) -> set[str]:
    """Return all that Compose can print without the value of a variable: also the defaults, and the words of a command."""
    texts = {"$$".join(DEFAULT.sub(r"\1", piece) for piece in text.split("$$")) for text in list_strings(documents, set())}
    for text in [text for text in texts if " " in text]:
        with suppress(ValueError):
            texts.update(shlex.split(text))
    # The short form of extra_hosts is NAME:ADDRESS.
    return list_values(texts) | {text.partition(":")[2] for text in texts}


def read_env_file(directory: Path) -> dict[str, str]:
    """Return the variables of .env as they are written. A JSON file and an older Compose do not list them."""
    with suppress(OSError):
        text = (directory / ".env").read_text(encoding="utf-8-sig", errors="replace")
        return {name: "".join(values) for name, *values in ASSIGNMENT.findall(text)}
    return {}
