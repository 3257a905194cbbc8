"""Decides which text may stand in a file for git. In doubt a text is a secret, which costs nothing but readability. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from osvc_ha.cluster.types import Sections
from osvc_ha.planner.secrecy import HIDDEN, Filter, embedded, in_key_file

from .project import Project

NAME = re.compile(r"(?i)pass|pwd|(?<![a-z])pw\b|secret|token|key|salt|cred|auth|private|dsn|hash|webhook|cookie|licen[sc]e")
# A long mix of letters and digits, the hash of a password, or a key.
RANDOM = re.compile(
    r"(?<![A-Za-z0-9])(?=[A-Za-z]*\d)(?=\d*[A-Za-z])[A-Za-z0-9]{16}|\$(?:apr1|2[aby]|[156y]|argon2)\w*\$|\{SHA\}|PRIVATE KEY"
)
# The clients of Redis and MySQL, and Redis itself.
OPTION = re.compile(r"(?:(?<!\S)(?:-a|--requirepass|--masterauth)\s+|(?<!\S)-p)(?![\"']?\$)\S")
UUID = re.compile(r"(?i)[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
SHORTEST = 4
# A shorter value of another container is more often a word than a secret, as in AUTH_TYPE=http.
SHORTEST_OF_OTHERS = 9


def find_secrets(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield the secrets in variables."""
    for name, value in variables.items():
        is_whole = NAME.search(name) and not value.startswith("/") and value.lower() not in ("true", "false")
        found = (value,) if is_whole else embedded(value)
        yield from (secret for secret in found if len(secret) >= SHORTEST)


def list_secrets(project: Project) -> set[str]:
    """Return the secrets that any container of a project may have."""
    found = {*find_secrets(project.variables), *(value for value in project.private if RANDOM.search(value) or UUID.search(value))}
    for source in project.document.get("secrets", {}).values():
        file = project.files.get(source.get("file"))
        text = file.text if file else project.variables.get(source.get("environment"), "")
        found.update(secret for secret in (text.strip(), *in_key_file(text)) if len(secret) >= SHORTEST)
    for fields in project.document["services"].values():
        variables = {name: value for name, value in (fields.get("environment") or {}).items() if value}
        found.update(secret for secret in find_secrets(variables) if len(secret) >= SHORTEST_OF_OTHERS)
    return found


def hide_secrets(config: Sections, secrets: Iterable[str], project: Project) -> Sections:
    """Return a config without the known secrets, also where nobody expects one: in an image, a path or a host name."""
    hide = Filter(secrets, (project.name, *project.document["services"]))
    return {rid: {key: hide(value) for key, value in keys.items()} for rid, keys in config.items()}


class Secrets:
    """Knows the secrets that one container may have."""

    def __init__(self, known: Iterable[str], project: Project) -> None:
        self._known = set(known)
        self._project = project

    def is_filled_in(self, text: str) -> bool:
        """Has a variable supplied a part of this text? Its value is kept out of git, whatever it looks like."""
        if text in ("", "true", "false"):
            return False
        if self._project.literals is None:
            return any(value in text for value in self._project.private if len(value) >= SHORTEST)
        return text not in self._project.literals

    def may_be_in(self, text: str) -> bool:
        """May a text have a secret in it?"""
        return bool(any(embedded(text)) or RANDOM.search(text) or OPTION.search(text) or any(secret in text for secret in self._known))

    def hide_words(self, words: Sequence[str]) -> list[str]:
        """Return a command without the words that may have a secret, or that follow an option for one."""
        announced = (re.fullmatch(r"-[\w.-]+", before) and (NAME.search(before) or before in ("-a", "-p", "-u")) for before in ("", *words))
        return [HIDDEN if secret or self.may_be_in(word) or self.is_filled_in(word) else word for word, secret in zip(words, announced)]
