"""From wanted names to records, given what the zone has. Pure.

``fill_below`` copies a wildcard's addresses to names that it no longer covers. A wildcard answers only for names that do not exist in
any type, and a name exists as soon as one below it does (RFC 4592, 2.2.2 and 4.1). ``_mongodb._tcp.x.example.com`` makes
``x.example.com`` exist, so ``*.example.com`` no longer answers for it.

Names with a label that begins with an underscore are left out: they are not hosts, and BIND refuses an address there (check-names).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from osvc_ha.cluster.seedlist import Seedlist, parent_of
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.dns.config import REROUTE, WITHDRAW
from osvc_ha.systems.dns.state import AUTOMATIC, LOAD_BALANCER, Actual, Listing, Record, txt
from osvc_ha.systems.dns.state.names import absolute, is_below, is_wildcard, parents
from osvc_ha.systems.dns.state.wanted import Desired, Entry, Key, Kind, Want, key_of

from .addresses import publishable, refusal, type_of
from .flapping import Memory, is_gone, is_settled

ADDRESS = "address"
Reasons = tuple[tuple[str, str], ...]


@dataclass
class Draft:
    """A plan in progress: the inputs, and the entries and notes so far. ours: only records below the configured domain.

    blocked: the wanted names that have no record of ours, because of somebody else's.
    """

    actual: Actual
    desired: Desired
    memory: Memory
    listing: Listing
    entries: dict[Key, Entry] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    ours: dict[Key, list[Record]] = field(default_factory=dict)
    others: dict[str, list[Record]] = field(default_factory=dict)
    blocked: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        for record in self.listing.others:
            self.others.setdefault(record.name, []).append(record)
        for record in self.listing.ours:
            if is_below(record.name, self.desired.config.domain):
                self.ours.setdefault(key_of(record), []).append(record)

    def note(self, sentence: str) -> None:
        """Add a note, once."""
        if sentence not in self.notes:
            self.notes.append(sentence)

    def add(self, entry: Entry) -> None:
        """Add an entry. The first entry of a key wins."""
        self.entries.setdefault((entry.name, entry.family), entry)

    def ttl(self, seconds: int) -> int:
        """Return the TTL, raised to the zone's minimum."""
        if seconds == AUTOMATIC or seconds >= self.listing.lowest_ttl:
            return seconds
        self.note(f"TTL {seconds} s is below the zone's minimum; {self.listing.lowest_ttl} s is used")
        return self.listing.lowest_ttl

    def held(self, key: Key) -> tuple[Record, ...]:
        """Return the records of this cluster under a key."""
        return tuple(self.ours.get(key, ()))

    def addresses(self, node: str) -> tuple[str, ...] | None:
        """Return a node's public addresses; None when they are unknown.

        The fallback is the node's own DNS record, which was right when it was written.
        """
        known = self.desired.publics.get(node)
        if known is None:
            return None
        if known.ask:
            found = publishable(self.actual.addresses, self.desired.config.allow_private)
            if found:
                return found
        if known.trouble:
            self.note(known.trouble)
        if known.known:
            return known.addresses
        own = next((want.name for want in self.desired.wants if want.node == node and not want.wildcard_of), "")
        return tuple(record.value for record in self.held((own, ADDRESS)) if record.type in ("A", "AAAA")) or None


def fill(draft: Draft) -> None:
    """Add an entry for every wanted name."""
    for want in draft.desired.wants:
        draft.add(_entry(draft, want))


