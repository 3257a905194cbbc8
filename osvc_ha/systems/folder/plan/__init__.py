"""Plans for a folder. Pure. ``mirror`` has the rules of that method.

Each start begins a term. The nodes that answer promise to take nothing from an earlier term, and the start goes on from the newest of their
copies. So a node that wrongly believes that it is active reaches no copy of the majority. A node that gets a copy which does not descend
from its own sets aside whatever it has to replace. The clocks of two nodes with a copy are never compared.

A dead writer always has some writes more than any copy. The start goes on without them only if the newest copy was current until
that node's last heartbeat. After a blackout nobody knows when that was, and only ``max_age`` limits the loss.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from osvc_ha.cluster.addresses import addresses_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.planner.types import Facts, Plan, Step, Verb
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import FINAL, Actual, Desired, Record, Standby

from . import mirror

# No agent takes a node for lost sooner.
QUIET_SECONDS = 4.0
# How far a copy may have been behind its writer, beyond two intervals. A round on a busy node stays below that.
LAG_SECONDS = 30.0
SLOW_SECONDS = 60.0
# The status is asked anew each time, so it may name a shorter lag than the agent, which keeps a warning for minutes.
CURRENT_SECONDS = 6.0


class StillWriting(UnsafePlan):
    """The last writer has not ended, but may be about to send its last changes."""


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the other nodes. A stop also works without them."""
    if verb is not Verb.START and config.path not in cluster.objects:
        return Desired(verb, config, cluster.local)
    service = cluster.object(config.path)
    peers = tuple(node for node in service.scope if node != cluster.local)
    alive = tuple(node for node in peers if cluster.node(node).alive)
    instances = [service.instances[node] for node in alive if node in service.instances]
    idle = tuple(instance.node for instance in instances if instance.avail == "down" and not instance.state.endswith("ing"))
    last_heard = {node: cluster.node(node).last_heard for node in peers}
    staying = [instance.node for instance in instances if not instance.leaving and not cluster.node(instance.node).held]
    # A daemon that has just returned reports no instance yet.
    yielding = tuple(node for node in alive if node not in staying)
    addresses = find_addresses(config, cluster, service.scope) if verb is Verb.START else {}
    return Desired(verb, config, cluster.local, peers, alive, idle, cluster.has_majority(), service, last_heard, yielding, addresses)


def find_addresses(config: Config, cluster: Cluster, nodes: Sequence[str]) -> dict[str, str]:
    """Return the nodes' addresses. The other methods need them only to take over from a mirror, which then says so."""
    try:
        return addresses_of(cluster, nodes)
    except ConfigError:
        if config.is_mirror:
            raise
        return {}


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps. The other nodes are asked only by `activate`, so that a status costs no connection."""
    data = str(desired.config.data)
    if desired.verb is not Verb.START:
        return tuple(_plan_end(actual, desired))
    if not actual.record.active or actual.finishing:
        return (Step("activate", data, "OpenSVC starts the service, so this node needs the newest copy", context=desired),)
    if ended := [node for node in desired.peers if node not in actual.senders]:
        return tuple(Step("send", data, f"the copy on {node} is not current: its sender does not run", context=desired) for node in ended)
    if actual.orders != desired.orders:
        return (Step("send", data, "the senders have older keywords or nodes", context=desired),)
    return ()


def _plan_end(actual: Actual, desired: Desired) -> Iterator[Step]:
    data = str(desired.config.data)
    is_in_use = actual.record.active or actual.senders or actual.record.half.device.role == "Primary"
    if desired.verb in (Verb.STOP, Verb.UNPROVISION) and is_in_use:
        yield Step("finish", data, "OpenSVC stops the service, so the other nodes get the last changes", context=desired)
    if desired.verb is Verb.UNPROVISION and actual.record.half.port:
        yield Step("detach", data, "OpenSVC removes the service, so DRBD lets go of its file", context=desired)


def newest(records: Mapping[str, Record], local: str) -> str:
    """Return the node with the newest copy. Of equal ones, this node's needs no transfer."""
    copies = {node: (*record.copy[:2], node == local) for node, record in records.items() if record.copy}
    return max(copies, key=copies.__getitem__, default=local)


def refuse_second_writer(records: Mapping[str, Record], desired: Desired) -> None:
    """Raise UnsafePlan if the folder is active on another node that runs the service."""
    for node, record in records.items():
        if record.active and node not in (desired.local, *desired.idle):
            refusal = StillWriting if node in desired.yielding else UnsafePlan
            raise refusal(f"the folder is still active on {node}; stop {desired.config.path} there first")


def refuse_start(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired) -> None:
    """Raise UnsafePlan if this node must not become active. records: of the nodes that have answered. errors: of the others."""
    config = desired.config
    refuse_second_writer(records, desired)
    if config.is_mirror:
        mirror.choose_source(records, errors, desired)
        return
    source = newest(records, desired.local)
    last = max(record.promised for record in records.values())
    copy = records[source].copy
    refuse_unheard(records, errors, desired, last.writer)
    if copy is None:
        if damaged := [f"{node}: {record.damage}" for node, record in records.items() if record.damage]:
            raise UnsafePlan(f"no node has a whole copy ({'; '.join(damaged)}); see docs/systems/folder.md, `Damage`")
        if filled := [node for node, record in records.items() if record.filled and not records[desired.local].filled]:
            raise UnsafePlan(f"the folder is empty here, and {filled[0]} has files in it; start {config.path} there first")
        return
    # A later term may have ended before its first write. Its node then still has a copy, and no newer one than the others.
    if last > copy.term and not records.get(last.writer, Record()).copy:
        _refuse_old_copy(records, errors, desired, last.writer)
    if copy.serial != FINAL:
        _refuse_old_copy(records, errors, desired, copy.term.writer)


