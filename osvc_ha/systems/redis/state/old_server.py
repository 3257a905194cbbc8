"""What a Redis in a container runs with, and how a member gets the same. Pure.

Its settings are compared with those of a bare server of the same image. So it does not matter whether a file, the command, an entrypoint
or a client has set them.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from .firstconfig import quoted

# A member has its own, or they lead to the old container's files or address.
REPLACED = re.compile(
    r"(?:bind|tls-|unixsocket|syslog-|min-(?:replicas|slaves)|(?:replica|slave)-(?:announce|priority)).*|(?:master|primary)(?:auth|user)"
    r"|port|dir|logfile|pidfile|aclfile|requirepass|daemonize|supervised|protected-mode|(?:replica|slave)of|appendonly|locale-collate"
)
# Their value is a list of words.
LISTS = re.compile("save|client-output-buffer-limit|oom-score-adj-values|latency-tracking-info-percentiles|shutdown-on-sig.*")
NAME = re.compile(r"\w[\w.-]*\Z", re.ASCII)
PLAIN = re.compile(r"[\w./:+-]+\Z", re.ASCII)
PASSWORD = re.compile(r"""requirepass[ =\n]+(?:"(.*?)"|'(.*?)'|(\S+))""")
USER = re.compile(r"^(?:--)?user[ \n]+(\S+)|(?<!\S)>(\S+)", re.MULTILINE)
SECRET_VARIABLE = re.compile(r"\A\w*(?:PASS|AUTH|SECRET)\w*=(.+)", re.IGNORECASE | re.DOTALL)
FILE = re.compile(r"\A\w+_FILE=(/\S+)|(?:aclfile|include)[ \n]+[\"']?(/[^\s\"']+)|(/[^\s\"'=]+\.conf)\b")


class Module(NamedTuple):
    """Describes a loaded module. path: "" or its name for one that is built in, and "" before Redis 7."""

    name: str
    path: str
    args: Sequence[str]


class Told(NamedTuple):
    """Holds what a server says of itself. users: the lines of ACL LIST. commands: the names that it lists."""

    facts: Mapping[str, str]
    settings: Mapping[str, str]
    users: Sequence[str]
    modules: Sequence[Module]
    commands: Sequence[str]


def list_files(texts: Iterable[str]) -> Iterator[str]:
    """Yield the files in the container that may have its password."""
    return (next(filter(None, match.groups())) for text in texts for match in FILE.finditer(text))


def list_logins(words: Sequence[str], files: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield each (user, password) that a container's command, variables and files have. Only the import logs in with them."""
    yield "", ""
    for text in ("\n".join(words), *files):
        yield from (("", next(filter(None, match.groups()), "")) for match in PASSWORD.finditer(text))
        user = ""
        for name, password in USER.findall(text):
            user = name or user
            yield from [(user, password)] if password else ()
    yield from (("", second) for first, second in zip(words, words[1:]) if first == "--requirepass")
    yield from (("", match[1]) for match in map(SECRET_VARIABLE.match, words) if match)
    yield from (("", text.strip()) for text in files if len(text.split()) == 1)


def list_obstacles(old: Told, login: str) -> Iterator[str]:
    """Yield why the server cannot be adopted. login: our user."""
    if old.facts["role"] != "master" or old.facts.get("connected_slaves", "0") != "0" or old.facts.get("cluster_enabled", "0") != "0":
        yield "it has a replication of its own; leave one server without replicas"
    if old.settings.get("tls-port", "0") != "0":
        yield "its clients may use TLS, which a member would not offer them; remove tls-port"
    if any(line.split()[1] == login for line in old.users):
        yield f"it has a user {login}, and osvc_ha needs that name; rename the user"
    yield from (f"its file {name} has an unusual name; rename it" for name in list_parts(old) if not NAME.match(name))


def list_parts(old: Told) -> list[str]:
    """Return the entries of its directory that the server would load. A file of the other kind may be from an earlier configuration."""
    settings = old.settings
    return [settings.get("appenddirname", settings["appendfilename"]) if settings["appendonly"] == "yes" else settings["dbfilename"]]


def write_modules(old: Told) -> list[str]:
    """Return the directives that load its modules."""
    return [
        " ".join(("loadmodule", *map(_quote, (module.path, *module.args))))
        for module in old.modules
        if module.path not in ("", module.name)
    ]


def write_directives(old: Told, bare: Told) -> list[str]:
    """Return what a server of the image needs to be like the old one. bare: one that has only ``write_modules``."""
    differing = {name: value for name, value in sorted(old.settings.items()) if value != bare.settings.get(name)}
    lines = [line for name, value in differing.items() if NAME.match(name) and not REPLACED.fullmatch(name) for line in _write(name, value)]
    disabled = [f'rename-command {_quote(name)} ""' for name in sorted({*bare.commands} - {*old.commands})]
    return [*write_modules(old), *lines, *disabled, *(user for user in old.users if user.isprintable())]


def _write(name: str, value: str) -> list[str]:
    words = value.split() if LISTS.fullmatch(name) and value else [value]
    # Before Redis 7, a line has one class of clients.
    size = 4 if name == "client-output-buffer-limit" else len(words)
    return [" ".join((name, *map(_quote, words[first : first + size]))) for first in range(0, len(words), size)]


def _quote(word: str) -> str:
    return word if PLAIN.match(word) else json.dumps(word) if word.isascii() and word.isprintable() else quoted(word)
