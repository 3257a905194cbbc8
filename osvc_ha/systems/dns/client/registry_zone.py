"""A zone as last read from its server, with its marks. Turns transfers and answers into a Listing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.dns.state import Listing, Owner, Record
from osvc_ha.systems.dns.state.names import canonical, txt_text
from osvc_ha.systems.dns.state.registry import Key, in_registry, owner_of, registered, registry_name

if TYPE_CHECKING:
    import dns.message

# Records that a server creates when it signs a zone.
SIGNING = frozenset(("RRSIG", "NSEC", "NSEC3", "NSEC3PARAM", "TYPE65534"))
SOA = "SOA"
OLDER = range(2**31, 2**32)


@dataclass(frozen=True)
class Line:
    """One transferred record. value: as the server spells it, because a prerequisite has to repeat that."""

    name: str
    type: str
    ttl: int
    value: str


class Listed(NamedTuple):
    """The records that one RRset became in a listing, with their two source RRsets. They stay valid while both sources are unchanged."""

    values: dict[str, int]
    mark_key: Key
    mark: dict[str, int] | None
    owner: Owner
    records: tuple[Record, ...]


@dataclass
class Zone:
    """A zone. rrsets: (name, type) -> value -> ttl; an RRset is replaced, never modified. complete: False if only some names were read.

    reported: what the last listing was made of. It makes the next listing of a large zone cheap.
    """

    name: str
    serial: int = 0
    rrsets: dict[Key, dict[str, int]] = field(default_factory=dict)
    complete: bool = True
    notes: tuple[str, ...] = ()
    reported: dict[Key, Listed] = field(default_factory=dict)

    def values(self, key: Key) -> tuple[str, ...]:
        """Return the values of an RRset in the server's spelling; none if it does not exist."""
        return tuple(sorted(self.rrsets.get(key, ())))

    def canonical(self, key: Key) -> dict[str, int]:
        """Return the same in the plan's spelling, each with its TTL."""
        return {_canonical(key[1], value): ttl for value, ttl in self.rrsets.get(key, {}).items()}

    def owner(self, key: Key, cluster_id: str) -> Owner | None:
        """Return the owner in the RRset's mark, even if the RRset itself is gone; None without a mark."""
        texts = self.values(self.mark_of(key))
        return owner_of(map(txt_text, texts), cluster_id) if texts else None

    def mark_of(self, key: Key) -> Key:
        """Return the RRset that marks this one."""
        return registry_name(*key, self.name), "TXT"

    def types_at(self, name: str) -> tuple[str, ...]:
        """Return the record types at a name, sorted."""
        return tuple(sorted(type for at, type in self.rrsets if at == name))

    def listing(self, cluster_id: str) -> Listing:
        """Return every record, by owner."""
        ours: list[Record] = []
        others: list[Record] = []
        for key in sorted(self.rrsets):
            if not in_registry(key[0], self.name):
                reported = self._tell(key, cluster_id)
                (ours if reported.owner is Owner.OURS else others).extend(reported.records)
        return Listing(tuple(ours), tuple(others), notes=(*self.notes, *self._left(cluster_id)))

    def _tell(self, key: Key, cluster_id: str) -> Listed:
        values = self.rrsets[key]
        reported = self.reported.get(key)
        if reported is None or reported.values is not values or reported.mark is not self.rrsets.get(reported.mark_key):
            owner = self.owner(key, cluster_id) or Owner.FOREIGN
            mark_key = self.mark_of(key)
            records = tuple(Record(*key, value, ttl, owner=owner) for value, ttl in sorted(self.canonical(key).items()))
            reported = self.reported[key] = Listed(values, mark_key, self.rrsets.get(mark_key), owner, records)
        return reported

    def orphans(self, cluster_id: str) -> tuple[Key, ...]:
        """Return RRsets that somebody deleted by hand, while our mark is still there. Only known if the whole zone was read."""
        found = (registered(*key, self.name) for key in self.rrsets) if self.complete else ()
        return tuple(sorted(key for key in found if key and key not in self.rrsets and self.owner(key, cluster_id) is Owner.OURS))

    def _left(self, cluster_id: str) -> Iterator[str]:
        for key in self.orphans(cluster_id):
            mark = self.mark_of(key)[0]
            yield f"{key[1]} {key[0]} was deleted, but its mark {mark} TXT still exists; the next write deletes it"

    def transferred(self, lines: list[Line]) -> Zone:
        """Return the zone after a transfer: a whole one (AXFR), changes (IXFR, RFC 1995 4), or nothing because the zone is unchanged."""
        newest = serial_of(lines[0])
        if len(lines) == 1:
            return self
        if not is_incremental(lines):
            made = Zone(self.name, newest)
            for line in lines[:-1]:
                made._add(line)
            return made
        made = Zone(self.name, newest, dict(self.rrsets), reported=self.reported)
        adding = True
        for line in lines[1:-1]:
            if line.type == SOA:
                adding = not adding
            (made._add if adding else made._take)(line)
        return made

    def _add(self, line: Line) -> None:
        if line.type not in SIGNING:
            key = line.name, line.type
            self.rrsets[key] = {**self.rrsets.get(key, {}), line.value: line.ttl}

    def _take(self, line: Line) -> None:
        key = line.name, line.type
        left = {value: ttl for value, ttl in self.rrsets.pop(key, {}).items() if value != line.value}
        if left:
            self.rrsets[key] = left


def serial_of(line: Line) -> int:
    """Return the serial in an SOA."""
    return int(line.value.split()[2])


def is_incremental(lines: list[Line]) -> bool:
    """Does an IXFR answer contain changes? Then its second record is the SOA that they start from."""
    return len(lines) > 2 and lines[1].type == SOA


def ends(lines: list[Line], since: int | None) -> bool:
    """Is the transfer complete? since: the serial that an IXFR started from, None for an AXFR."""
    newest = serial_of(lines[0])
    if len(lines) == 1:
        # RFC 1995 2: the server has nothing newer. RFC 1982: serials wrap around.
        return since is not None and (newest == since or (newest - since) % 2**32 in OLDER)
    if lines[-1].type != SOA or serial_of(lines[-1]) != newest:
        return False
    # In an answer with changes the newest SOA comes three times: first, before the last additions, and last.
    return not is_incremental(lines) or sum(line.type == SOA and serial_of(line) == newest for line in lines) == 3


def lines_of(message: dns.message.Message) -> Iterator[Line]:
    """Yield the answer section, record by record; names absolute, lower case, without the last dot."""
    import dns.rdatatype

    for rrset in message.answer:
        name = rrset.name.to_text(omit_final_dot=True).lower()
        type = dns.rdatatype.to_text(rrset.rdtype)
        for rdata in rrset:
            yield Line(name, type, rrset.ttl, rdata.to_text())


def of_answers(zone: str, answered: Mapping[Key, Iterable[Line]]) -> dict[Key, dict[str, int]]:
    """Return the RRsets in the answers to single questions."""
    made = Zone(zone)
    for lines in answered.values():
        for line in lines:
            made._add(line)
    return made.rrsets


def _canonical(type: str, value: str) -> str:
    if type == "A":
        return value
    try:
        return canonical(type, value)
    except ConfigError:
        # A foreign record of a form that we never write.
        return value
