"""Recognises a container's command that starts no server, whatever its image is. Pure.

An unknown program may start one, so only the known tools count.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath

UTILITIES = r"""
    \[\[? : awk bzip2 cat cd chgrp chmod chown cp cron crond curl cut date du echo exit export false find grep gunzip gzip head id install
    ln ls mkdir mv nc openssl printf read rm rsync sed set sleep sort stat tail tar tee test touch tr trap true umask wait wget xz zcat zstd
"""
CLIENTS = r"""
    psql pg_(dump|dumpall|restore|basebackup|isready) pgbench (create|drop)(db|user) (vacuum|reindex)db
    (redis|valkey|keydb)-(cli|benchmark) mongo(sh|dump|restore|import|export)?
    mysql(admin|check|dump|import|pump|sh|_upgrade)? mariadb(-(admin|backup|check|dump|import|upgrade))? (maria|xtra)backup
    rabbitmq(ctl|admin|-diagnostics) mc clickhouse-client influx cqlsh nodetool sqlcmd cypher-shell etcdctl rpk promtool
    elasticsearch-(certutil|keystore|setup-passwords|reset-password) kafka-(topics|configs|acls|console-producer|console-consumer)(\.sh)?
"""
TOOL = re.compile("|".join((UTILITIES + CLIENTS).split()))
SHELLS = ("sh", "bash", "ash", "dash")
# A program follows each of these words.
LEADING = ("if", "then", "elif", "else", "while", "until", "do", "done", "fi", "exec", "!", "{", "}", ")")
ASSIGNMENT = re.compile(r"\w+=")
SEPARATOR = re.compile(r"\)?[;&|(\n]+")


def runs_only_tools(words: Sequence[str], scripts: Mapping[str, str] = {}) -> bool:
    """Are all programs of an entrypoint with its command utilities, or clients of a database? scripts: path in the container -> text."""
    try:
        programs = list(_list_programs(words, scripts))
    except ValueError:
        return False
    return bool(programs) and all(TOOL.fullmatch(PurePath(program).name) for program in programs)


def _list_programs(words: Sequence[str], scripts: Mapping[str, str]) -> Iterator[str]:
    """ValueError for a script that cannot be read."""
    if not words:
        return
    operands = [word for word in words[1:] if not word.startswith("-")]
    is_shell = PurePath(words[0]).name in SHELLS and bool(operands)
    if words[0] in scripts:
        yield from _list_programs_of_script(scripts[words[0]])
    elif is_shell and operands[0] in scripts:
        yield from _list_programs_of_script(scripts[operands[0]])
    elif is_shell and any(re.fullmatch("-[a-z]*c[a-z]*", word) for word in words):
        yield from _list_programs_of_script(operands[0])
    else:
        yield words[0]


def _list_programs_of_script(script: str) -> Iterator[str]:
    for command in _split_commands(script):
        words = [word for word in command if word not in LEADING and not ASSIGNMENT.match(word)]
        if words and words[0] != "for":
            yield words[0]


def _split_commands(script: str) -> list[list[str]]:
    lines = re.sub(r"(?m)^\s*#.*|\\\n", " ", script)
    lexer = shlex.shlex(lines, posix=True, punctuation_chars="();<>|&\n")
    lexer.whitespace = " \t\r"
    lexer.whitespace_split = True
    lexer.commenters = ""
    commands: list[list[str]] = [[]]
    for word in lexer:
        if SEPARATOR.fullmatch(word):
            commands.append([])
        else:
            commands[-1].append(word)
    return commands
