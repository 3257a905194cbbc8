"""osvc-ha logs: the output of a project's containers, from all nodes."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

import click

from osvc_ha.cli.projects import CONTAINERS
from osvc_ha.cluster.projects import is_project, list_imported
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue, await_word, send_note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ConfigError, HaError, ObserveError
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.logs import BILLION, Line, Reader, clean_line
from osvc_ha.project.selection import list_services, list_unnamed, runs_server, select_named

ASK_SECONDS = 120.0
AGAIN_SECONDS = 2.0
# After so long without a line, a node is asked anew.
QUIET_SECONDS = 86400.0
# For the time in which a node could not be asked.
MOST_MISSED = 10_000


@click.command()
@shape.project_or_service
@CONTAINERS
@click.option("--follow", "-f", is_flag=True, help="Go on with new lines until stopped, also after a failover.")
@click.option("--tail", "-n", type=click.IntRange(0, 1_000_000), default=100, show_default=True, help="The lines of each container.")
@click.option("--timestamps", "-t", is_flag=True, help="Show the time of each line.")
@shape.output
def command(service: str, containers: Sequence[str], follow: bool, tail: int, timestamps: bool, form: str) -> None:
    """Show what the containers of PROJECT or SERVICE have printed, also on the nodes where they ran before.

    \b
    osvc-ha logs gitea --follow
    osvc-ha logs gitea server db --tail 20

    A store's log is shown when the store is named. With --follow, JSON is one document a line.
    """
    host = Host()
    cluster = options.Source(None, "", host).read()
    named = select_named(service, containers, cluster)
    paths = list_imported(service, cluster) if is_project(service, cluster) and not containers else list_services(named)
    services = [found for found in map(cluster.object, paths) if runs_server(found)]
    if not services:
        raise ConfigError(f"{service}: has no container and no store; `om {paths[0]} logs` shows what the agent has done")
    hidden = list_unnamed(named, cluster)
    nodes = sorted({node for found in services for node in found.scope})
    lock = threading.Lock()
    began = int(host.now() * BILLION)

    logged = [found.path for found in services]

    def reach(node: str, seconds: float) -> Peer:
        return Peer(node, node == cluster.local, host, seconds)

    def ask(node: str) -> list[Line] | str:
        """Return a node's lines, or why it has not answered."""
        if not cluster.node(node).alive:
            return "it is down"
        try:
            return reach(node, ASK_SECONDS).ask(read_lines, logged, tail)
        except HaError as error:
            return str(error).removeprefix(f"{node}: ")

    def begin_following(node: str, since: int) -> Dialogue[None]:
        return Dialogue(reach(node, QUIET_SECONDS), follow_lines, logged, since)

    def show(node: str, line: Line) -> None:
        if line.source in hidden:
            return
        with lock:
            click.echo(json.dumps(_describe(node, line)) if form == "json" else _spell_line(node, line, timestamps))

    answers = of_each(ask, nodes)
    notes = [f"{node}: {answer}, so its lines are missing" for node, answer in answers.items() if isinstance(answer, str)]
    if len(notes) == len(nodes) and not follow:
        raise ObserveError(f"{'; '.join(notes)}; see `osvc-ha status`")
    lines = [(node, line) for node, answer in answers.items() if not isinstance(answer, str) for line in answer]
    past = _keep_last([(node, line) for node, line in lines if line.source not in hidden], tail)
    if form == "json" and not follow:
        return shape.show(form, {"lines": [_describe(*pair) for pair in past], "notes": notes}, ())
    for note in notes:
        click.echo(f"! {note}", err=True)
    for pair in past:
        show(*pair)
    if follow:
        last = {node: max((line.time for other, line in past if other == node), default=began) for node in nodes}
        _follow_nodes(last, begin_following, show)
    return None


def _make_reader(paths: Sequence[str], tail: int, since: int, host: Host) -> Reader:
    cluster = options.Source(None, "", host).read()
    return Reader([cluster.object(path) for path in paths], tail, since, host)


@answerable
def read_lines(host: Host, paths: list[str], tail: int) -> list[Line]:
    """Return the last lines of these services on this node."""
    return list(_make_reader(paths, tail, 0, host).read_past())


@answerable
def follow_lines(host: Host, paths: list[str], since: int) -> None:
    """Send each line after this time as a note, until the caller is gone."""
    reader = _make_reader(paths, MOST_MISSED, since, host)
    lock = threading.Lock()
    ended = threading.Event()

    def send(line: Line) -> None:
        with lock:
            send_note(line)

    def await_end() -> None:
        await_word(None)
        ended.set()

    for line in reader.read_past():
        send(line)
    threading.Thread(target=await_end, daemon=True).start()
    reader.follow(send, ended)


def _keep_last(lines: list[tuple[str, Line]], tail: int) -> list[tuple[str, Line]]:
    """A container that has moved has lines on several nodes. Each member of a store keeps its own."""
    counts: dict[object, int] = {}
    kept = []
    for node, line in reversed(sorted(lines, key=lambda pair: pair[1].time)):  # noqa: C413
        key = (node, line.source) if "/" in line.source else line.source
        counts[key] = counts.get(key, 0) + 1
        if counts[key] <= tail:
            kept.append((node, line))
    return kept[::-1]


def _follow_nodes(last: dict[str, int], begin: Callable[[str, int], Dialogue[None]], show: Callable[[str, Line], None]) -> None:
    """Show new lines until stopped. Each node's reader ends when this process does."""
    ended = threading.Event()

    def show_lines(node: str) -> None:
        reader = begin(node, last[node])
        try:
            while True:
                line = reader.hear(Line)
                show(node, line)
                last[node] = max(last[node], line.time)
        finally:
            reader.close(AGAIN_SECONDS)

    def follow_node(node: str) -> None:
        with suppress(BrokenPipeError):
            while True:
                with suppress(HaError):
                    show_lines(node)
                ended.wait(AGAIN_SECONDS)
        ended.set()

    for node in last:
        threading.Thread(target=follow_node, args=(node,), daemon=True).start()
    ended.wait()


def _describe(node: str, line: Line) -> dict[str, Any]:
    return {"time": line.time / BILLION, "node": node, "container": line.source, "text": line.text.rstrip("\n")}


def _spell_line(node: str, line: Line, timestamps: bool) -> str:
    time = f"{datetime.fromtimestamp(line.time / BILLION, UTC):%Y-%m-%d %H:%M:%S}Z " if timestamps else ""
    return f"{time}{clean_line(line.source)} {node} | {clean_line(line.text)}"