def _entry(draft: Draft, want: Want) -> Entry:
    config = draft.desired.config
    now = draft.actual.now
    entry = Entry(want.name, ADDRESS, want.kind, whole=want.whole)
    if want.wildcard_of and is_gone(draft.memory, want.wildcard_of, now, config.grace):
        if not any(draft.desired.alive.values()):
            draft.note(f"{want.name}: no node's heartbeat is heard; its addresses stay")
            return replace(entry, keep=True)
        silent = f"no heartbeat from {want.wildcard_of} for more than {config.grace:g} s"
        if config.dead_node == WITHDRAW or not config.ingress:
            return replace(entry, withdrawn=True, whole=silent)
        want = replace(want, follows_ingress=True, nodes=(), empty=f"{silent}, and no ingress node is up ({config.ingress})")
    if want.wildcard_of and config.dead_node == REROUTE and want.wildcard_of in draft.desired.ingress_scope:
        serving = choose_ingress(draft, want)
        if serving and want.wildcard_of not in serving:
            want = replace(want, follows_ingress=True, nodes=(), ttl=config.global_ttl)
    if want.fixed:
        reasons = tuple((address, "the VIP") for address in want.fixed)
        return replace(entry, records=_records(draft, want, reasons))
    if want.follows_ingress:
        chosen = choose_ingress(draft, want)
        nodes: Reasons = tuple((node, f"{node} is an ingress node") for node in chosen)
        entry = replace(entry, whole=f"the ingress nodes are {', '.join(chosen)}")
    else:
        nodes = want.nodes
    return enter_nodes(draft, want, entry, nodes)


def enter_nodes(draft: Draft, want: Want, entry: Entry, nodes: Reasons) -> Entry:
    """Return an entry with the addresses of these nodes."""
    found: list[tuple[str, str, str]] = []
    unknown = False
    for node, why in nodes:
        addresses = draft.addresses(node)
        unknown = unknown or addresses is None
        found += [(node, address, why) for address in addresses or ()]
    if not nodes:
        stays = "its last address stays" if draft.held((want.name, ADDRESS)) else "it has no address until one is"
        draft.note(f"{want.name}: {want.empty}; {stays}")
        return replace(entry, keep=True)
    if want.balanced:
        return replace(entry, records=_draft_balancer(draft, want, found), keep=unknown)
    return replace(entry, records=_records(draft, want, tuple((address, why) for _, address, why in found)), keep=unknown)


def choose_ingress(draft: Draft, want: Want) -> tuple[str, ...]:
    """Return the ingress nodes for this name.

    A node that has just returned waits, unless its address is still published or no other node is left.
    """
    config = draft.desired.config
    now = draft.actual.now
    settled = [node for node in draft.desired.ingress if is_settled(draft.memory, node, now, config.settle)]
    if len(settled) == len(draft.desired.ingress):
        return draft.desired.ingress
    there = {record.value for record in draft.held((want.name, ADDRESS))}
    waiting = {node: draft.addresses(node) for node in draft.desired.ingress if node not in settled}
    still = [node for node, addresses in waiting.items() if there & set(addresses or ())]
    if not settled and not still:
        return draft.desired.ingress
    # A node whose address is unknown stays in the list, so that its records are not deleted.
    chosen = {*settled, *still, *(node for node, addresses in waiting.items() if addresses is None)}
    return tuple(node for node in draft.desired.ingress if node in chosen)


def _records(draft: Draft, want: Want, reasons: Reasons) -> tuple[tuple[Record, str], ...]:
    want = _proxied(draft, want, [address for address, _ in reasons])
    ttl = AUTOMATIC if want.proxied else draft.ttl(want.ttl)
    found: dict[Record, str] = {}
    for address, why in reasons:
        found.setdefault(Record(want.name, type_of(address), address, ttl, want.proxied), why)
    return tuple(sorted(found.items()))


def _proxied(draft: Draft, want: Want, addresses: Sequence[str]) -> Want:
    """The same want, without the proxy where the proxy cannot reach the address. Notes say what would keep clients from the name."""
    inside = next((address for address in addresses if refusal(address, allow_private=False)), "")
    if want.proxied and inside:
        draft.note(f"{want.name} is not proxied: Cloudflare's proxy cannot reach {inside}; its addresses are published directly")
        return replace(want, proxied=False)
    zone = draft.desired.config.zone
    if want.proxied and want.name != zone and "." in want.name[: -len(zone) - 1]:
        words = f"{want.name} is proxied, but Cloudflare's free certificate covers only one level below {zone}"
        draft.note(f"{words}; clients get a TLS error unless the zone has an Advanced Certificate for it")
    return want


