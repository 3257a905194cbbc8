"""How a command finds its service, and runs on the service's other nodes."""

from __future__ import annotations

import functools
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any, Dict, List, NoReturn, Optional

import click

from osvc_ha import PROGRAM
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.ssh import SSH_FAILED, ssh_to
from osvc_ha.planner.errors import KINDS, ApplyError, ConfigError, ObserveError
from osvc_ha.planner.registry import find_systems
from osvc_ha.plugins.operations import refuse_pipe
from osvc_ha.plugins.target import Resource, Target
from osvc_ha.plugins.terminal import options, shape

PATIENCE = shape.within(180, "The time limit for each step.", click.IntRange(20, 3600))
# These options describe the node on which they were typed.
LOCAL = ("settings", "snapshot", "node", "forwarded")
# The parameter that names a file of this node. Another node gets the content.
UPLOAD = "file"
Command = Callable[..., None]


def of_service(part: str = "drill", stays: Callable[[Mapping[str, Any]], object] = lambda own: False) -> Callable[[Command], Command]:
    """Add SERVICE and the ways to its nodes. The function gets the Target, then its own options.

    The Target has the service's system if that has this part. On a node that is none of the service's, the command runs on one that is,
    unless ``stays`` is true of its options. The Target then has no system.
    """

    def decorate(function: Command) -> Command:
        @shape.service
        @shape.via
        @click.option(
            "--settings", type=click.Path(path_type=Path), help="Keywords by system, for a service without a resource of osvc_ha."
        )
        @shape.forwarded
        @options.source
        @shape.output
        @functools.wraps(function)
        def command(
            service: str, via: str, settings: Optional[Path], snapshot: Optional[Path], node: str, forwarded: Optional[int], **own: Any
        ) -> None:
            target = find_target(full_path(service), via, settings, snapshot, node, part)
            if not stays(own):
                forward_if_outside(target)
            if forwarded is None or not own.get(UPLOAD):
                return function(target, **own)
            with _keep_input(Path(own[UPLOAD]).name, forwarded, target.host) as file:
                click.get_current_context().params[UPLOAD] = file
                return function(target, **{**own, UPLOAD: file})

        return command

    return decorate


def forward_if_outside(target: Target) -> None:
    """On a node that is none of the service's, run the current command on one that is, and exit."""
    cluster = target.read()
    if cluster.local in cluster.object(target.path).scope:
        return
    if click.get_current_context().params.get("forwarded") is not None:
        raise ConfigError(f"--via leads to {cluster.local}, which is no node of {target.path}; it needs {{node}}")
    if click.get_current_context().params.get("here"):
        raise ConfigError(f"--here: {cluster.local} is no node of {target.path}; run this on one of its nodes")
    if not (nodes := target.living()):
        raise ObserveError(f"no node of {target.path} is alive; start one")
    click.echo(f"{cluster.local} is no node of {target.path}, so the command runs on {nodes[0]}", err=True)
    forward_command(target, nodes[0])


def forward_command(target: Target, node: str, **changed: Any) -> NoReturn:
    """Run the current command on another node with our streams, and exit with its code. changed: parameters with other values there."""
    click.get_current_context().exit(_run_on(target, node, changed, None).returncode)


def ask_node(target: Target, node: str, **changed: Any) -> Dict[str, Any]:
    """Run the current command on another node, and return its JSON. Raises that node's error."""
    done = _run_on(target, node, {**changed, "form": "json"}, subprocess.PIPE)
    return read_answer(node, done.stdout, f"exit code {done.returncode}")


class Unreached(ObserveError):
    """osvc-ha has not answered on another node."""


def read_answer(node: str, output: str, otherwise: str) -> Dict[str, Any]:
    """Return the JSON in a node's output, or raise the error in it. otherwise: the reason, if there is no JSON."""
    found = options.find_document(output)
    if found is None:
        raise Unreached(f"{node}: {otherwise}; see --via")
    if "error" in found:
        kind = next((kind for kind, word in KINDS.items() if word == found["error"]["kind"]), ApplyError)
        raise kind(f"{node}: {found['error']['message']}")
    return found


