"""How a command finds its service, and runs on the service's other nodes."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any, NoReturn

import click

from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.peers import COMMAND, Unreached
from osvc_ha.machine.ssh import SSH_FAILED, split_via
from osvc_ha.planner.errors import KINDS, ApplyError, ConfigError, ObserveError
from osvc_ha.planner.registry import find_systems
from osvc_ha.plugins.operations import refuse_pipe
from osvc_ha.plugins.target import Origin, Resource, Route, Target, Whereabouts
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
            service: str, via: str, settings: Path | None, snapshot: Path | None, node: str, forwarded: int | None, **own: Any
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


def collect_command(target: Target, node: str, **changed: Any) -> dict[str, Any]:
    """Run the current command on another node, with its file and its progress as streams. Return its JSON, or raise the error in it."""
    done = _run_on(target, node, {**changed, "form": "json"}, subprocess.PIPE)
    found = options.find_document(done.stdout)
    if found is None:
        raise Unreached(f"{node}: exit code {done.returncode}; see --via")
    if "error" in found:
        kind = next((kind for kind, word in KINDS.items() if word == found["error"]["kind"]), ApplyError)
        raise kind(f"{node}: {found['error']['message']}")
    return found


def _run_on(target: Target, node: str, changed: Mapping[str, Any], output: int | None) -> subprocess.CompletedProcess[str]:
    """Run the current command on a node. The other node keeps the time limit, and ssh notices when that node dies."""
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
    argv = target.reach(node).spell_own_command(words)
    with file.open("rb") if file else nullcontext() as content:
        done = subprocess.run(argv, stdin=content, stdout=output, encoding="utf-8", errors="replace", check=False)
    if done.returncode == SSH_FAILED or done.returncode < 0:
        raise Unreached(f"{node}: the connection has failed, so the command's result is unknown; `osvc-ha doctor` checks ssh")
    return done


def _spell_arguments(command: click.Command, values: Mapping[str, Any]) -> Iterator[str]:
    for parameter in command.params:
        given = None if parameter.name in LOCAL else values.get(parameter.name or "")
        several = given if isinstance(given, tuple) else (given,)
        for value in several:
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


@click.command()
@options.source
@options.keywords
def _route_options(**given: Any) -> None:
    """Take the options that the command of a --via may add."""


def read_origin() -> Origin:
    """Return the options that a --via has put after `osvc-ha answer`. A lab needs them, whose nodes have no agent."""
    given = _route_options.make_context(COMMAND, sys.argv[2:]).params
    return Origin(given["settings"], given["snapshot"], given["node"])


def refuse_other_node(meant: str, local: str) -> None:
    """Raise ConfigError when a request has reached another node than the one that it is meant for."""
    if local != meant:
        raise ConfigError(f"--via leads to {local} instead of {meant}; it needs {{node}}")


def open_target(where: Whereabouts) -> Target:
    """Find the service that a request is about, on the node that is asked."""
    origin = read_origin() if where.origin is None else where.origin
    refuse_pipe("--settings", origin.settings)
    refuse_pipe("--snapshot", origin.snapshot)
    target = find_target(where.path, "", origin.settings, origin.snapshot, origin.node, where.part)
    refuse_other_node(where.node, target.route.local)
    return target


def find_target(path: str, via: str, settings: Path | None, snapshot: Path | None, node: str, part: str) -> Target:
    """Find a service, and its system among those with this part."""
    host = Host()
    known = find_systems(part)
    split_via(via)
    reader = options.Source(snapshot, node, host)
    cluster = reader.read()
    own = [name for name in list_resources(cluster.object(path).config).values() if name in known]
    names = own or [name for name, said in options.read_keywords(settings, host).items() if name in known and said.get("path") == path]
    if cluster.local not in cluster.object(path).scope:
        names = []

    def resource(name: str, service: str = "") -> Resource:
        return options.Wanted([name], settings, (), service, host, snapshot is not None).of(cluster, reader)[0]

    system, config = resource(names[0], path if own else "") if names else (None, None)
    route = Route(cluster.local, part, via, Origin(settings, snapshot, node))
    return Target(path, system, config, reader.read, snapshot is not None, route, resource, host)
