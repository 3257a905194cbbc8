"""Decides from a command line alone where it runs, and which of its words name files.

It imports no command, because a laptop may lack what they need, and the node may have another release.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from itertools import dropwhile, pairwise, takewhile
from typing import NamedTuple

from osvc_ha.planner.errors import ConfigError

HOST = "--host"
HELP = {"-h", "--help"}
# These need no cluster.
LOCAL = ("completion", "man", "demo", "conformance")
# These run here, and reach the hosts themselves.
OF_SERVERS = ("init", "add-node", "remove-node", "replace-node")
# Programs call these for their own node. The option sends them to another one, and the variable never does.
OF_PROGRAMS = ("answer", "sent", "thaw", "hold", "receive", "prepare", "catch-up", "close-ports", "start-mesh", "resource", "watch", "node")
OF_DRBD = ("drbd fence-peer", "drbd witness", "drbd check")
# These change the very node that they run on, so no chance may choose it.
OF_ONE_NODE = (*OF_PROGRAMS, "install", "apply", "drbd", "patroni backup")
OPTIONS_OF_ONE_NODE = ("--here", "--cold")
# These take over what a directory of one node has.
IMPORTS = ("import data", "import folder", "patroni import")
# The words after their own options are those of a container's command.
WITH_COMMAND = ("exec", "run")
VARIABLE = ("--env", "-e")
VALUED_BEFORE_COMMAND = (*VARIABLE, "--user", "-u", "--workdir", "-w", "--entrypoint", "--node")

# Each table maps an option to the commands in which it names a path. "" stands for all of them.
SENT = {
    "--snapshot": ("",),
    "--settings": ("",),
    "--password-file": ("",),
    "--credentials": ("",),
    "--new": ("rotate-password", "mongo"),
    "--to": ("alerts",),
    "--ping": ("alerts",),
}
ON_NODE = {
    "--to": ("backup",),
    "--scratch": ("backup",),
    "--directory": ("restore", "drbd"),
    "--from": ("upgrade",),
    "--mount": ("drill",),
    **dict.fromkeys(("--save", "--notes", "--config-dir"), ("drbd",)),
    **dict.fromkeys(("--poke", "--runtime-dir", "--metrics-dir"), ("watch",)),
}
REFUSED = {"--html": ("",), "--out": ("snapshot",), "--status": ("snapshot",), "--config": ("snapshot",)}
REMEDIES = {"--html": "run the command on a node, and copy the page from there", "--out": "leave it out, and redirect the output"}
WITHOUT_HOST = "run the command without --host and OSVC_HA_HOST"
STANDARD_INPUT = "-"


class Given(NamedTuple):
    """Describes an option with its value. place: the index of the word that has the value. prefix: what that word has before it."""

    option: str
    value: str
    place: int
    prefix: str

    def replace_value(self, words: Sequence[str], value: str) -> list[str]:
        """Return the command line with another value."""
        return [*words[: self.place], self.prefix + value, *words[self.place + 1 :]]


def split_hosts(words: Sequence[str], variable: str) -> tuple[list[str], list[str]]:
    """Return the hosts, and the command without the option. There is no host for a command that stays here."""
    option, has_value, named = words[0].partition("=") if words else ("", "", "")
    if option != HOST:
        command = _drop_dashes(words)
        stays = not variable or _is_among(command, (*OF_PROGRAMS, *OF_DRBD)) or _is_local(command)
        return [] if stays else _parse_hosts("OSVC_HA_HOST", variable), command
    command = _drop_dashes(words[1:] if has_value else words[2:])
    hosts = _parse_hosts(HOST, named if has_value else "".join(words[1:2]))
    return [] if _is_local(command) else hosts, command


def _drop_dashes(words: Sequence[str]) -> list[str]:
    return list(dropwhile(lambda word: word == "--", words))


def _parse_hosts(origin: str, text: str) -> list[str]:
    hosts = [host.strip() for host in text.split(",")]
    if not all(host and not host.startswith("-") and host.isprintable() and " " not in host for host in hosts):
        raise ConfigError(f"{origin}={text!r}: is no list of ssh's destinations; write it like root@n1,root@n2,root@n3")
    return list(dict.fromkeys(hosts))


def _is_local(words: Sequence[str]) -> bool:
    return not words or words[0].startswith("-") or words[0] in LOCAL or bool(HELP & set(list_own_words(words)))


def _is_among(words: Sequence[str], commands: Sequence[str]) -> bool:
    return " ".join(words[:1]) in commands or " ".join(words[:2]) in commands


def list_own_words(words: Sequence[str]) -> list[str]:
    """Return the first words, which may be options of osvc-ha."""
    own = list(takewhile(lambda word: word != "--", words))
    for place, (before, word) in enumerate(pairwise(own), 1):
        if own[0] in WITH_COMMAND and not word.startswith("-") and before not in VALUED_BEFORE_COMMAND:
            return own[:place]
    return own


def is_import(words: Sequence[str]) -> bool:
    """Is it the import of the project in this directory?"""
    return list(words[:2]) == ["import", "compose"]


def is_confirmed(words: Sequence[str]) -> bool:
    """Does the command make its change?"""
    own = list_own_words(words)
    return "--yes" in own and "--dry-run" not in own


def list_given(words: Sequence[str], *options: str) -> Iterator[Given]:
    """Yield each of these options that has a value."""
    own = list_own_words(words)
    for place, word in enumerate(own):
        option, equals, value = word.partition("=")
        if option in options and equals:
            yield Given(option, value, place, f"{option}=")
        elif option in options and place + 1 < len(own):
            yield Given(option, own[place + 1], place + 1, "")


def _list_paths(words: Sequence[str], table: Mapping[str, tuple[str, ...]]) -> Iterator[Given]:
    return list_given(words, *(option for option, commands in table.items() if {"", words[0]} & set(commands)))


def list_sent_files(words: Sequence[str]) -> list[Given]:
    """Return the options whose file has to travel."""
    return [given for given in _list_paths(words, SENT) if given.value not in ("", STANDARD_INPUT)]


def list_passed_variables(words: Sequence[str]) -> list[str]:
    """Return the variables that a container is to get from this machine's environment."""
    if words[0] not in WITH_COMMAND:
        return []
    joined = (word.removeprefix("-e") for word in list_own_words(words) if word.startswith("-e"))
    return [name for name in (*(given.value for given in list_given(words, *VARIABLE)), *joined) if name and "=" not in name]