def _run_on(target: Target, node: str, changed: Mapping[str, Any], output: Optional[int]) -> subprocess.CompletedProcess[str]:
    """The other node keeps the time limit, and ssh notices when that node dies."""
    ctx = click.get_current_context()
    values = {**ctx.params, **changed}
    file = Path(values[UPLOAD]).absolute() if values.get(UPLOAD) else None
    if file and not file.is_file():
        raise ConfigError(f"{file}: is no file on this node; name one")
    words = [
        *ctx.command_path.split()[1:],
        *_spell_arguments(ctx.command, {**values, UPLOAD: file}),
        f"--forwarded={file.stat().st_size if file else 0}",
    ]
    with file.open("rb") if file else nullcontext() as content:
        done = subprocess.run(target.command(node, words), stdin=content, stdout=output, encoding="utf-8", errors="replace", check=False)
    if done.returncode == SSH_FAILED or done.returncode < 0:
        raise Unreached(f"{node}: the connection has failed, so the command's result is unknown; `osvc-ha doctor` checks ssh")
    return done


def _spell_arguments(command: click.Command, values: Mapping[str, Any]) -> Iterator[str]:
    for parameter in command.params:
        given = None if parameter.name in LOCAL else values.get(parameter.name or "")
        for value in given if isinstance(given, tuple) else (given,):
            if value is True:
                yield parameter.opts[0]
            elif value:
                yield str(value) if isinstance(parameter, click.Argument) else f"{parameter.opts[0]}={value}"


@contextmanager
def _keep_input(name: str, size: int, host: Host) -> Iterator[Path]:
    """Keep our standard input in a file, while the command runs."""
    with scratch.folder(host, scratch.PARENT, "osvc-ha-received.") as folder:
        with open(os.open(folder / name, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as sink:
            shutil.copyfileobj(sys.stdin.buffer, sink)
            if sink.tell() != size:
                raise ApplyError(f"{name}: {sink.tell()} of {size} bytes have arrived; repeat this command")
        yield folder / name


def make_route(via: str) -> Callable[[str, Sequence[str]], List[str]]:
    """Return a function that makes the command line for osvc-ha on another node, from the node and the arguments."""
    try:
        remote = shlex.split(via) or [*ssh_to("{node}"), PROGRAM]
    except ValueError as error:
        raise ConfigError(f"--via {via}: {error}; quote it as in a shell") from error
    by_shell = "ssh" in map(os.path.basename, remote)
    return lambda node, words: [*(word.replace("{node}", node) for word in remote), *(map(shlex.quote, words) if by_shell else words)]


def examine_node(node: str, argv: Sequence[str], seconds: float, host: Host) -> Dict[str, Any]:
    """Run a command that describes a node, and return its JSON. Raises that node's error."""
    done = host.run(argv, seconds)
    found = read_answer(node, done.out, done.words)
    if found.get("node") != node:
        raise ConfigError(f"--via leads to {found.get('node')} instead of {node}; it needs {{node}}")
    return found


def find_target(path: str, via: str, settings: Optional[Path], snapshot: Optional[Path], node: str, part: str) -> Target:
    """Find a service, and its system among those with this part."""
    host = Host()
    known = find_systems(part)
    command_on = make_route(via)
    reader = options.Source(snapshot, node, host)
    cluster = reader.read()
    own = [name for name in list_resources(cluster.object(path).config).values() if name in known]
    names = own or [name for name, said in options.read_keywords(settings, host).items() if name in known and said.get("path") == path]
    if cluster.local not in cluster.object(path).scope:
        names = []

    def resource(name: str, service: str = "") -> Resource:
        return options.Wanted([name], settings, (), service, host, snapshot is not None).of(cluster, reader)[0]

    system, config = resource(names[0], path if own else "") if names else (None, None)
    same = [f"--{name}={value}" for name, value in (("settings", settings), ("snapshot", snapshot), ("node", node)) if value]

    def command(where: str, words: Sequence[str]) -> List[str]:
        if where == cluster.local and not via:
            refuse_pipe("--settings", settings)
            refuse_pipe("--snapshot", snapshot)
            return [sys.executable, "-m", "osvc_ha.cli", *words, *same]
        return command_on(where, words)

    return Target(path, system, config, reader.read, snapshot is not None, command, resource, host)
