"""Turns planned changes into edits of whole RRsets, and these into UPDATE messages with prerequisites for all they are based on."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from osvc_ha.systems.dns.state import Change, Do, Owner
from osvc_ha.systems.dns.state.names import canonical, txt
from osvc_ha.systems.dns.state.registry import Key, in_registry, mark, too_long

from .registry_zone import Zone

if TYPE_CHECKING:
    import dns.name
    import dns.rdata
    import dns.update

# The maximum of a TCP message is 65,535 bytes. The rest is for the header, the zone and the signature.
ROOM = 64_000
# Bytes per record besides name and value: a pointer to the zone, the last dot, type, class, TTL, length.
FRAME = 14
# The maximum length of a mark: TXT values come in strings of 255 characters.
MARK_BYTES = "-" * 60


@dataclass(frozen=True)
class Edit:
    """One RRset before and after the change. No values mean that it does not exist.

    marks: the values of its mark before. marked: does it get our mark? bare: no other record may exist at the name (a CNAME).
    An edit without values before and after deletes a leftover mark.
    """

    key: Key
    mark_key: Key
    before: tuple[str, ...]
    after: tuple[str, ...]
    ttl: int
    marks: tuple[str, ...]
    marked: bool
    bare: bool = False

    @property
    def orphaned(self) -> bool:
        """Does this edit only delete a leftover mark?"""
        return not self.before and not self.after

    def done(self, zone: Zone, cluster_id: str) -> bool:
        """Is the zone already as this edit would make it?"""
        owned = zone.owner(self.key, cluster_id) is Owner.OURS if self.marked else not zone.values(self.mark_key)
        return owned and zone.canonical(self.key) == {canonical(self.key[1], value): self.ttl for value in self.after}

    def untouched(self, zone: Zone) -> bool:
        """Is everything that the edit is based on unchanged?"""
        return zone.values(self.key) == self.before and zone.values(self.mark_key) == self.marks


def edits_of(changes: Iterable[Change], zone: Zone, cluster_id: str) -> tuple[list[Edit], list[str]]:
    """Return the edits, deletions last, and a sentence for each record that must not be changed."""
    grouped: dict[Key, list[Change]] = {}
    edited: dict[str, set[str]] = {}
    for change in changes:
        grouped.setdefault((change.record.name, change.record.type), []).append(change)
        edited.setdefault(change.record.name, set()).add(change.record.type)
    edits: list[Edit] = []
    refused: list[str] = []
    for key, group in grouped.items():
        words = _refusal(key, group, zone, cluster_id, edited[key[0]])
        if words:
            refused.append(words)
            continue
        edit = _edit(key, group, zone)
        if not edit.done(zone, cluster_id):
            edits.append(edit)
    return sorted(edits, key=lambda edit: not edit.after), refused


def orphans_of(changes: Iterable[Change], zone: Zone, cluster_id: str) -> list[Edit]:
    """Return the edits that delete our leftover marks, except where the record is about to be created again."""
    coming = {(change.record.name, change.record.type) for change in changes}
    left = [(key, zone.mark_of(key)) for key in zone.orphans(cluster_id) if key not in coming]
    return [Edit(key, mark_key, (), (), 0, zone.values(mark_key), marked=False) for key, mark_key in left]


def _edit(key: Key, group: Sequence[Change], zone: Zone) -> Edit:
    values = dict(zone.canonical(key))
    for change in group:
        if change.before is not None:
            values.pop(canonical(key[1], change.before.value), None)
        if change.do is Do.DELETE:
            values.pop(canonical(key[1], change.record.value), None)
    wanted = {canonical(key[1], change.record.value): change.record.ttl for change in group if change.do is not Do.DELETE}
    # All records of an RRset have the same TTL (RFC 2181 5.2).
    ttl = min(wanted.values()) if wanted else min(values.values(), default=0)
    mark_key = zone.mark_of(key)
    bare = key[1] == "CNAME" and bool(wanted) and not zone.types_at(key[0])
    after = tuple(sorted({**values, **wanted}))
    is_marked = bool(after) and not any(change.hands_back for change in group)
    return Edit(key, mark_key, zone.values(key), after, ttl, zone.values(mark_key), is_marked, bare)


def somebody_wrote(edit: Edit, zone: Zone) -> str:
    """Return the message for an edit whose RRset has changed in the meantime."""
    now = ", ".join(zone.values(edit.key)) or "deleted"
    was = ", ".join(edit.before) or "missing"
    whose = "" if zone.values(edit.mark_key) == edit.marks else f"; its mark is {', '.join(zone.values(edit.mark_key)) or 'deleted'}"
    return f"{edit.key[1]} {edit.key[0]} was changed by somebody else: it was {was}, now it is {now}{whose}; the next run plans again"


def _refusal(key: Key, group: Sequence[Change], zone: Zone, cluster_id: str, edited: set[str]) -> str:
    """Return why this RRset must not be changed; "" when it may be."""
    name, type = key
    owner = zone.owner(key, cluster_id)
    there = ", ".join(zone.canonical(key))
    if name != zone.name and not name.endswith(f".{zone.name}"):
        return f"{type} {name}: is not in the zone {zone.name}"
    if in_registry(name, zone.name):
        return f"{type} {name}: this name is reserved for osvc_ha's marks; choose another name"
    if too_long(name, type, zone.name):
        return f"{type} {name}: too long, because its mark needs a longer name; shorten the name"
    if owner is Owner.OTHER:
        return f"{type} {name}: belongs to another cluster; choose another name, or delete the mark {zone.mark_of(key)[0]} TXT"
    # Each value has to be one that the plan has seen.
    taken = {canonical(type, (change.before or change.record).value) for change in group if change.takes_over}
    if owner is not Owner.OURS and (zone.canonical(key).keys() - taken or owner is Owner.FOREIGN):
        return f"{type} {name}: already exists and is not managed by osvc_ha ({there or 'its mark'}); delete it or choose another name"
    others = zone.types_at(name) if type == "CNAME" else ("CNAME",) if (name, "CNAME") in zone.rrsets else ()
    blocking = [other for other in others if other not in edited]
    if blocking and type not in others and any(change.do is not Do.DELETE for change in group):
        return f"{type} {name}: a CNAME and other records cannot share a name, and {blocking[0]} exists; delete that or choose another name"
    for change in group:
        before = change.before and canonical(type, change.before.value)
        if before and before not in zone.canonical(key) and canonical(type, change.record.value) not in zone.canonical(key):
            return f"{type} {name} was changed by somebody else: it was {before}, now it is {there or 'deleted'}"
    return ""


def names_of(edits: Iterable[Edit]) -> tuple[str, ...]:
    """Return the records as messages name them."""
    return tuple(f"{edit.key[1]} {edit.key[0]}" for edit in edits)


def by_name(edits: Iterable[Edit]) -> list[list[Edit]]:
    """Group the edits by name, in the order of their first. One name's edits are never split."""
    found: dict[str, list[Edit]] = {}
    for edit in edits:
        found.setdefault(edit.key[0], []).append(edit)
    return list(found.values())


