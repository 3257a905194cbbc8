"""Plans for DNS. Pure.

The rules:

1. *One writer*: the node on which OpenSVC placed the service that has this resource. START creates a mark file in /run, STOP
   removes it. STOP asks no provider, so a provider that is down delays no failover. A node without the mark does not contact the
   provider. The records stay when the writer stops. Without a majority, START only creates the mark and succeeds: agent 3 restarts a
   resource in `warn`, and a failed start would keep the service off this node after the majority is back.
2. *Only records with our mark* are changed. An unmarked record that conflicts is reported and left unchanged. sites.py has the
   one exception.
3. *Missing information deletes nothing.* The records stay, with a note, when a node has no known address, a label cannot be read, a
   service is up nowhere, or a node has not yet reported what it runs.
4. *A name keeps its last address.* There are two exceptions, both configured by an operator: the wildcard of a node that was
   silent for ``grace`` (dead_node=withdraw), and a name that is no longer requested (policy=sync).
5. *No name is without records* during a change: follow.py orders the changes. An address that moves is one update of one record.
6. *Few writes*: a node leaves a round robin at once, and returns after ``settle`` seconds (flapping.py).
7. *A wildcard does not cover a name that exists* (RFC 4592): records.py copies the wildcard's addresses to such names.
8. *A change of more than 30 % of ten or more records is refused*, as in octoDNS: the source is probably broken. Changes that
   placement explains do not count, for example a service that moves or an ingress node that leaves a round robin. With three
   nodes, one failure changes a third of the records.

Sources: RFC 1034, 2136, 4592; MongoDB's seed list specification; kubernetes-sigs/external-dns#1238, #1463, #2410, #3706;
octoDNS' plan safety and OwnershipProcessor.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.guard import refuse_empty_source, refuse_last, refuse_mass_removal, refuse_without_majority
from osvc_ha.planner.measures import Measure, Measures
from osvc_ha.planner.types import Facts, Plan, Step, Verb
from osvc_ha.systems.dns.state import Actual, Change, Do, Owner, Record, change_of, to_step
from osvc_ha.systems.dns.state.names import is_below
from osvc_ha.systems.dns.state.wanted import Desired, Entry, Key, Kind, key_of

from .flapping import remember
from .follow import Outlook, keys_wanted, outlook
from .names import desired
from .start import await_majority, hand_over, take_over, writer_of

# What the status shows beside the steps: warnings and facts.


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return warnings for the operator. A node that does not write has none."""
    if desired.aside and actual.holds:
        return (desired.aside,)
    if actual.listing is None:
        return ()
    return (*desired.problems, *outlook(actual, desired).notes, *actual.listing.notes)


def risks(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the names that follow no fault, because nothing is written for them."""
    blocked = outlook(actual, desired).blocked if actual.listing else ()
    return tuple(f"nothing is written for {name}, because a record of somebody else is in its way" for name in blocked)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return where the zone is, and how many of its records belong to this cluster."""
    if actual.listing is None:
        return ()
    config = desired.config
    listing = actual.listing
    names = {record.name for record in listing.ours}
    where = config.server or config.provider
    return (("zone", f"{config.zone} at {where}"), ("records", f"{len(listing.ours)} owned by this cluster, for {len(names)} names"))


def measures(actual: Actual, desired: Desired) -> Measures:
    """Only Cloudflare has a budget."""
    return () if actual.calls_left is None else (Measure("dns_calls_left", actual.calls_left),)


# Refuses dangerous changes, independently of how the plan was made.

CHANGES = frozenset(action.value for action in Do)
OVERRIDE = "allow_mass_change=true"


def guard_changes(actual: Actual, desired: Desired, plan: Plan, entries: Callable[[], Mapping[Key, Entry]]) -> None:
    """Refuse dangerous changes.

    UnsafePlan names what is refused and how to allow it. Steps that only change files of this node are always allowed.
    """
    changes = [change_of(step) for step in plan if step.do in CHANGES]
    if not changes:
        return
    what = f"dns {desired.config.domain}"
    refuse_without_majority(what, desired.present, desired.total)
    for change in changes:
        _refuse_strangers(desired, change)
    before = _by_key(actual)
    after = _after(before, changes)
    wanted = entries()
    if not desired.config.allow_mass_change:
        existing = sum(len(records) for records in before.values())
        if any(change.do is Do.DELETE for change in changes):
            refuse_empty_source(what, len(wanted), existing, OVERRIDE)
        refuse_mass_removal(what, _unexplained(before, after, wanted, changes), existing, OVERRIDE)
    for key, records in before.items():
        entry = wanted.get(key)
        if entry is not None and not entry.withdrawn and entry.kind is not Kind.BELOW:
            refuse_last(what, len(after[key]), [str(record) for record in records])


def _refuse_strangers(desired: Desired, change: Change) -> None:
    for record in (change.record, change.before):
        if record is None:
            continue
        if not is_below(record.name, desired.config.domain) or not is_below(record.name, desired.config.zone):
            raise UnsafePlan(f"{record} is outside of the domain {desired.config.domain}; nothing is changed")
        if record.owner not in (Owner.OURS, Owner.TAKEN):
            raise UnsafePlan(f"{record} is not managed by this cluster; nothing is changed")


def _by_key(actual: Actual) -> dict[Key, list[Record]]:
    found: dict[Key, list[Record]] = {}
    for record in actual.listing.ours if actual.listing is not None else ():
        found.setdefault(key_of(record), []).append(record)
    return found


def _after(before: Mapping[Key, list[Record]], changes: list[Change]) -> dict[Key, list[Record]]:
    found = {key: list(records) for key, records in before.items()}
    for change in changes:
        at = found.setdefault(key_of(change.record), [])
        gone = change.record if change.do is Do.DELETE else change.before
        if gone in at:
            at.remove(gone)
        if change.do is not Do.DELETE:
            at.append(change.record)
    return found


def _unexplained(
    before: Mapping[Key, list[Record]], after: Mapping[Key, list[Record]], wanted: Mapping[Key, Entry], changes: list[Change]
) -> int:
    """Count the changes that no placement explains: records whose name vanishes, and node names with new addresses."""
    vanished = sum(len(records) for key, records in before.items() if not after[key])
    moved = [
        change for change in changes if change.do is Do.UPDATE and change.before is not None and change.before.value != change.record.value
    ]
    nodes = {key for key, entry in wanted.items() if entry.kind is Kind.NODE}
    return vanished + sum(1 for change in moved if key_of(change.record) in nodes)


__all__ = ["Outlook", "desired", "facts", "guard", "keys_wanted", "notes", "outlook", "plan", "risks", "writer_of"]


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps of a verb. START and FOLLOW change the zone."""
    config = desired.config
    verb = desired.verb
    if verb is Verb.PROVISION:
        return ()
    if verb in (Verb.STOP, Verb.UNPROVISION):
        return hand_over(actual, desired)
    if config.path and not actual.holds:
        return take_over(actual, desired) if verb is Verb.START else ()
    if not desired.writer:
        return ()
    if actual.trouble:
        return (Step("read", config.zone, actual.trouble, payload=desired.cluster),)
    if actual.listing is None:
        return ()
    found = outlook(actual, desired)
    steps = tuple(to_step(change, why, desired.cluster, actual.written) for change, why in found.changes)
    if steps and verb is Verb.START and config.path and not desired.majority:
        steps = await_majority(desired, len(steps))
    return (*remember(actual.memory, found.memory), *steps)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for a dangerous plan."""
    guard_changes(actual, desired, plan, lambda: dict(outlook(actual, desired).entries))
