"""What is wrong with the set, as sentences: what keeps it from being ready, and what only a person can repair. Pure."""

from __future__ import annotations

from osvc_ha.systems.mongo.state import Actual, Desired, Health, Member, MemberView, SetConfig

from .names import old_names
from .topology import (
    Presence,
    configuration,
    host_of,
    keeps_majority,
    member_of,
    named,
    newest,
    of_set,
    presence,
    primary,
    seen_by_primary,
    where,
)

RUNBOOK = 'docs/operations.md, "MongoDB: majority lost"'
KEYFILE_WORDS = ("authentication failed", "unauthorized", "not authorized", "authenticationfailed")
NAME_WORDS = ("could not find address", "name or service not known", "hostunreachable: could not", "no address associated")


def refusal(actual: Actual, desired: Desired) -> str:
    """Return why no step may be taken until a person has decided, as a sentence; or ""."""
    founds = actual.disk.adopted and not of_set(actual, desired)
    return (other_set if founds else stranger)(actual.here, desired) or two_sets(actual, desired)


def other_set(view: MemberView, desired: Desired) -> str:
    """Say that this mongod belongs to another replica set, as a sentence; or ""."""
    name = desired.config.replica_set
    host = desired.member_at(view.node)
    if not (view.initiated and view.set_name and view.set_name != name):
        return ""
    return (
        f"mongod on {view.node} ({host}) belongs to the replica set {view.set_name}, not to {name}; give this service another port, "
        f"or set replica_set={view.set_name} if that set is meant"
    )


def stranger(view: MemberView, desired: Desired) -> str:
    """Return why this mongod must not be changed, as a sentence: it belongs to another set, or has data that is in no set; or ""."""
    words = other_set(view, desired)
    if words:
        return words
    if view.initiated is False and view.has_data:
        return (
            f"mongod on {view.node} has data ({' '.join(view.databases) or 'databases'}) and was never in a replica set, and joining one "
            f"would erase it; to keep the data, run rs.initiate() there by hand; else empty {desired.config.data}"
        )
    return ""


def two_sets(actual: Actual, desired: Desired) -> str:
    """Say that two sets of the same name exist, each initiated for itself, as a sentence; or ""."""
    ids = {view.config.id: view.node for view in of_set(actual, desired) if view.config is not None and view.config.id}
    if len(ids) < 2:
        return ""
    reported = " and ".join(f"{node} has {made}" for made, node in sorted(ids.items(), key=lambda item: desired.scope.index(item[1])))
    return (
        f"there are {len(ids)} replica sets named {desired.config.replica_set} ({reported}); stop mongod where the data is not needed, "
        f"and empty {desired.config.data} there"
    )


def stale(node: str, actual: Actual, desired: Desired) -> str:
    """Say that a member is too far behind to ever catch up, with the way out; or ""."""
    view = actual.views[node]
    head = actual.views.get(primary(actual, desired))
    oldest = head.oldest if head is not None and head.node != node else 0.0
    behind = view.state == "RECOVERING" and 0 < view.optime < oldest
    if not (view.answers and (view.too_stale or behind)):
        return ""
    # The folder itself stays: it may be a mount point, or a link to another disk.
    return (
        f"{node} is too stale to catch up: the primary's oplog begins after its last operation; to copy all data again, stop the "
        f"instance on {node}, run `find {desired.config.data}/ -mindepth 1 -delete` there, and start it"
    )


def blocked(node: str, actual: Actual, desired: Desired) -> str:
    """Return why the other members do not reach a member that runs, with their own error; or ""."""
    peer = seen_by_primary(node, actual, desired)
    if peer is None or peer.healthy or not peer.trouble:
        return ""
    head = primary(actual, desired)
    words = peer.trouble
    if head not in actual.views:
        return f"no member reaches {node}: {words}"
    if any(word in words.lower() for word in KEYFILE_WORDS):
        return f"{head} and {node} do not accept each other's keyfile ({words}); give both the same {desired.config.keyfile or 'keyfile'}"
    if any(word in words.lower() for word in NAME_WORDS):
        host = host_of(node, actual, desired)
        return f"{head} cannot resolve {host} ({words}); every member has to resolve the names of all others"
    return f"{head} does not reach {node}: {words}"


def late(actual: Actual, desired: Desired) -> str:
    """Say that it is not known yet whether this node reaches its own mongod by its member's name, as a sentence; or "".

    A member joins only under a name that works. For one that has joined, its place in the set proves the name.
    """
    own = desired.member_at(desired.local)
    return f"{desired.local} has not reached its own mongod by the name {own} yet: {actual.late}" if actual.late else ""


