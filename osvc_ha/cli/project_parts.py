"""osvc-ha project-part: one node's part of a verb for projects. Only osvc-ha calls this."""

from __future__ import annotations

import json
import os
import queue
import sys
import threading
from pathlib import Path
from typing import Any, Tuple

import click

from osvc_ha.admin.operations.file_copies import LONGEST
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sockets import local_name
from osvc_ha.host import Host
from osvc_ha.machine.interruption import InterruptibleHost
from osvc_ha.planner.errors import ApplyError, NotConverged
from osvc_ha.planner.records import Format
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.apply.swapping import Swap
from osvc_ha.project.apply.updating import sum_config
from osvc_ha.project.backup import node_saving
from osvc_ha.project.backup.repositories import receive_copy
from osvc_ha.project.backup.restic import Repository, Restic
from osvc_ha.project.logs import Line, Reader
from osvc_ha.project.records import Place

LOAD_SECONDS = 60.0
ORDER = "the order from another node"
REPOSITORY_FORMAT = Format(Repository, 1)
PLACE_FORMAT = Format(Place, 1)


@click.group(hidden=True)
def command() -> None:
    """Do this node's part of logs, update, backup or restore."""


def _send(message: object) -> None:
    click.echo(json.dumps(message))


@command.command()
@click.argument("paths", nargs=-1)
@click.option("--tail", type=int, required=True)
@click.option("--since", type=int, default=0)
@click.option("--follow", is_flag=True)
def logs(paths: Tuple[str, ...], tail: int, since: int, follow: bool) -> None:
    """Print each line as JSON. --follow ends with the standard input."""
    host = Host()
    lock = threading.Lock()
    ended = threading.Event()
    cluster = options.Source(None, "", host).read()
    reader = Reader([cluster.object(path) for path in paths], tail, since, host)

    def emit(line: Line) -> None:
        with lock:
            _send(line)

    def await_end() -> None:
        while os.read(0, 1):
            pass
        ended.set()

    for line in reader.read_past():
        emit(line)
    if follow:
        threading.Thread(target=await_end, daemon=True).start()
        reader.follow(emit, ended)


@command.command()
@click.argument("path")
@click.option("--sum", "checksum", required=True)
@click.option("--beside", is_flag=True)
@click.option("--unless", multiple=True)
@click.option("--within", "seconds", type=float, required=True)
@shape.output
def swap(path: str, checksum: str, beside: bool, unless: Tuple[str, ...], seconds: float, form: str) -> None:
    """Replace a service's containers by those of the config with this checksum."""
    orders = Orders(seconds, lambda line: None, Host())

    def is_ready() -> bool:
        service = orders.read().object(path)
        return sum_config(service.config) == checksum and orders.local in service.instances and service.instances[orders.local].frozen

    if not orders.host.wait(is_ready, LOAD_SECONDS, 0.1):
        raise NotConverged(f"the agent has not frozen the instance and loaded its config after {LOAD_SECONDS:g} s; repeat this command")
    work = Swap(path, orders)
    work.prepare(beside)
    if not work.has_containers(unless):
        work.replace_beside() if beside else work.replace_in_place()
    shape.show(form, {"done": True}, ())


@command.command()
@click.argument("project")
def save(project: str) -> None:
    """Save folders and stores. The standard input has the order, and then a line for each step."""
    host = InterruptibleHost()
    lines = queue.SimpleQueue[Any]()
    orders = Orders(LONGEST, lambda line: None, host)
    order = json.loads(sys.stdin.readline())

    def listen() -> None:
        """The end of the input also ends a copy that runs."""
        while line := os.read(0, 4096):
            lines.put(line)
        lines.put(None)
        host.interrupt()

    def meet(step: str) -> None:
        _send(step)
        if lines.get() is None:
            raise ApplyError("the node that leads the backup is gone")

    if "repository" in order:
        sink = node_saving.sink_into_repository(
            Restic(REPOSITORY_FORMAT.convert(order["repository"], ORDER), orders.local, host), order["point"]
        )
    else:
        sink = node_saving.sink_into_folder(order["node"], order["folder"], orders)
    threading.Thread(target=listen, daemon=True).start()
    places = [PLACE_FORMAT.convert(fields, ORDER) for fields in order["places"]]
    _send(node_saving.Work(project, sink, "repository" in order, orders).run(places, order["images"], meet, host.interrupt))


@command.command()
@click.argument("ids", nargs=-1)
def copy(ids: Tuple[str, ...]) -> None:
    """Copy snapshots from this node's repository to the one on the standard input."""
    receive_copy(REPOSITORY_FORMAT.load(sys.stdin.read(), ORDER), ids, Orders(LONGEST, lambda line: None, Host()))


@command.command()
@click.argument("staged", type=click.Path(path_type=Path))
@click.argument("source")
def place(staged: Path, source: str) -> None:
    """Move a restored folder to a path or into a volume, and print the new names of what was there."""
    # Not at the top: `logs` needs no importer.
    from osvc_ha.project.apply.returning import Placing

    work = Placing(Orders(LONGEST, lambda line: None, Host()))
    work.place_folder(staged, source)
    _send(work.kept)


@command.command()
def reach() -> None:
    """Fail unless this node reads the repository on the standard input."""
    Restic(REPOSITORY_FORMAT.load(sys.stdin.read(), ORDER), local_name(), Host()).list_snapshots()
