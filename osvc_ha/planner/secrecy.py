"""Finds secrets in what people write, and removes known secrets from a text. Pure.

A secret that could be an ordinary word, such as ``redis``, is removed only where a login is quoted. Gaps everywhere else would damage
the output, and would show what the password is.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Collection, Iterable, Iterator
from urllib.parse import quote, quote_plus

HIDDEN = "<not shown>"
# From this length on, a secret is no word, name or JSON key of ours.
LONG = 16
_NAME = r"(?:pass(?:word|wd|phrase)?|pwd|secret|token|key|credentials?)"
_VALUE = r"""(?:'([^'\n]{1,999})'|"([^"\n]{1,999})"|([^\s'";&]+))"""
# What stands before a secret in a command line or a configuration. These patterns are compiled at their first use.
_EMBEDDED = (
    rf"""(?i)(?:{_NAME}["']?[ \t]*[=:][ \t]*|-{_NAME}[ \t]+(?!-)|\bsecret[ \t]+(?=")|\b(?:Bearer|Authorization: Basic|sshpass -p) ?)"""
    rf"""{_VALUE}|(?:\s-u|--user)[ =]?["']?[^\s:'"]{{1,99}}:([^\s'"]+)|://[^\s/:@]{{0,99}}:([^\s@/]{{1,999}})@"""
)
# What stands before a password where a server or a library quotes a login.
_LOGIN = (
    r"""((?i:password|passwd|secret|token)["']?(?:=|: ?b?(?=["']))["']?|PASSWORD E?'|://[^\s/:@]{0,99}:|(?:\s-u|--user)[ =][^\s:]{1,99}:"""
    r"""|\b(?:AUTH|Bearer|requirepass|masterauth|sentinel-pass|auth-pass)["']?,? (?:with args beginning with: )?"""
    r"""(?:[^\s]{1,99} )??b?["'`]?)"""
)
_JSON_STRING = r'("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?'
_PRIVATE_KEY = r"PRIVATE KEY-----([A-Za-z0-9+/=\s]+)"


def embedded(text: str) -> Iterator[str]:
    """Yield the secrets in a command line, a URL or a configuration. A path and a shell's variable only say where a secret is."""
    for found in re.finditer(_EMBEDDED, text):
        value = found[found.lastindex or 0]
        if not value.startswith(("/", "$")):
            yield value


def in_key_file(text: str) -> Iterator[str]:
    """Yield the secrets in a file of keys or variables: each line that is one word, and each value with the name of a secret."""
    if "-----BEGIN " in text:
        yield from private_keys(text)
        return
    yield from embedded(text)
    yield from re.findall(r"""(?m)^[ \t"'-]*([\w+/.~][\w+/.~-]*=*)[ \t"']*$""", text)


def private_keys(text: str) -> Iterator[str]:
    """Yield the lines of the private keys in a PEM text."""
    return (line for body in re.findall(_PRIVATE_KEY, text) for line in body.split() if len(line) >= LONG)


def in_document(document: object, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield (dotted path, secret) for the secrets in parsed JSON or YAML."""
    if isinstance(document, dict):
        for key, value in document.items():
            yield from in_document(value, f"{path}.{key}" if path else str(key))
    elif isinstance(document, list):
        for value in document:
            yield from in_document(value, path)
    elif isinstance(document, str) and document:
        named = re.search(rf"(?i){_NAME}\Z", path) and not document.startswith("/")
        yield from ((path, secret) for secret in ((document,) if named else embedded(document)))


class Filter:
    """Removes these secrets. names: of nodes and services; a short secret that is part of one counts as an ordinary word."""

    def __init__(self, secrets: Iterable[str], names: Collection[str] = ()) -> None:
        known = set(secrets)
        words = {secret for secret in known if len(secret) < LONG and (_is_ordinary(secret) or any(secret in name for name in names))}
        self._forms = sorted({form for secret in known - words for form in _forms(secret)}, key=lambda form: (-len(form), form))
        self._words = sorted(words, key=lambda word: (-len(word), word))

    def __call__(self, text: str) -> str:
        """Return the text without the secrets. JSON stays valid, and keeps its layout and its numbers."""
        plain = self._plain(text)
        if (plain != text or "\\" in text) and _is_json(text):
            return re.sub(_JSON_STRING, self._json_string, text)
        return plain

    def _plain(self, text: str) -> str:
        for form in self._forms:
            text = text.replace(form, HIDDEN)
        for word in self._words:
            if word in text:
                text = re.sub(rf"{_LOGIN}{re.escape(word)}(?![\w/-]|\.\w)", rf"\1{HIDDEN}", text)
        return text

    def _json_string(self, found: re.Match[str]) -> str:
        value = json.loads(found[1])
        colon = found[2] or ""
        cleaned = value if colon and len(value) < LONG else self._plain(value)
        return found[0] if cleaned == value else json.dumps(cleaned) + colon


def _is_ordinary(secret: str) -> bool:
    """Could a message have this text for another reason?"""
    mixed = re.search(r"[A-Za-z]", secret) and re.search(r"[^A-Za-z_./: -]", secret)
    return len(secret) < 6 or not (mixed or (len(secret) >= 12 and secret.isalnum()))


def _forms(secret: str) -> set[str]:
    """Return a secret as Python, JSON, URLs, SQL, shells, HAProxy's checks and HTTP's logins write it."""
    raw = secret.encode(errors="replace")
    escaped = {repr(secret)[1:-1], repr(secret + '"')[1:-2], repr(raw)[2:-1], repr(raw + b'"')[2:-2]}
    escaped |= {json.dumps(secret)[1:-1], json.dumps(secret, ensure_ascii=False)[1:-1]}
    quoted = {secret.replace("\\", "\\\\").replace("'", "''"), secret.replace("'", "''"), secret.replace("'", "'\"'\"'")}
    # In base64, the letters depend on how many bytes come before. The letters at both ends depend on the neighbours too.
    coded = {base64.b64encode(raw[skip : len(raw) - (len(raw) - skip) % 3]).decode() for skip in range(3)}
    coded = {form for form in (*coded, base64.b64encode(raw).decode(), raw.hex()) if len(form) >= 8}
    return {secret, " ".join(secret.split()), quote(raw), quote(raw, safe=""), quote_plus(raw), *escaped, *quoted, *coded}


def _is_json(text: str) -> bool:
    try:
        return text.lstrip().startswith(("{", "[")) and json.loads(text) is not None
    except (ValueError, RecursionError):
        return False
