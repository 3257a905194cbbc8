"""Plans for a folder. Pure.

Each start begins a term. The nodes that answer promise to take nothing from an earlier term, and the start goes on from the newest of their
copies. So a node that wrongly believes that it is active reaches no copy of the majority. A node that gets a copy which does not descend
from its own sets aside whatever it has to replace. The clocks of two nodes are never compared.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Tuple, Union

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Facts, Plan, Step, Verb

from .config import Config
from .state import FINAL, Actual, Desired, Record, Standby

# No agent takes a node for lost sooner.
QUIET_SECONDS = 4.0
SLOW_SECONDS = 60.0


class StillWriting(UnsafePlan):
    """The last writer does not answer, but another node has just heard from it."""


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the other nodes. A stop also works without them."""
    if verb is not Verb.START and config.path not in cluster.objects:
        return Desired(verb, config, cluster.local)
    service = cluster.object(config.path)
    peers = tuple(node for node in service.scope if node != cluster.local)
    alive = tuple(node for node in peers if cluster.node(node).alive)
    instances = (service.instances[node] for node in alive if node in service.instances)
    idle = tuple(instance.node for instance in instances if instance.avail == "down" and not instance.state.endswith("ing"))
    return Desired(verb, config, cluster.local, peers, alive, idle, cluster.has_majority(), service)


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps. The other nodes are asked only by `activate`, so that a status costs no connection."""
    data = str(desired.config.data)
    if desired.verb in (Verb.STOP, Verb.UNPROVISION) and (actual.record.active or actual.senders):
        return (Step("finish", data, "OpenSVC stops the service, so the other nodes get the last changes", context=desired),)
    if desired.verb is not Verb.START:
        return ()
    if not actual.record.active or actual.finishing:
        return (Step("activate", data, "OpenSVC starts the service, so this node needs the newest copy", context=desired),)
    if ended := [node for node in desired.peers if node not in actual.senders]:
        return tuple(Step("send", data, f"the copy on {node} is not current: its sender does not run", context=desired) for node in ended)
    if actual.orders != desired.orders:
        return (Step("send", data, "the senders have older keywords or nodes", context=desired),)
    return ()


def newest(records: Mapping[str, Record], local: str) -> str:
    """Return the node with the newest copy. Of equal ones, this node's needs no transfer."""
    copies = {node: (*record.copy[:2], node == local) for node, record in records.items() if record.copy}
    return max(copies, key=copies.__getitem__, default=local)


def refuse_start(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired) -> None:
    """Raise UnsafePlan if this node must not become active. records: of the nodes that have answered. errors: of the others."""
    config, source = desired.config, newest(records, desired.local)
    for node, record in records.items():
        if record.active and node not in (desired.local, *desired.idle):
            raise UnsafePlan(f"the folder is still active on {node}; stop {config.path} there first")
    last, copy, age = max(record.promised for record in records.values()), records[source].copy, records[source].age
    refuse_unheard(records, errors, desired, last.writer)
    if copy is None:
        if damaged := [f"{node}: {record.damage}" for node, record in records.items() if record.damage]:
            raise UnsafePlan(f"no node has a whole copy ({'; '.join(damaged)}); see docs/systems/folder.md, `Damage`")
        if filled := [node for node, record in records.items() if record.filled and not records[desired.local].filled]:
            raise UnsafePlan(f"the folder is empty here, and {filled[0]} has files in it; start {config.path} there first")
    elif copy.serial != FINAL or (last > copy.term and last.writer not in records):
        if last.writer not in records and age < QUIET_SECONDS:
            raise StillWriting(f"{source} still gets copies from {last.writer}; stop {config.path} there first")
        if config.max_age and age > config.max_age:
            old = f"the newest copy, on {source}, is {age:.0f} s old, and max_age={config.max_age:.0f}"
            raise UnsafePlan(f"{old}; start {last.writer}, or set max_age=0 to go on without its last writes")


def refuse_unheard(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired, needed: str) -> None:
    """Raise UnsafePlan if too few nodes have answered. needed: this node has to be among them, unless it is down."""
    silent = "; ".join(errors.get(node, f"{node} is down") for node in desired.peers if node not in records)
    known = any(record.copy for record in records.values())
    enough = 2 * len(records) > len(desired.peers) + 1 or (desired.majority and not errors)
    if silent and not desired.config.allow_start_alone and (not enough or not known or needed in errors):
        raise UnsafePlan(f"another node may have a newer copy ({silent}); bring it back, or set allow_start_alone=true to go on without it")


def notes(actual: Actual, desired: Desired) -> Tuple[str, ...]:
    """Return the warnings."""
    return tuple(_notes(actual, desired))


def _notes(actual: Actual, desired: Desired) -> Iterator[str]:
    for node, standby in actual.standbys.items():
        if standby.error or (standby.behind or 0) > SLOW_SECONDS + 2 * desired.config.interval:
            yield f"the copy on {node} is not current: {standby.error or 'the changes come faster than they are sent'}"
    nodes: Mapping[str, Union[Record, Standby]] = {desired.local: actual.record, **actual.standbys}
    for node, state in nodes.items():
        yield from (f"{node}: {warning}" for warning in state.warnings)
        if folders := state.aside:
            yield f"{node} has set aside files with writes that may be lost, in {' '.join(folders)}; take what you need, and delete that"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return what a power cut of the active node would lose."""
    if not actual.record.active:
        return (("copy", f"from {actual.record.copy.term.writer}"),) if actual.record.copy else ()
    return tuple(
        (f"copy on {node}", "not sent yet" if standby.behind is None else f"at most {math.ceil(standby.behind)} s behind")
        for node, standby in actual.standbys.items()
    )
