"""Decides which text may stand in a file for git. In doubt a text is a secret, which costs nothing but readability. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import List

from osvc_ha.planner.secrecy import HIDDEN, embedded

NAME = re.compile(r"(?i)pass|pwd|(?<![a-z])pw\b|secret|token|key|salt|cred|auth|private|dsn|hash|webhook|cookie|licen[sc]e")
# A long mix of letters and digits, the hash of a password, or a key.
RANDOM = re.compile(
    r"(?<![A-Za-z0-9])(?=[A-Za-z]*\d)(?=\d*[A-Za-z])[A-Za-z0-9]{16}|\$(?:apr1|2[aby]|[156y]|argon2)\w*\$|\{SHA\}|PRIVATE KEY"
)
# The clients of Redis and MySQL, and Redis itself.
OPTION = re.compile(r"(?:(?<!\S)(?:-a|--requirepass|--masterauth)\s+|(?<!\S)-p)(?![\"']?\$)\S")
SHORTEST = 4


def secrets_among(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield the secrets in variables."""
    for name, value in variables.items():
        whole = NAME.search(name) and not value.startswith("/") and value.lower() not in ("true", "false")
        yield from (secret for secret in ((value,) if whole else embedded(value)) if len(secret) >= SHORTEST)


class Secrets:
    """Knows the secrets that one container may have."""

    def __init__(self, known: Iterable[str]) -> None:
        self._known = set(known)

    def within(self, text: str) -> bool:
        """May a text have a secret in it?"""
        return bool(any(embedded(text)) or RANDOM.search(text) or OPTION.search(text) or any(secret in text for secret in self._known))

    def hidden(self, words: Sequence[str]) -> List[str]:
        """Return a command without the words that may have a secret, or that follow an option for one."""
        announced = (re.fullmatch(r"-[\w.-]+", before) and (NAME.search(before) or before in ("-a", "-p", "-u")) for before in ("", *words))
        return [HIDDEN if secret or self.within(word) else word for word, secret in zip(words, announced)]