def list_arguments(words: Sequence[str], valued: Sequence[str]) -> list[str]:
    """Return the words after the command that belong to no option. valued: the options that take a value."""
    values = {given.place for given in list_given(words, *valued)}
    return [word for place, word in enumerate(words) if place and place not in values and not word.startswith("-")]


def refuse_unfit(words: Sequence[str], hosts: Sequence[str]) -> None:
    """Raise ConfigError for a command that would mean something else on a node than it does here."""
    if _is_among(words, IMPORTS) or (is_import(words) and "--deploy" in words):
        raise ConfigError(f"{' '.join(words[:2])}: takes over what one node has; log in there, and {WITHOUT_HOST}")
    options = [option for option in OPTIONS_OF_ONE_NODE if option in list_own_words(words)]
    if len(hosts) > 1 and (options or _is_among(words, OF_ONE_NODE)):
        raise ConfigError(f"{' '.join([words[0], *options])}: is about one node, and {len(hosts)} are named; choose one by --host")
    for given in _list_paths(words, REFUSED):
        raise ConfigError(f"{given.option} {given.value}: would be a file on the node; {REMEDIES.get(given.option, WITHOUT_HOST)}")
    for given in _list_paths(words, ON_NODE):
        if given.value and not os.path.isabs(given.value):
            raise ConfigError(f"{given.option} {given.value}: is a path on the node; write it from /")