def _draft_balancer(draft: Draft, want: Want, found: list[tuple[str, str, str]]) -> tuple[tuple[Record, str], ...]:
    """Return Cloudflare's load balancer: its monitor, and one origin per address (nodes behind one router may share an address)."""
    if not found:
        return ()
    first = {address: node for node, address, _ in reversed(found)}
    origins = sorted(f"{node}-6={address}" if ":" in address else f"{node}={address}" for address, node in first.items())
    value = " ".join([*origins, f"monitor={draft.desired.config.origin_check}"])
    ttl = AUTOMATIC if want.proxied else draft.ttl(want.ttl)
    return ((Record(want.name, LOAD_BALANCER, value, ttl, want.proxied), "the ingress nodes are its origins"),)


def effective(draft: Draft, key: Key) -> tuple[Record, ...]:
    """Return the records that will exist under a key after the change, as far as this cluster writes them."""
    entry = draft.entries.get(key)
    if entry is None or entry.withdrawn:
        return ()
    wanted = [record for record, _ in entry.records]
    # A held record with a wanted value is updated, so its old TTL does not stay.
    values = {(record.type, record.value) for record in wanted}
    kept = (
        record for record in draft.held(key) if entry.keep and (record.type, record.value) not in values and not gives_way(record, entry)
    )
    return (*wanted, *kept)


def gives_way(held: Record, entry: Entry) -> bool:
    """Does this kept record have to go? A CNAME does as soon as there is another record: nothing may stand beside a CNAME."""
    return held.type == "CNAME" and any(record.type != "CNAME" for record, _ in entry.records)


def has_addresses(draft: Draft, name: str) -> bool:
    """Will the name have an A or AAAA record of this cluster?"""
    return any(record.type in ("A", "AAAA") for record in effective(draft, (name, ADDRESS)))


def fill_below(draft: Draft) -> None:
    """Add entries for names below one of our wildcards that exist without an address."""
    domain = draft.desired.config.domain
    existing = {name for (name, _), entry in draft.entries.items() if effective(draft, (name, entry.family))}
    levels = {level for name in existing for level in (name, *parents(name, domain)) if _is_bare(draft, level)}
    for level in sorted(levels, key=lambda name: (name.count("."), name)):
        wildcard = _covering(draft, level, existing)
        if wildcard is not None:
            draft.add(_copy(draft, wildcard, level))


def _is_bare(draft: Draft, name: str) -> bool:
    """Could this be a host name, and does nobody publish an address for it?"""
    inside = name[: -len(draft.desired.config.domain)]
    if not inside or is_wildcard(name) or any(label.startswith("_") for label in inside.split(".")):
        return False
    return (name, ADDRESS) not in draft.entries and not draft.others.get(name)


def _covering(draft: Draft, level: str, existing: set[str]) -> Key | None:
    """Return the wildcard that would answer for the name: the one at its nearest existing parent."""
    for above in _above(draft, level):
        if (f"*.{above}", ADDRESS) in draft.entries:
            return f"*.{above}", ADDRESS
        if above in existing or draft.others.get(above):
            return None
    return None


def _above(draft: Draft, level: str) -> Iterator[str]:
    return parents(level, draft.desired.config.domain)


def _copy(draft: Draft, wildcard: Key, level: str) -> Entry:
    entry = draft.entries[wildcard]
    why = f"copied from {wildcard[0]}, which does not cover a name that exists (RFC 4592)"
    found = [record for record in effective(draft, wildcard) if record.type in ("A", "AAAA")]
    records = tuple((Record(level, record.type, record.value, record.ttl, record.proxied), why) for record in found)
    return Entry(level, ADDRESS, Kind.BELOW, records, entry.whole or why, entry.keep, entry.withdrawn)


# SRV and TXT records of MongoDB seed lists, as every driver accepts them. Pure; osvc_ha/cluster/seedlist.py has the rules.