def messages(groups: Sequence[list[Edit]], zone: str, cluster_id: str) -> Iterator[tuple[list[Edit], dns.update.UpdateMessage]]:
    """Return as few UPDATE messages as possible. 64 KiB hold about 250 new or 350 changed records, so one is nearly always enough."""
    edits: list[Edit] = []
    size = 0
    for group in groups:
        more = sum(_size(edit, zone) for edit in group)
        if edits and size + more > ROOM:
            yield edits, _message(edits, zone, cluster_id)
            edits = []
            size = 0
        edits = edits + group
        size += more
    if edits:
        yield edits, _message(edits, zone, cluster_id)


def _size(edit: Edit, zone: str) -> int:
    """Return the maximum size in bytes. Only the zone's name is sure to be compressed: a pointer reaches only 16 KiB (RFC 1035 4.1.4)."""
    sets = ((edit.key, edit.before, edit.after), (edit.mark_key, edit.marks, (MARK_BYTES,) if edit.marked else ()))
    total = len(edit.key[0]) - len(zone) + FRAME
    for (name, _), before, after in sets:
        frame = len(name) - len(zone) + FRAME
        total += sum(frame + len(value) for value in (*before, *after)) + 2 * frame
    return total


def _message(edits: Sequence[Edit], zone: str, cluster_id: str) -> dns.update.UpdateMessage:
    import dns.name
    import dns.update

    message = dns.update.UpdateMessage(dns.name.from_text(zone))
    aliased = {edit.key[0] for edit in edits if edit.key[1] == "CNAME"}
    names = {name: dns.name.from_text(name) for edit in edits for name in (edit.key[0], edit.mark_key[0])}
    for edit in edits:
        _require(message, edit, names, edit.key[0] in aliased)
    # A CNAME has to be deleted before an address is created at its name, and the other way round.
    for edit in edits:
        for key, values, keep in ((edit.key, edit.before, edit.after), (edit.mark_key, edit.marks, edit.marked)):
            if values and not keep:
                message.delete(names[key[0]], key[1])
    ours = txt(mark(cluster_id))
    for edit in edits:
        if edit.after:
            message.replace(names[edit.key[0]], edit.ttl, *_rdatas(edit.key[1], edit.after))
        if edit.marked and edit.marks != (ours,):
            message.replace(names[edit.mark_key[0]], edit.ttl, *_rdatas("TXT", (ours,)))
    return message


def _require(message: dns.update.UpdateMessage, edit: Edit, names: Mapping[str, dns.name.Name], aliased: bool) -> None:
    """Add the prerequisites: nobody has changed the RRset since it was read.

    A new record also requires that there is no CNAME: a server would silently ignore an address beside one (RFC 2136 3.4.2.2).
    """
    for key, values in ((edit.key, edit.before), (edit.mark_key, edit.marks)):
        if values:
            message.present(names[key[0]], *_rdatas(key[1], values))
        else:
            message.absent(names[key[0]], key[1])
    if edit.bare:
        message.absent(names[edit.key[0]])
    elif edit.after and not edit.before and not aliased:
        message.absent(names[edit.key[0]], "CNAME")


def _rdatas(type: str, values: Iterable[str]) -> list[dns.rdata.Rdata]:
    import dns.name
    import dns.rdata

    return [dns.rdata.from_text("IN", type, value, origin=dns.name.root, relativize=False) for value in values]
