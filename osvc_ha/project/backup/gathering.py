"""Leads the nodes through the saving of a project. node_saving.py has their part."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import Any, NamedTuple

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import OtherRelease, Unreached
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.saving import load_saving
from osvc_ha.project.containers import list_nodes
from osvc_ha.project.plan.record import Place, Record

from .node_saving import LAST_CALL, RESUME, STEPS, Destination, Saved, save_parts

CLEAN_UP_SECONDS = 30.0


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
    project: str, holders: Mapping[Place, str], images: Mapping[str, str], destination: Destination, orders: Orders
) -> Gathered:
    """Have each node save its parts. images: id -> node."""
    with ExitStack() as stack:
        workers = []
        for node in sorted({*holders.values(), *images.values()}):
            places = [place for place, holder in holders.items() if holder == node]
            own_images = [image for image, holder in images.items() if holder == node]
            # ssh ends when a node dies, and the command's own time limit ends any other wait.
            worker = Dialogue(orders.reach(node, LONGEST), save_parts, project, places, own_images, destination)
            stack.callback(worker.close, CLEAN_UP_SECONDS)
            workers.append(worker)
        try:
            paused = _lead_through_steps(workers, orders.host)
            answers = [worker.await_result() for worker in workers]
        except OtherRelease:
            raise
        except Unreached as error:
            raise ApplyError(
                f"a node was lost meanwhile ({error}); repeat this command when `osvc-ha status` shows that everything serves"
            ) from error
    notes = [note for answer in answers for note in answer.notes]
    return Gathered({name: part for answer in answers for name, part in answer.parts.items()}, notes, paused)


def _lead_through_steps(workers: Sequence[Dialogue[Saved]], host: Host) -> float:
    """Open each step when all nodes have done the one before. Return the seconds for which they were paused, at most."""
    done_at = {}
    for step in STEPS[:-1]:
        for worker in workers:
            worker.hear(str)
        done_at[step] = host.monotonic()
        for worker in workers:
            worker.tell(step)
    return done_at[RESUME] - done_at[LAST_CALL]