SERVICE = "_mongodb._tcp"


def fill_seeds(draft: Draft) -> None:
    """Add entries for every seed list. Runs after the addresses: a member that does not resolve is left out."""
    for seed in draft.desired.seeds:
        try:
            _fill(draft, seed)
        except ConfigError as error:
            draft.note(f"seed list {seed.name}: {error}")


def _fill(draft: Draft, seed: Seedlist) -> None:
    domain = draft.desired.config.domain
    ttl = draft.ttl(draft.desired.config.mongo_ttl)
    host = absolute(seed.name, domain)
    if is_wildcard(host) or not is_below(host, domain):
        raise ConfigError(f"{host} is not a name below {domain}; choose another")
    name = absolute(f"{SERVICE}.{host}.", domain)
    mute = _mute(draft, seed)
    if mute:
        draft.note(f"seed list {seed.name}: {mute}; its records stay as they are")
        draft.add(Entry(name, "SRV", Kind.SEED, keep=True))
        draft.add(Entry(host, "TXT", Kind.SEED, keep=True))
        return
    reported = draft.actual.reported.get(seed.service)
    if reported is not None:
        # A member known by a node's bare name is relative to our domain.
        members = tuple((f"{member}." if "." in member else member, port) for member, port in reported.members)
        seed = replace(reported, name=seed.name, members=members)
    targets: list[tuple[str, int]] = []
    unsure = False
    for member, port in seed.members:
        refused, for_now = _refusal(draft, host, member)
        unsure = unsure or for_now
        if refused:
            draft.note(f"seed list {seed.name}: member {member} is left out: {refused}")
        else:
            targets.append((absolute(member, domain), port))
    if not targets:
        draft.note(f"seed list {seed.name}: it has no usable member; its records stay as they are")
    why = f"a member of {seed.replica_set}"
    records = tuple(sorted((Record(name, "SRV", f"0 0 {port} {target}", ttl), why) for target, port in targets))
    draft.add(Entry(name, "SRV", Kind.SEED, records, f"not a member of {seed.replica_set}", keep=unsure or not targets))
    options = ((Record(host, "TXT", txt(seed.options), ttl), f"the options of {seed.replica_set}"),) if targets else ()
    draft.add(Entry(host, "TXT", Kind.SEED, options, "a seed list has exactly one TXT", keep=not targets))


def _mute(draft: Draft, seed: Seedlist) -> str:
    """Return why the members are unknown, as a clause; "" when they are known."""
    if not seed.service:
        return ""
    reported = draft.actual.reported.get(seed.service)
    unheard = f"the follower of {seed.service} on {draft.desired.local} has not reported its members yet"
    return draft.desired.mute.get(seed.service, "") or ("" if reported is not None and reported.members else unheard)


def _refusal(draft: Draft, host: str, member: str) -> tuple[str, bool]:
    """Return why clients would reject this member ("" when they accept it), and whether that may be temporary."""
    parent = parent_of(host)
    try:
        target = absolute(member, draft.desired.config.domain)
    except ConfigError as error:
        return str(error), False
    if target == parent or not is_below(target, parent):
        return f"{target} is not below {parent}, so clients would reject the whole list; use a name below {parent}", False
    if "CNAME" in {record.type for record in [*draft.others.get(target, ()), *effective(draft, (target, ADDRESS))]}:
        return f"{target} is a CNAME, and an SRV record must not point to one; give it an A or AAAA record", False
    if has_addresses(draft, target) or any(record.type in ("A", "AAAA") for record in draft.others.get(target, ())):
        return "", False
    if not draft.others.get(target) and any(_covers(draft, above) for above in parents(target, draft.desired.config.domain)):
        return "", False
    return f"{target} has no address; give it one (names of this cluster's nodes have one)", True


def _covers(draft: Draft, above: str) -> bool:
    return bool(effective(draft, (f"*.{above}", ADDRESS))) or bool(draft.others.get(f"*.{above}"))