def missing(actual: Actual, desired: Desired) -> str:
    """Return what keeps this node's member from being ready now, as a sentence.

    "" when it has the data and is in the configuration, and there is a primary, or enough voters to elect one.
    """
    node = desired.local
    here = actual.here
    if not here.initiated:
        # It was added to the configuration, and has not received it: the others cannot reach it, or do not accept its keyfile.
        words = blocked(node, actual, desired)
        return f"{node} is not in the replica set yet" + (f": {words}" if words else "")
    if not led(actual, desired) and not can_elect_primary(actual, desired):
        return leaderless(actual, desired) or f"{desired.config.replica_set} has no primary that this node can see"
    if member_of(node, actual, desired) is None:
        return f"{node} is not in the configuration of {desired.config.replica_set}"
    if not here.serves and here.state != "ARBITER":
        words = blocked(node, actual, desired) or stale(node, actual, desired)
        found = f"{node} is {here.state}, not SECONDARY" if here.state else f"mongod on {node} {here.health.words}"
        return found + (f": {words}" if words else "")
    return ""


def led(actual: Actual, desired: Desired) -> bool:
    """Is there a primary, by its own answer or by a member's?"""
    return bool(primary(actual, desired) or any(named(actual, desired)))


def leaderless(actual: Actual, desired: Desired) -> str:
    """Return why there is no primary and none can be elected now, as a sentence; "" when there is one, or when it is unknown."""
    return "" if led(actual, desired) else old_names(actual, desired) or lost(actual, desired) or unready(actual, desired)


def lost(actual: Actual, desired: Desired) -> str:
    """Say that too few voters are left to elect a primary, as a sentence with the way out; or "".

    Voters that only do not answer may go on without this node: it may be the one that is cut off.
    """
    config = _without_primary(actual, desired)
    if config is None:
        return ""
    found = {where(member, actual, desired): presence(member, actual, desired) for member in config.voters}
    away = [place for place, how in found.items() if how in (Presence.GONE, Presence.SILENT)]
    there = len(found) - len(away)
    silent = [place for place in away if found[place] is Presence.SILENT]
    if there >= config.majority:
        return ""
    words = "it accepts no writes"
    if len(silent) >= config.majority:
        words += f" here; if only {desired.local} is cut off, the others go on without it"
    return (
        f"majority lost{f', as {desired.local} sees it' if silent else ''}: {desired.config.replica_set} has {there} of {len(found)} "
        f"voting members and needs {config.majority} (missing: {' '.join(away)}), so {words}; bring the missing members back, or, if they "
        f"are gone for good, go on without them by `osvc-ha mongo force-reconfig`: {RUNBOOK}"
    )


def unready(actual: Actual, desired: Desired) -> str:
    """Say that a majority of the voters runs, but too few of them can serve yet, as a sentence; or "".

    A forced reconfig does not help then.
    """
    config = _without_primary(actual, desired)
    if config is None or lost(actual, desired):
        return ""
    there = [presence(member, actual, desired) is Presence.THERE for member in config.voters]
    reported = ", ".join(_how(member, actual, desired) for member, ready in zip(config.voters, there) if not ready)
    return (
        f"{desired.config.replica_set} has no primary yet: {sum(there)} of {len(config.voters)} voting members are ready and "
        f"{config.majority} are needed ({reported})"
    )


def _without_primary(actual: Actual, desired: Desired) -> SetConfig | None:
    """Return the newest configuration of a set that has no primary and cannot elect one now; else None."""
    config = newest(actual, desired)
    return None if led(actual, desired) or config is None or keeps_majority(config, actual, desired) else config


def _how(member: Member, actual: Actual, desired: Desired) -> str:
    place = where(member, actual, desired)
    view = actual.views.get(place)
    if view is None or view.health in (Health.ABSENT, Health.SILENT):
        return f"{place} {presence(member, actual, desired).value}"
    if view.health is Health.DENIED:
        return f"{place} refuses the login"
    return f"{place} {view.state or 'in no replica set'}"


def can_elect_primary(actual: Actual, desired: Desired) -> bool:
    """Recognise a set with no primary, but enough voters to elect one: the set does so within election_timeout."""
    config = configuration(actual, desired)
    return config is not None and not led(actual, desired) and keeps_majority(config, actual, desired)


def unread(actual: Actual, desired: Desired) -> str:
    """Say that there is a primary which this node cannot query, as a sentence; or ""."""
    teller, head = named(actual, desired)
    view = actual.views.get(head)
    if view is None:
        return ""
    return f"{teller} reports {head} as the primary, but {desired.local} cannot query it ({view.trouble or view.health.words})"