def _refuse_old_copy(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired, writer: str) -> None:
    """Raise UnsafePlan if the newest copy may lack more of this writer's data than its last seconds."""
    config = desired.config
    source = newest(records, desired.local)
    copy = records[source].copy
    # A node that was away while nothing changed has the newest copy too, but has not been told so.
    age = min(record.age for record in records.values() if record.copy == copy)
    if writer not in records and age < QUIET_SECONDS:
        raise StillWriting(f"{source} still gets copies from {writer}; stop {config.path} there first")
    lag = _measure_lag(age, writer, records, desired)
    was_current = lag is not None and lag <= LAG_SECONDS + 2 * config.interval
    unheard = [node for node in desired.peers if node not in records and (node != writer or node in errors)]
    if unheard and not was_current and not config.allow_start_alone:
        raise _describe_unheard(unheard, errors)
    # A writer that answers without a copy may only have failed to fetch one.
    is_complete = writer in records and copy is not None and copy.serial == FINAL
    if is_complete or not config.max_age:
        return
    remedy = f"start {writer}, or set max_age=0 to go on without its last writes"
    if lag is not None and not was_current:
        raise UnsafePlan(f"the newest copy, on {source}, was {lag:.0f} s behind when {writer} was last heard; {remedy}")
    if age > config.max_age:
        raise UnsafePlan(f"the newest copy, on {source}, is {age:.0f} s old, and max_age={config.max_age:.0f}; {remedy}")


def _measure_lag(age: float, writer: str, records: Mapping[str, Record], desired: Desired) -> float | None:
    """Return the seconds for which the writer has outlived a copy of this age; None if no agent knows of its end."""
    silences = []
    for listener, time in desired.last_heard.get(writer, {}).items():
        # A listener outside of the service tells no time. It is the only witness when the one standby was away.
        now = records.get(listener, Record()).clock or records[desired.local].clock
        if now is not None:
            silences.append(max(0.0, now - time))
    return age - min(silences) if silences else None


def refuse_unheard(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired, needed: str) -> None:
    """Raise UnsafePlan if too few nodes have answered. needed: this node has to be among them, unless it is down."""
    unheard = [node for node in desired.peers if node not in records]
    known = any(record.copy for record in records.values())
    enough = 2 * len(records) > len(desired.peers) + 1 or (desired.majority and not errors)
    if unheard and not desired.config.allow_start_alone and (not enough or not known or needed in errors):
        raise _describe_unheard(unheard, errors)


def _describe_unheard(nodes: Sequence[str], errors: Mapping[str, str]) -> UnsafePlan:
    silent = "; ".join(errors.get(node, f"{node} is down") for node in nodes)
    return UnsafePlan(f"another node may have a newer copy ({silent}); bring it back, or set allow_start_alone=true to go on without it")


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the warnings."""
    return tuple(_notes(actual, desired))


def _notes(actual: Actual, desired: Desired) -> Iterator[str]:
    yield from mirror.list_warnings(actual, desired) if desired.config.is_mirror else _list_old_copies(actual, desired)
    nodes: Mapping[str, Record | Standby] = {desired.local: actual.record, **actual.standbys}
    for node, state in nodes.items():
        yield from (f"{node}: {warning}" for warning in state.warnings)
        if folders := state.aside:
            yield f"{node} has set aside files with writes that may be lost, in {' '.join(folders)}; take what you need, and delete that"


def _list_old_copies(actual: Actual, desired: Desired) -> Iterator[str]:
    for node, standby in actual.standbys.items():
        if standby.error or (standby.behind or 0) > SLOW_SECONDS + 2 * desired.config.interval:
            yield f"the copy on {node} is not current: {standby.error or 'the changes come faster than they are sent'}"


def risks(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return what the active node knows against each copy. ssh notices a cut connection too late, so the copy's age counts too."""
    if not actual.record.active:
        return ()
    if desired.config.is_mirror:
        return notes(actual, desired)
    living = {node: standby for node, standby in actual.standbys.items() if node in desired.alive}
    found = []
    for node, standby in living.items():
        if standby.error:
            continue
        if standby.age is None:
            found.append(f"the copy on {node} is not current: the first copy has not ended")
        elif standby.age > CURRENT_SECONDS + 2 * desired.config.interval:
            found.append(f"the copy on {node} is not current: it is {standby.age:.0f} s old, and a power cut would lose the writes since")
    # The worst lag of the last minute is over, or is named above.
    present = {node: standby._replace(behind=None) for node, standby in living.items()}
    return (*found, *_notes(replace(actual, standbys=present), desired))


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return what a power cut of the active node would lose."""
    if desired.config.is_mirror:
        return (("copies", " ".join(actual.record.pairing.holders)),) if actual.record.pairing.holders else ()
    if not actual.record.active:
        return (("copy", f"from {actual.record.copy.term.writer}"),) if actual.record.copy else ()
    return tuple(
        (f"copy on {node}", "not sent yet" if standby.behind is None else f"at most {math.ceil(standby.behind)} s behind")
        for node, standby in actual.standbys.items()
    )
