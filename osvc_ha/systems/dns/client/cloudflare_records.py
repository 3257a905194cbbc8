"""Converts Cloudflare's records to ours and back. No calls.

The comment tells the owner: its first word is ``osvc-ha:<cluster id>``. Text that a person adds after it is kept.
"""

from __future__ import annotations

import contextlib
import gc
import hashlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.dns.state import AUTOMATIC, Change, Do, Owner, Record, canonical

MARK = "osvc-ha:"
# The lowest limit of all plans (developers.cloudflare.com/dns/manage-dns-records/reference/record-attributes). Tags would be the
# natural mark, but a free zone does not support them (error 9300).
LONGEST_COMMENT = 100
HANDED_BACK = "no longer managed by osvc-ha"
OURS = Owner.OURS
FOREIGN = Owner.FOREIGN
PROXIABLE = frozenset({"A", "AAAA", "CNAME"})


def mark_of(cluster: str) -> str:
    """Return the comment on a cluster's records. It has a hash in place of an id that is too long."""
    found = MARK + "".join("-" if letter.isspace() else letter for letter in cluster)
    return found if len(found) <= LONGEST_COMMENT else MARK + hashlib.sha256(cluster.encode()).hexdigest()


def owner_of(comment: Any, mark: str) -> Owner:
    """Return the owner of a record with this comment."""
    if not comment or not comment.startswith(MARK):
        return FOREIGN
    return OURS if comment.partition(" ")[0] == mark else Owner.OTHER


def record_of(row: Mapping[str, Any], mark: str) -> Record:
    """Return a record from the API."""
    type_ = row["type"]
    # The API validates what it stores, and an IPv4 address has only one spelling.
    value = row["content"] if type_ == "A" else _value(type_, row)
    owner = owner_of(row.get("comment"), mark)
    return Record(row["name"].lower(), type_, value, int(row["ttl"]), row.get("proxied") is True, owner, row["id"])


class Reading:
    """Converts rows to records. An unmodified row keeps its record: creating 10,000 of them is most of the time of a check."""

    def __init__(self, mark: str) -> None:
        self.mark = mark
        # By id: when it was last modified, its comment, the record.
        self._known: dict[str, tuple[str, Any, Record]] = {}

    def split(self, rows: Iterable[Mapping[str, Any]]) -> tuple[list[Record], list[Record]]:
        """Return (ours, all others)."""
        ours: list[Record] = []
        others: list[Record] = []
        kept: dict[str, tuple[str, Any, Record]] = {}
        for row in rows:
            ident = row["id"]
            modified = row.get("modified_on")
            comment = row.get("comment")
            known = self._known.get(ident)
            if known is None or not modified or known[0] != modified or known[1] != comment:
                known = (modified or "", comment, record_of(row, self.mark))
            kept[ident] = known
            (ours if known[2].owner is OURS else others).append(known[2])
        self._known = kept
        return ours, others


@contextlib.contextmanager
def undisturbed() -> Iterator[None]:
    """Pause Python's garbage collector of reference cycles. It would scan all rows repeatedly while they are read, which takes a third
    of a check, and they have no cycles.
    """
    if not gc.isenabled():
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


def _value(type_: str, row: Mapping[str, Any]) -> str:
    if type_ == "SRV" and row.get("data"):
        parts = row["data"]
        return canonical("SRV", f"{parts['priority']:.0f} {parts['weight']:.0f} {parts['port']:.0f} {parts['target']}")
    content = str(row.get("content") or "")
    try:
        return canonical(type_, content)
    except ConfigError:
        # A foreign record, which is only compared.
        return content


def body(record: Record) -> dict[str, Any]:
    """Return a record's fields for the API. The comment is not among them, so an update leaves it unchanged."""
    made: dict[str, Any] = {"name": record.name, "type": record.type, "ttl": AUTOMATIC if record.proxied else record.ttl}
    if record.type == "SRV":
        priority, weight, port, target = record.value.split()
        made["data"] = {"priority": int(priority), "weight": int(weight), "port": int(port), "target": target}
    else:
        made["content"] = record.value
    # Sent only where it has a meaning: other types cannot be proxied (error 9004).
    if record.type in PROXIABLE:
        made["proxied"] = record.proxied
    return made


def describe_change(change: Change, mark: str) -> dict[str, Any]:
    """Return the fields of a new or changed record, with a comment if its owner changes."""
    if change.hands_back:
        return {**body(change.record), "comment": HANDED_BACK}
    if change.do is Do.CREATE or change.takes_over:
        return {**body(change.record), "comment": mark}
    return body(change.record)


def ident_of(change: Change) -> str:
    """Return Cloudflare's id of the record that a change updates or deletes."""
    return change.record.ident or (change.before.ident if change.before is not None else "")


def batch_of(changes: Iterable[Change], mark: str) -> dict[str, list[dict[str, Any]]]:
    """Return the body of one batch. The API executes deletes, then patches, then posts."""
    made: dict[str, list[dict[str, Any]]] = {}
    for change in changes:
        if change.do is Do.DELETE:
            made.setdefault("deletes", []).append({"id": ident_of(change)})
        elif change.do is Do.UPDATE:
            made.setdefault("patches", []).append({"id": ident_of(change), **describe_change(change, mark)})
        else:
            made.setdefault("posts", []).append(describe_change(change, mark))
    return made


def still_to_do(changes: Iterable[Change], ours: Iterable[Record]) -> list[Change]:
    """Return the changes that are still missing after a call without an answer."""
    there = list(ours)
    alike = set(there)
    by_ident = {record.ident: record for record in there}
    left = []
    for change in changes:
        if change.do is Do.CREATE:
            done = change.record in alike
        elif change.do is Do.DELETE:
            done = ident_of(change) not in by_ident
        else:
            done = by_ident.get(ident_of(change)) == change.record
        if not done:
            left.append(change)
    return left
