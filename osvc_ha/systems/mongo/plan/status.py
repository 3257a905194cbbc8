"""What an operator reads of a set: notes and facts. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.own_images import describe_other_image
from osvc_ha.planner.measures import Group, Measures
from osvc_ha.planner.renewal import renewal_notes
from osvc_ha.planner.tuning import InForce, differences
from osvc_ha.planner.types import Facts, Verb
from osvc_ha.systems.mongo.state import Actual, Desired, Health, Member, SetConfig
from osvc_ha.systems.mongo.state.setconfig import MARK

from .names import old_names
from .problems import blocked, can_elect_primary, late, leaderless, stale, stranger, two_sets, unread
from .takeover import hindrance
from .topology import configuration, lag, member_of, newest, primary, seen_by_primary, unheard, where

# Each difference between the keywords and this node's mongod, and between the members, as a sentence.


def unlike(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield what the plans do not correct, because it needs a restart, or because a person may have set it."""
    config = desired.config
    restart = f"`osvc-ha restart {config.path} --yes` applies it"
    resize = f'run db.adminCommand({{"replSetResizeOplog": 1, "size": {config.oplog_mb}}}) there'
    for keyword, wanted, remedy in (
        ("cache_mb", config.cache_mb, restart),
        ("bind", config.bind, restart),
        ("quiet", str(config.quiet).lower(), restart),
        ("keyfile", config.named("keyfile"), restart),
        ("tls_ca", config.tls and config.named("tls_ca"), restart),
        ("tls_cert_key", config.tls and config.named("tls_cert_key"), restart),
        ("oplog_mb", config.oplog_mb, resize),
        ("election_timeout", config.election_timeout, "change the keyword, or settings.electionTimeoutMillis of the replica set"),
    ):
        found = actual.in_force.get(keyword, str(wanted))
        if wanted and found != str(wanted):
            yield f"{keyword} should be {wanted}, but mongod on {actual.local} runs with {found or 'none'}; {remedy}"
    members = {node: InForce(view.version, view.parameters) for node, view in actual.views.items() if view.serves and view.parameters}
    yield from differences(members, "mongod.", actual.tuning.asked)


MOST_SKEW = 5.0
"""Seconds. MongoDB itself tolerates more; log lines, TTL indexes and certificates do not."""


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Warnings although there is nothing to do; after TAKEOVER, why nobody was asked."""
    unasked = hindrance(actual, desired) if desired.verb is Verb.TAKEOVER else ""
    found = (
        unasked,
        actual.disk.mistake,
        describe_other_image(actual.disk.image, desired.config.image, desired.config.path) if actual.runs else "",
        *_about_set(actual, desired),
        *_about_members(actual, desired),
        *actual.tuning.notes(),
        *renewal_notes(actual.renewals),
        *unlike(actual, desired),
    )
    return tuple(dict.fromkeys(filter(None, found)))


def _about_set(actual: Actual, desired: Desired) -> Iterator[str]:
    config = newest(actual, desired)
    if config is None:
        return
    yield from filter(None, (two_sets(actual, desired), leaderless(actual, desired), unread(actual, desired)))
    if can_elect_primary(actual, desired):
        yield f"{desired.config.replica_set} has no primary now; an election takes up to {desired.config.election_timeout / 1000:g} s"
    if primary(actual, desired):
        yield from filter(None, (old_names(actual, desired),))
    if len(config.voters) == 2:
        yield f"{desired.config.replica_set} has 2 voting members, so it has no primary while either is down; add a third"
    elif len(config.voters) % 2 == 0:
        less = "; remove the arbiter" if any(member.arbiter for member in config.voters) else ""
        few = len(config.voters) - 1
        many = len(config.voters)
        yield f"{desired.config.replica_set} has {many} voting members, which tolerate no more failures than {few}{less}"
    head = actual.views.get(primary(actual, desired))
    if head is not None and config.implicit_write_concern == "1" and head.default_write_concern == "implicit":
        yield (
            "with this arbiter the default write concern is 1, and writes may be lost in a failover; "
            "run db.adminCommand({setDefaultRWConcern: 1, defaultWriteConcern: {w: 'majority'}})"
        )
    if head is not None and not head.journal_default and not head.in_memory:
        yield "writeConcernMajorityJournalDefault is false: w:majority is acknowledged before it is on disk; set it to true"


def _about_members(actual: Actual, desired: Desired) -> Iterator[str]:
    for node in desired.scope:
        view = actual.views[node]
        if node != desired.local:
            yield from filter(None, (stranger(view, desired),))
        if view.health is Health.DENIED and (view.initiated is not False or node in desired.members):
            right = desired.config.password_file or "the user"
            yield f"mongod on {node} refuses the login ({view.trouble}); check that all have the same keyfile, and that {right} is right"
        if view.clock and abs(view.clock - actual.now) >= MOST_SKEW:
            yield f"the clock of {node} differs from this node's by {view.clock - actual.now:+.0f} s; check its time service"
        if node in desired.members and view.health not in (Health.ABSENT, Health.SILENT):
            yield from filter(None, (stale(node, actual, desired), blocked(node, actual, desired)))
    for host, words in sorted(actual.unreached.items()):
        yield f"{desired.local} cannot reach {host}: {words}"
    yield from filter(None, (late(actual, desired),))
    yield from _left_alone(actual, desired)


def _left_alone(actual: Actual, desired: Desired) -> Iterator[str]:
    config = configuration(actual, desired)
    for member in config.members if config is not None else ():
        place = where(member, actual, desired)
        silent = unheard(place, actual, desired)
        if place in desired.members or silent is None or silent.silent_for < desired.config.grace:
            continue
        if member.special:
            why = f"osvc_ha does not remove it, because a person made it {_kind(member)}"
            yield f"no member has reached {place} for {silent.silent_for:.0f} s; {why}; remove it by hand"
        elif not silent.heard and place in desired.scope and MARK not in dict(member.tags):
            yield f"{place} was added by hand and has never answered; start its instance, or remove it by hand"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the primary, the state, lag, votes and priority of each member, and the URI for drivers."""
    config = newest(actual, desired)
    found = [("primary", _said(primary(actual, desired)) or "nobody")]
    found += [(node, _fact(node, actual, desired)) for node in desired.scope]
    if config is not None:
        outside = [member for member in config.members if where(member, actual, desired) not in desired.scope]
        found += [(f"member {number}", _outsider(member, actual, desired)) for number, member in enumerate(outside, 1)]
        found.append(("configuration", f"version {config.version}, {len(config.voters)} voters, majority {config.majority}"))
        found.append(("uri", uri(config, desired)))
        if desired.config.srv:
            # mongodb+srv uses TLS unless the URI says tls=false.
            found.append(("uri by DNS", f"mongodb+srv://{desired.config.srv}/{'' if desired.config.tls else '?tls=false'}"))
    return tuple(found)


