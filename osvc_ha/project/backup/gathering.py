"""Leads the nodes through the saving of a project. node_saving.py has their part."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict
from typing import Any, Dict, List, NamedTuple

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.machine.child import command
from osvc_ha.machine.ssh import SSH_FAILED
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.saving import load_saving
from osvc_ha.project.containers import list_nodes
from osvc_ha.project.reaching import PART, spell_command
from osvc_ha.project.records import Place, Record

from .node_saving import LAST_CALL, RESUME, STEPS


class Gathered(NamedTuple):
    """Holds what the nodes have saved. parts: name -> its facts and bytes. paused: the seconds for which that was at most."""

    parts: Mapping[str, Mapping[str, Any]]
    notes: Sequence[str]
    paused: float


def find_holder(place: Place, record: Record, orders: Orders) -> str:
    """Return the node with the current data of a folder or a store. HaError says why there is none."""
    cluster = orders.read()
    if place.node or not place.service:
        only = place.node or record.home
        # A node that has just come back was not asked for its path.
        if only not in cluster.alive() or not place.current:
            raise ApplyError(f"{place.title} is only on {only}, which is down")
        return only
    service = cluster.object(place.service)
    if place.system:
        return load_saving(place.system).source(read_config(load_system(place.system), service), cluster, orders.host)
    if not (nodes := list_nodes(service, cluster)):
        raise ApplyError(f"{place.service} does not run, so no node is known to have its newest files; run `om {place.service} start`")
    return record.home if record.home in nodes else nodes[0]


def gather_parts(
    project: str, holders: Mapping[Place, str], images: Mapping[str, str], sink: Mapping[str, Any], orders: Orders
) -> Gathered:
    """Have each node save its parts. images: id -> node. sink: where to, as the command PART takes it."""
    with ExitStack() as stack:
        workers: Dict[str, subprocess.Popen[str]] = {}
        for node in sorted({*holders.values(), *images.values()}):
            workers[node] = stack.enter_context(command(spell_command(node, orders.local, (PART, "save", project)), None))
            # The end of its input makes a node clean up, and a kill would not.
            stack.callback(_dismiss, workers[node])
            places = [asdict(place) for place, holder in holders.items() if holder == node]
            _tell(workers[node], {**sink, "places": places, "images": [image for image, holder in images.items() if holder == node]})
        began = paused = 0.0
        for step in STEPS[:-1]:
            for node, worker in workers.items():
                _hear(node, worker)
            paused = orders.host.monotonic() - began if step == RESUME else paused
            began = orders.host.monotonic() if step == LAST_CALL else began
            for worker in workers.values():
                _tell(worker, step)
        answers = [_hear(node, worker) for node, worker in workers.items()]
    notes: List[str] = [note for answer in answers for note in answer["notes"]]
    return Gathered({name: part for answer in answers for name, part in answer["parts"].items()}, notes, paused)


def _tell(worker: subprocess.Popen[str], message: object) -> None:
    assert worker.stdin
    # The next answer says why it has ended.
    with suppress(BrokenPipeError):
        worker.stdin.write(f"{json.dumps(message)}\n")
        worker.stdin.flush()


def _hear(node: str, worker: subprocess.Popen[str]) -> Any:
    """ssh ends when a node dies, and the command's own time limit ends any other wait."""
    assert worker.stdout and worker.stderr
    if line := worker.stdout.readline():
        return json.loads(line)
    words = next(reversed(worker.stderr.read().strip().splitlines()), "it has said nothing")
    if worker.wait() == SSH_FAILED:
        raise ApplyError(f"{node} was lost meanwhile ({words}); repeat this command when `osvc-ha status` shows that everything serves")
    raise ApplyError(f"{node}: {words.removeprefix('osvc-ha: ')}")


def _dismiss(worker: subprocess.Popen[str]) -> None:
    assert worker.stdin
    with suppress(BrokenPipeError):
        worker.stdin.close()
    with suppress(subprocess.TimeoutExpired):
        worker.wait(30.0)
