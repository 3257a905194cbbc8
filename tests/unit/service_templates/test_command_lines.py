"""A service keeps the command lines of its template. After the migrations, today's program takes those of every release."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import pytest

from osvc_ha import PROGRAM
from osvc_ha.admin.install.migrations.m010_backup_tasks import rewrite_backup_lines
from osvc_ha.cli.tree import group
from tests.support.inputs.released import unpack

# A call ends with the value, with the quotes of a shell around it, or where the next command begins.
CALL = re.compile(rf"""(?:'[^']*{PROGRAM} ([^']*)'|"[^"]*{PROGRAM} ([^"]*)"|{PROGRAM} (.*?)(?: && |$))""")
TASK = f'{PROGRAM} redis backup --service {{namespace}}/{{kind}}/{{name}} --to {{env.backup_dir}} "--command={{env.backup_command}}"'


def list_calls(template: Any, is_migrated: bool = True) -> Iterator[list[str]]:
    """Yield the arguments of each call of osvc-ha in a template."""
    rewritten = rewrite_backup_lines(template.sections) if is_migrated else {}
    for section, keywords in template.sections.items():
        for keyword, written in keywords.items():
            line = rewritten.get(f"{section}.{keyword}", written)
            calls = ["".join(call) for call in CALL.findall(line)]
            assert len(calls) == line.count(PROGRAM), line
            for call in calls:
                yield shlex.split(template.evaluated(call))


def parse(words: list[str]) -> None:
    """Raise click's error for a command, an option or a value that the program does not take."""
    command = group
    while isinstance(command, click.Group):
        _, command, words = command.resolve_command(click.Context(command), words)
    command.make_context("osvc-ha", words)


def test_todays_command_lines_are_taken(template: Any) -> None:
    """They need no migration."""
    assert rewrite_backup_lines(template.sections) == {}
    for words in list_calls(template):
        parse(words)


def test_the_command_lines_of_a_release_are_taken_after_the_migration(released: list[Any]) -> None:
    """Those of resources, triggers and tasks."""
    calls = {tuple(words) for template in released for words in list_calls(template)}
    assert len(calls) > 30
    for words in calls:
        parse(list(words))


@pytest.mark.parametrize("released", ["d596bbc"], indirect=True)
def test_without_the_migration_the_backups_would_stop(released: list[Any]) -> None:
    """So the test above can fail."""
    refused = set()
    for words in (words for template in released for words in list_calls(template, is_migrated=False)):
        try:
            parse(words)
        except click.UsageError:
            refused.add(" ".join(words[:2]))
    assert refused == {"redis backup", "mongo backup", "etcd backup"}


@pytest.mark.parametrize(
    ("line", "rewritten"),
    [
        (TASK, f'{PROGRAM} backup {{namespace}}/{{kind}}/{{name}} --here --to {{env.backup_dir}} "--command={{env.backup_command}}"'),
        ("nice osvc-ha mongo backup --keep 3 --service=prod/svc/db", "nice osvc-ha backup prod/svc/db --here --keep 3"),
        ("osvc-ha etcd backup", "osvc-ha backup {namespace}/{kind}/{name} --here"),
    ],
)
def test_a_task_keeps_what_its_user_has_changed(line: str, rewritten: str) -> None:
    """Also the name of its section, and a scope."""
    assert rewrite_backup_lines({"task#own": {"type": "host", "command@n1": line}}) == {"task#own.command@n1": rewritten}


def test_the_previous_release_takes_the_rewritten_task(tmp_path: Path) -> None:
    """The first upgraded node rewrites it for all nodes."""
    unpack("osvc_ha", tmp_path, "54c18ec7")
    (line,) = rewrite_backup_lines({"task#backup": {"command": f"{TASK} --keep 7"}}).values()
    code = "import sys; from osvc_ha.cli import backup; backup.command.make_context('backup', sys.argv[1:]); print(backup.__file__)"
    _, verb, *words = shlex.split(line)
    assert verb == "backup"
    assert subprocess.check_output([sys.executable, "-c", code, *words], cwd=tmp_path, text=True).startswith(str(tmp_path))
