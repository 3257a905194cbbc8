"""FOLLOW: the changes that turn the zone as it is into the zone as it should be. START makes the same ones. Pure.

The order, in which every name always has a record:

1. Records that must be deleted before they can be replaced (a CNAME by addresses, or the reverse), each followed by its replacement.
2. New and altered records. Addresses come before records that point to them. Short names come before long ones: a name needs its
   address before a new name below it ends the wildcard's answer for it (RFC 4592).
3. Deletions, in the reverse order.

A name and its wildcard are neighbours, so that one batch holds both.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import cast

from osvc_ha.systems.dns.state import ADDRESS_TYPES, AUTOMATIC, Actual, Change, Do, Listing, Owner, Record
from osvc_ha.systems.dns.state.names import is_wildcard
from osvc_ha.systems.dns.state.wanted import Desired, Entry, Key, Kind

from .flapping import Memory, turned
from .records import ADDRESS, Draft, fill, fill_below, fill_seeds, gives_way
from .sites import fill_sites

# Conflicts with records that this cluster does not manage: they are reported and left unchanged, and the rest proceeds.


def give_way(draft: Draft) -> None:
    """Remove from the entries every record that conflicts with somebody else's."""
    # Addresses first: they decide whether a CNAME of ours is replaced.
    for key, entry in sorted(draft.entries.items(), key=lambda pair: pair[1].family != ADDRESS):
        draft.entries[key] = _allowed(draft, entry)


def _allowed(draft: Draft, entry: Entry) -> Entry:
    held = draft.held((entry.name, entry.family))
    cut = _cut_off(draft, entry.name) or _own_alias(draft, entry)
    allowed: list[tuple[Record, str]] = []
    for record, why in entry.records:
        same = next(
            (
                candidate
                for candidate in draft.others.get(entry.name, ())
                if (candidate.type, candidate.value) == (record.type, record.value)
            ),
            None,
        )
        if same is not None:
            draft.note(f"{record} already exists and {_whose(same)}; it is left unchanged. Delete it, and osvc_ha writes it")
            continue
        blocking = cut or _blocking(draft, record, held)
        if blocking is None or any((candidate.type, candidate.value) == (record.type, record.value) for candidate in held):
            allowed.append((record, why))
        else:
            draft.note(f"{record} is not written: {blocking} exists and {_whose(blocking)}; delete that one, or choose another name")
    lost = len(allowed) < len(entry.records)
    if lost and not allowed and not held and entry.kind is not Kind.BELOW:
        draft.blocked.append(entry.name)
    # The existing record stays when its replacement cannot be written: otherwise the name would have neither.
    return replace(entry, records=tuple(allowed), keep=entry.keep or (lost and not allowed))


def _blocking(draft: Draft, record: Record, held: tuple[Record, ...]) -> Record | None:
    """Return a foreign record that may not stand beside this one, or whose RRset this one would take over."""
    for other in draft.others.get(record.name, ()):
        alone = "CNAME" in (other.type, record.type)
        taken = other.type == record.type and all(candidate.type != record.type for candidate in held)
        mixed = other.type in ADDRESS_TYPES and record.type in ADDRESS_TYPES and not held
        if alone or taken or mixed:
            return other
    return None


def _cut_off(draft: Draft, name: str) -> Record | None:
    """Return a delegation (NS) at or above the name, or a DNAME above it: resolvers would not see a record written there."""
    zone = draft.desired.config.zone
    level = name
    while level != zone and "." in level:
        for other in draft.others.get(level, ()):
            if other.type == "NS" or (other.type == "DNAME" and level != name):
                return other
        level = level.partition(".")[2]
    return None


def _own_alias(draft: Draft, entry: Entry) -> Record | None:
    """Return a CNAME of this cluster that no wanted address replaces: no other record may stand beside it."""
    if entry.family == ADDRESS or _addresses_wanted(draft, entry.name):
        return None
    return next((record for record in draft.held((entry.name, ADDRESS)) if record.type == "CNAME"), None)


def _addresses_wanted(draft: Draft, name: str) -> int:
    """Return the number of addresses wanted for a name."""
    found = draft.entries.get((name, ADDRESS))
    return len(found.records) if found is not None else 0


def _whose(record: Record) -> str:
    return {Owner.OURS: "is an earlier record of this cluster", Owner.OTHER: "belongs to another cluster"}.get(
        record.owner, "is not managed by osvc_ha"
    )


Reasoned = tuple[Change, str]
RANK = {ADDRESS: 0, "TXT": 1, "SRV": 2}


@dataclass(frozen=True)
class Outlook:
    """The changes to make, and the records of this cluster that the zone then has."""

    changes: tuple[Reasoned, ...]
    notes: tuple[str, ...]
    memory: Memory
    entries: tuple[tuple[Key, Entry], ...]
    blocked: tuple[str, ...] = ()

    @property
    def records(self) -> tuple[Record, ...]:
        """Every wanted record, sorted."""
        return tuple(sorted(record for _, entry in self.entries for record, _ in entry.records))


def outlook(actual: Actual, desired: Desired) -> Outlook:
    """Compute the changes. The result is kept for this check: the plan, the guard and the notes all use it."""
    for of, found in desired.worked_out:
        if of is actual:
            return cast(Outlook, found)
    found = _outlook(actual, desired)
    desired.worked_out[:] = [(actual, found)]
    return found