def _fact(node: str, actual: Actual, desired: Desired) -> str:
    view = actual.views[node]
    if not view.answers and not view.state:
        return f"mongod {view.health.value}" + (f" ({view.trouble})" if view.trouble else "")
    if not view.initiated:
        return "in no replica set"
    words = [view.state or "?"]
    behind = lag(node, actual, desired)
    if view.state == "SECONDARY" and behind is not None:
        words.append(f"{behind:.0f} s behind")
    return ", ".join([*words, *_part(member_of(node, actual, desired))])


def _part(member: Member | None) -> Iterator[str]:
    if member is None:
        yield "not in the configuration"
        return
    yield f"votes {member.votes}"
    yield f"priority {member.priority:g}"
    if member.special:
        yield _kind(member)


def _kind(member: Member) -> str:
    kinds = (
        ("an arbiter", member.arbiter),
        ("hidden", member.hidden and not member.delay),
        (f"delayed by {member.delay} s", member.delay > 0),
        ("without indexes", not member.build_indexes),
    )
    return " and ".join(word for word, true in kinds if true) or "never to be primary"


def _outsider(member: Member, actual: Actual, desired: Desired) -> str:
    place = where(member, actual, desired)
    peer = seen_by_primary(place, actual, desired)
    return ", ".join([f"{_said(place)} {peer.state if peer is not None else '?'}", *_part(member)])


def _said(place: str) -> str:
    """Return a place without its colon, which would end the name of a fact."""
    return place.replace(":", " port ")


def uri(config: SetConfig, desired: Desired) -> str:
    """Return the connection string for drivers, with the visible members that have data. A driver finds the others from any of them."""
    seeds = ",".join(member.host for member in config.members if member.visible)
    options = [f"replicaSet={desired.config.replica_set}"]
    if desired.config.username:
        options.append(f"authSource={desired.config.auth_source}")
    if desired.config.tls:
        options.append("tls=true")
    return f"mongodb://{seeds}/?{'&'.join(options)}"


def group(actual: Actual, desired: Desired) -> Group:
    """Return who leads, and who follows."""
    head = primary(actual, desired)
    healthy = sum(view.serves for view in actual.views.values())
    quorum = bool(head or can_elect_primary(actual, desired))
    config = newest(actual, desired)
    lags = {node: behind for node in desired.scope if (behind := lag(node, actual, desired)) is not None}
    return Group(head, quorum, len(desired.scope), healthy, lags, "seconds", uri(config, desired) if config else "")


def measures(actual: Actual, desired: Desired) -> Measures:
    """Return the group in numbers."""
    return group(actual, desired).measures(desired.local)
