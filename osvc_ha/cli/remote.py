"""--host and OSVC_HA_HOST: runs a command on a node, from a machine that is none. It runs once, whatever becomes of the connection."""

from __future__ import annotations

import os
import signal
import stat
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from osvc_ha import PROGRAM
from osvc_ha.cli import remote_words, sent
from osvc_ha.cli.remote_nodes import Login, choose_node
from osvc_ha.host import Host
from osvc_ha.machine import parcels, peers, ssh
from osvc_ha.machine.parcels import Content, Slip
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
lazy from osvc_ha.cli import remote_update

# A snapshot of a large cluster has a few megabytes.
LARGEST_FILE = 64 << 20
DISCARD_SECONDS = 5.0
# Without the last two, ssh would say that the connection is closed, and take ~. for itself.
WITH_TERMINAL = ("-t", "-o", "LogLevel=ERROR", "-e", "none")


def run_on_node(hosts: Sequence[str], words: Sequence[str]) -> int:
    """Run a command on one of these hosts with our streams, and return its exit code."""
    # CI ends a job by these. ssh must not outlive us, and a parcel not its command.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    remote_words.refuse_unfit(words, hosts)
    _refuse_backup_file(words)
    files = {f"files/{given.place}/{Path(given.value).name}": given for given in remote_words.list_sent_files(words)}
    entries: dict[str, Path | Content] = {name: _read_file(given) for name, given in files.items()}
    variables, warnings = parcels.select_variables(remote_words.list_passed_variables(words), os.environ)
    for warning in warnings:
        _say(warning)
    node = choose_node(hosts, Host())
    if node.node != hosts[0]:
        _say(f"{node.node} goes on in place of {hosts[0]}")
    project = remote_update.pack_project(words, node, _say) if words[0] == "update" else None
    if remote_words.is_import(words):
        project = remote_update.pack_new_project(words, node, _say)
    if not (entries or variables or project):
        return _run_once(node, words, words[0])
    folder = _send_parcel({**entries, **project.entries} if project else entries, project.slip if project else Slip(variables), node)
    for name, given in files.items():
        words = given.replace_value(words, str(folder / name))
    if project and words[0] == "update":
        words = remote_update.name_directory(words, folder / project.folder)
    try:
        return _run_once(node, [sent.COMMAND, sent.RUN, str(folder), *words], words[0])
    except HaError, KeyboardInterrupt:
        # A command that has begun removes it itself.
        with suppress(HaError):
            replace(node, seconds=DISCARD_SECONDS).ask(parcels.discard_parcel, folder)
        raise


def _say(line: str) -> None:
    click.echo(line, err=True)


def _refuse_backup_file(words: Sequence[str]) -> None:
    """The FILE of a restore is one of the node, as `backup --list` names it. A file of that name here is likely to be another one."""
    valued = (*remote_words.SENT, "--repository", "--as", "--backup", "--within", "--format")
    for file in remote_words.list_arguments(words, valued)[1:] if words[0] == "restore" else ():
        if os.path.isfile(file):
            raise ConfigError(f"{file}: is a file of this machine, and a restore reads one of the node; copy it there, and name that path")


def _read_file(given: remote_words.Given) -> Content:
    """A file keeps its mode, so that the node refuses a password that others could read."""
    try:
        with open(given.value, "rb") as source:
            facts = os.fstat(source.fileno())
            content = source.read(LARGEST_FILE + 1)
    except OSError as error:
        raise ConfigError(f"{given.option} {given.value}: {error.strerror}; name a file of this machine, which is then sent") from error
    if len(content) > LARGEST_FILE:
        raise ConfigError(f"{given.option} {given.value}: is larger than {LARGEST_FILE >> 20} MB; check its name")
    return Content(content, stat.S_IMODE(facts.st_mode)) if stat.S_ISREG(facts.st_mode) else Content(content)


def _send_parcel(entries: Mapping[str, Path | Content], slip: Slip, node: Login) -> Path:
    """Return the parcel's folder on the node."""
    argv = node.spell_own_command([sent.COMMAND, sent.UNPACK])
    # A pipe would fill up with what a login prints, while we still write.
    with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
        with suppress(BrokenPipeError), subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=output, stderr=errors) as child:
            assert child.stdin is not None
            try:
                parcels.write_parcel(entries, slip, child.stdin)
            except PermissionError as error:
                raise ConfigError(f"{error.filename}: {error.strerror}, so it cannot be sent; let this account read it") from error
        code = child.wait()
        output.seek(0)
        errors.seek(0)
        line = peers.find_answer(output.read().decode(errors="replace"))
        said = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
    if line is None:
        raise ApplyError(f"{node.node}: the files have not arrived, so the command was not run: {said or f'exit code {code}'}")
    return Path(peers.read_answer(line).value)


def _run_once(node: Login, words: Sequence[str], command: str) -> int:
    # A terminal there would mix the two outputs, and change the bytes of a pipe.
    has_terminal = all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr))
    try:
        code = subprocess.run(node.spell_command([PROGRAM, *words], *(WITH_TERMINAL if has_terminal else ())), check=False).returncode
    except KeyboardInterrupt:
        _say(f"! the command may go on at {node.node}; see `osvc-ha status`")
        raise
    # A container's command may end with ssh's code too.
    if code < 0 or (code == ssh.SSH_FAILED and command not in remote_words.WITH_COMMAND):
        raise peers.Unreached(f"{node.node}: the connection has failed, so the command's result is unknown; see `osvc-ha status`")
    return code