def _outlook(actual: Actual, desired: Desired) -> Outlook:
    draft = Draft(actual, desired, turned(actual, desired), actual.listing or Listing(()))
    fill(draft)
    fill_sites(draft)
    fill_seeds(draft)
    fill_below(draft)
    give_way(draft)
    changes = _changes(draft)
    entries = tuple(sorted(draft.entries.items(), key=lambda pair: pair[0]))
    return Outlook(changes, tuple(draft.notes), draft.memory, entries, tuple(draft.blocked))


def keys_wanted(actual: Actual, desired: Desired) -> tuple[Key, ...]:
    """Return (name, type) of every record that this cluster may write. A server that refuses a zone transfer is asked for each of them."""
    entries = outlook(replace(actual, listing=Listing(())), desired).entries
    return tuple((name, type_) for (name, of), _ in entries for type_ in (("A", "AAAA") if of == ADDRESS else (of,)))


@dataclass
class _Lists:
    swaps: list[Reasoned] = field(default_factory=list)
    makes: list[Reasoned] = field(default_factory=list)
    ends: list[Reasoned] = field(default_factory=list)

    def ordered(self) -> tuple[Reasoned, ...]:
        makes = sorted(self.makes, key=_rank_record)
        ends = sorted(self.ends, key=_rank_record, reverse=True)
        return (*self.swaps, *makes, *ends)


def _rank_record(reasoned: Reasoned) -> tuple[int, int, str, bool, str, str]:
    record = reasoned[0].record
    bare = record.name[2:] if is_wildcard(record.name) else record.name
    return RANK.get(record.type, 0), bare.count("."), bare, bare != record.name, record.type, record.value


def _changes(draft: Draft) -> tuple[Reasoned, ...]:
    """Return every change with its reason. ``policy`` decides whether names that are no longer requested are deleted."""
    lists = _Lists()
    for key in sorted(draft.entries):
        _compare(draft, draft.entries[key], list(draft.held(key)), lists)
    for key in sorted(set(draft.ours) - set(draft.entries)):
        _unasked(draft, key, lists)
    return lists.ordered()


def _unasked(draft: Draft, key: Key, lists: _Lists) -> None:
    config = draft.desired.config
    name = key[0]
    what = f"{name} {'/'.join(sorted({record.type for record in draft.held(key)}))} is no longer requested"
    if config.policy != "sync":
        draft.note(f"{what}; it stays (policy=sync would delete it)")
    elif draft.desired.unsure:
        draft.note(f"{what}; it stays because some labels cannot be read")
    else:
        lists.ends += [(Change(Do.DELETE, record), f"{record} is deleted: no longer requested") for record in draft.held(key)]


def _compare(draft: Draft, entry: Entry, held: list[Record], lists: _Lists) -> None:
    """Compare one name. Records with a wanted value stay; the others are updated to missing values of the same type, or deleted."""
    wanted: dict[tuple[str, str], tuple[Record, str]] = {(record.type, record.value): (record, why) for record, why in entry.records}
    spare: list[Record] = []
    for record in sorted(held):
        found = wanted.pop((record.type, record.value), None)
        if found is None:
            spare.append(record)
        elif record.owner is Owner.TAKEN:
            lists.makes.append((Change(Do.UPDATE, replace(found[0], ident=record.ident), record), f"{record} is taken over: {found[1]}"))
        elif normal(record) != normal(found[0]):
            shall = replace(found[0], ident=record.ident)
            lists.makes.append((Change(Do.UPDATE, shall, record), f"{shall}: {_settings(record)} becomes {_settings(shall)}"))
    if entry.keep:
        spare = [record for record in spare if gives_way(record, entry)]
    for key, (record, why) in sorted(wanted.items()):
        old = next((candidate for candidate in spare if candidate.type == record.type), None)
        if old is not None:
            spare.remove(old)
            del wanted[key]
            change = Change(Do.UPDATE, replace(record, ident=old.ident), old)
            lists.makes.append((change, f"{record} replaces {old.value}: {why}"))
    new = [(Change(Do.CREATE, record), f"{record}: {why}") for record, why in wanted.values()]
    gone = [(Change(Do.DELETE, record), f"{record} is deleted: {entry.whole or 'not wanted'}") for record in spare]
    if new and "CNAME" in {record.type for record in [*spare, *(change.record for change, _ in new)]}:
        lists.swaps += [*gone, *new]
    else:
        lists.makes += new
        lists.ends += _but_the_last(draft, entry, held, gone, bool(entry.records))


def _but_the_last(draft: Draft, entry: Entry, held: list[Record], gone: list[Reasoned], replaced: bool) -> list[Reasoned]:
    """Drop the deletions that would leave a name without any record, unless that is intended."""
    if not gone or replaced or entry.withdrawn or len(gone) < len(held):
        return gone
    if entry.kind is Kind.BELOW:
        return gone
    draft.note(f"{entry.name}: its last records stay, because the name would be empty without them")
    return []


def normal(record: Record) -> Record:
    """Return the form in which records are compared: a proxied record has no TTL of its own (kubernetes-sigs/external-dns#1463)."""
    return replace(record, ttl=AUTOMATIC) if record.proxied else record


def _settings(record: Record) -> str:
    if record.proxied:
        return "proxied"
    return "TTL automatic" if record.ttl == AUTOMATIC else f"TTL {record.ttl}"
