"""A Provider for servers that accept dynamic updates (RFC 2136): Knot, BIND, PowerDNS.

The zone is read by a transfer: a full one first, then only the changes (IXFR). It is written by one signed UPDATE message. The
message's prerequisites repeat everything that the decision was based on. If two nodes write at the same time, the second one's message
is refused, and their values never mix.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.systems.dns.config import Config
from osvc_ha.systems.dns.state import Change, Listing
from osvc_ha.systems.dns.state.names import parse_servers
from osvc_ha.systems.dns.state.registry import Key

from .provider import Wanted, nothing
from .registry_zone import Line, Zone, ends, lines_of, of_answers, serial_of
from .rfc2136_link import Answered, Link, Wire, read_key
from .rfc2136_update import Edit, by_name, edits_of, messages, names_of, orphans_of, somebody_wrote

if TYPE_CHECKING:
    import dns.message

# Attempts: all together, again without what somebody else changed, then each name alone.
ROUNDS = 3
# A full transfer at least this often: a zone edited by hand without a new serial looks unchanged to IXFR.
WHOLE_SECONDS = 600.0
# After these errors no other message would succeed. BADKEY is missing here because Knot also returns it when its acl refuses.
HOPELESS = frozenset(("BADSIG", "BADTIME", "UNSIGNED", "NOTIMP"))
NO_TRANSFER = frozenset(("REFUSED", "NOTAUTH", "BADKEY", "NOTIMP", "FORMERR"))
NOT_WHOLE = (
    "{zone}: the server allows no zone transfer for {key}, so records that are no longer requested cannot be found, and stay; "
    "allow the transfer (Knot: action: [update, transfer] in the acl; BIND: allow-transfer)"
)


class Rfc2136:
    """One zone on its primary, for one cluster. Keep the object between checks: it remembers the zone, and then reads only changes."""

    def __init__(self, config: Config, cluster_id: str, host: Host) -> None:
        key = read_key(Path(config.tsig_key_file), host) if config.tsig_key_file else None
        # The records to ask for if the server refuses transfers.
        self._names: set[Key] = set()
        self._wanted: Wanted = nothing
        self._zone_name = config.zone
        self._cluster_id = cluster_id
        self._link = Link(parse_servers(config.server), key, config.zone, config.timeout)
        self._zone: Zone | None = None
        self._whole_at = 0.0
        self._current = False

    def listing(self, wanted: Wanted = nothing) -> Listing:
        """Return the whole zone with the owners of its records. ObserveError contains the server's message and what to do."""
        self._current = False
        self._wanted = wanted
        self._look()
        self._current = True
        assert self._zone is not None
        return self._zone.listing(self._cluster_id)

    def write(self, changes: Sequence[Change]) -> None:
        """Write all changes in one message. If a record is refused or was changed by somebody else, the others are written, and
        ApplyError names the rest.
        """
        try:
            refused = self._write(changes)
        except ObserveError as error:
            raise ApplyError(str(error)) from error
        finally:
            self._current = False
        if refused:
            raise ApplyError("; ".join(refused))

    def _write(self, changes: Sequence[Change]) -> list[str]:
        self._names |= {(change.record.name, change.record.type) for change in changes}
        zone = self._zone if self._zone is not None and self._current and self._zone.complete else self._look()
        edits, refused = edits_of(changes, zone, self._cluster_id)
        edits += orphans_of(changes, zone, self._cluster_id)
        alone = False
        denials: dict[str, list[Edit]] = {}
        for turn in range(ROUNDS):
            failed = self._send(by_name(edits), alone)
            if not failed:
                break
            zone = self._look()
            edits = []
            last = alone or turn == ROUNDS - 1
            for batch, error in failed:
                left = self._left(batch, zone, refused)
                denied = isinstance(error, Answered) and not error.somebody_wrote
                if left and (last or (denied and len(by_name(batch)) == 1)):
                    denials.setdefault(str(error), []).extend(left)
                elif left:
                    keys = {edit.key for edit in left}
                    again, words = edits_of(
                        (change for change in changes if (change.record.name, change.record.type) in keys), zone, self._cluster_id
                    )
                    edits += again
                    refused += words
                    alone = alone or denied or turn == ROUNDS - 2
        return [*refused, *(f"{', '.join(names_of(left))}: {words}" for words, left in denials.items())]

    def _left(self, edits: Iterable[Edit], zone: Zone, refused: list[str]) -> list[Edit]:
        """Return the edits that were not done and can be repeated unchanged."""
        todo = [edit for edit in edits if not edit.orphaned and not edit.done(zone, self._cluster_id)]
        refused += [somebody_wrote(edit, zone) for edit in todo if not edit.untouched(zone)]
        return [edit for edit in todo if edit.untouched(zone)]

    def _send(self, groups: list[list[Edit]], alone: bool) -> list[tuple[list[Edit], HaError]]:
        """Send the edits. Returns those that failed or got no answer, with the reason. After a time-out nothing more is sent."""

        def work(wire: Wire) -> list[tuple[list[Edit], HaError]]:
            failed: list[tuple[list[Edit], HaError]] = []
            silence: HaError | None = None
            for batch in ([group] for group in groups) if alone else [groups]:
                for edits, message in messages(batch, self._zone_name, self._cluster_id):
                    if silence is None:
                        try:
                            wire.ask(message, f"update {self._zone_name}")
                            continue
                        except Answered as error:
                            if error.code in HOPELESS:
                                raise
                            failed.append((edits, error))
                            continue
                        except ObserveError as error:
                            silence = error
                    failed.append((edits, silence))
            return failed

        return self._link.writing(work) if groups else []

    def _look(self) -> Zone:
        now = time.monotonic()
        known = self._zone if self._zone is not None and self._zone.complete and now - self._whole_at < WHOLE_SECONDS else None
        zone = self._link.reading(lambda wire: self._read(wire, known))
        if zone.complete and known is None:
            self._whole_at = now
        self._zone = zone
        self._names |= {key for key in zone.rrsets if not zone.complete}
        return zone

    def _read(self, wire: Wire, known: Zone | None) -> Zone:
        if known is not None:
            # Not every server supports IXFR. Any other problem shows up again in the full transfer.
            with contextlib.suppress(Answered):
                lines = self._transfer(wire, known.serial)
                # The server may have lost its data or be another one. Its changes then do not apply to our copy.
                if len(lines) > 1 or serial_of(lines[0]) == known.serial:
                    return known.transferred(lines)
        try:
            return Zone(self._zone_name).transferred(self._transfer(wire, None))
        except Answered as error:
            if error.code not in NO_TRANSFER or not self._has_zone(wire):
                raise
            return self._questions(wire)

    def _transfer(self, wire: Wire, since: int | None) -> list[Line]:
        import dns.message
        import dns.name
        import dns.rrset

        zone = dns.name.from_text(self._zone_name)
        query = dns.message.make_query(zone, "AXFR" if since is None else "IXFR")
        if since is not None:
            query.authority.append(dns.rrset.from_text(zone, 0, "IN", "SOA", f". . {since} 0 0 0 0"))
        lines: list[Line] = []

        def last(answer: dns.message.Message) -> bool:
            lines.extend(lines_of(answer))
            if not lines or lines[0].type != "SOA":
                raise Answered("FORMERR", f"{wire.where}: the transfer of {self._zone_name} has no SOA record; check server and zone")
            return ends(lines, since)

        for _ in wire.stream(query, f"transfer {self._zone_name}", last):
            pass
        return lines

    def _has_zone(self, wire: Wire) -> bool:
        """Does the server have the zone, so that only the transfer is refused?"""
        import dns.flags

        try:
            answer = self._ask(wire, (self._zone_name, "SOA"))
        except Answered:
            return False
        return bool(answer.flags & dns.flags.AA) and bool(answer.answer)

    def _questions(self, wire: Wire) -> Zone:
        """Ask for each known name. A wildcard's answer looks like a record of the name; only a prerequisite can tell them apart."""
        zone = Zone(self._zone_name, complete=False, notes=(NOT_WHOLE.format(zone=self._zone_name, key=self._link.key_words),))
        self._names |= set(self._wanted())
        marks = {zone.mark_of(key) for key in self._names}
        answered: dict[Key, list[Line]] = {}
        for key in sorted(self._names | marks):
            lines = [line for line in lines_of(self._ask(wire, key)) if line.name == key[0]]
            if lines:
                answered[key] = lines
        if answered and not self._really_there(wire, answered):
            answered = {key: lines for key, lines in answered.items() if self._really_there(wire, {key: lines})}
        zone.rrsets = of_answers(self._zone_name, answered)
        return zone

    def _ask(self, wire: Wire, key: Key) -> dns.message.Message:
        import dns.message

        return wire.ask(dns.message.make_query(f"{key[0]}.", key[1]), f"tell {key[1]} {key[0]}", ("NOERROR", "NXDOMAIN"))

    def _really_there(self, wire: Wire, answered: dict[Key, list[Line]]) -> bool:
        """Do these RRsets exist? Asked by an UPDATE message that has only prerequisites."""
        import dns.name
        import dns.update

        question = dns.update.UpdateMessage(dns.name.from_text(self._zone_name))
        for name, type in {(line.name, line.type) for lines in answered.values() for line in lines}:
            question.present(f"{name}.", type)
        try:
            wire.ask(question, f"update {self._zone_name}")
        except Answered as error:
            if error.somebody_wrote:
                return False
            raise
        return True
