"""The names of the projects, which an import has brought along. Pure.

Such a name mostly has a record already, which leads to the node where Compose has run the project. That one is taken over in place, so
the name answers at every moment. A record that leads anywhere else is left alone, like each other one of somebody else.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from osvc_ha.systems.dns.state import ADDRESS_TYPES, Change, Do, Listing, Owner, Record
from osvc_ha.systems.dns.state.wanted import Entry, Want

from .addresses import type_of
from .records import ADDRESS, Draft, choose_ingress, enter_nodes

PLAIN = ("A", "AAAA")


def fill_sites(draft: Draft) -> None:
    """Add an entry for each name. It keeps the versions of IP and the proxy that its records have."""
    names = {want.name for want in draft.desired.sites}
    for want in draft.desired.sites:
        foreign = [record for record in draft.others.get(want.name, ()) if record.type in ADDRESS_TYPES]
        if any(record.type == "CNAME" and record.value in names for record in foreign):
            continue
        taken = [replace(record, owner=Owner.TAKEN) for record in foreign] if _lead_to_nodes(foreign, draft) else []
        entry = _draft_entry(want, [*draft.held((want.name, ADDRESS)), *taken], draft)
        if taken and entry.records and not entry.keep:
            draft.others[want.name] = [record for record in draft.others[want.name] if record not in foreign]
            draft.ours.setdefault((want.name, ADDRESS), []).extend(taken)
        draft.add(entry)


def _lead_to_nodes(records: Sequence[Record], draft: Draft) -> bool:
    addresses = {address for node in draft.desired.publics for address in draft.addresses(node) or ()} if records else set()
    return all(record.type in PLAIN and record.owner is Owner.FOREIGN and record.value in addresses for record in records)


def _draft_entry(want: Want, held: Sequence[Record], draft: Draft) -> Entry:
    # The ingress nodes are not frozen, and have been back for a while.
    fit = choose_ingress(draft, want) if draft.desired.ingress_scope else ()
    # A node behind NAT has no public address, and may not keep the others from following a fault.
    reached = tuple(pair for pair in want.nodes if draft.addresses(pair[0]))
    nodes = tuple(pair for pair in reached if pair[0] in fit) or reached
    want = replace(want, proxied=any(record.proxied for record in held))
    whole = f"the nodes that serve it are {', '.join(node for node, _ in nodes)}"
    entry = enter_nodes(draft, want, Entry(want.name, ADDRESS, want.kind, whole=whole), nodes)
    types = {record.type for record in held} or {*PLAIN}
    records = tuple(pair for pair in entry.records if pair[0].type in types)
    return replace(entry, records=records or entry.records)


def plan_hand_back(name: str, addresses: Sequence[str], listing: Listing, ttl: int) -> Iterator[Change]:
    """Yield the changes that lead a name to one node, and make its records the user's again. addresses: of that node."""
    held = [record for record in listing.ours if record.name == name and record.type in PLAIN]
    own = {type_of(address): address for address in addresses}
    if not held and not any(record.name == name and record.type in ADDRESS_TYPES for record in listing.others):
        yield from (Change(Do.CREATE, Record(name, type_, address, ttl, owner=Owner.FOREIGN)) for type_, address in own.items())
    if own.keys().isdisjoint(record.type for record in held):
        return
    for type_ in PLAIN:
        same = sorted((record for record in held if record.type == type_), key=lambda record: record.value != own.get(record.type))
        if same and type_ in own:
            first = same.pop(0)
            yield Change(Do.UPDATE, replace(first, value=own[type_], owner=Owner.FOREIGN), first)
        yield from (Change(Do.DELETE, record) for record in same)
