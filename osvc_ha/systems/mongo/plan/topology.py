"""The set as its members see it: the primary, the configuration in force, which members are healthy, and how far they lag. Pure."""

from __future__ import annotations

from dataclasses import replace
from enum import Enum

from osvc_ha.systems.mongo.state import WELL, Actual, Desired, Health, Member, MemberView, Peer, SetConfig
from osvc_ha.systems.mongo.state.setconfig import same_host


class Presence(Enum):
    """The state of a voter, as far as this node can tell.

    THERE: it takes part. UNREADY: it runs and votes, but cannot serve yet: it copies data, recovers, starts, or answers only hello.
    GONE: it does not run, or no member that could reach it does. SILENT: it may run, and other members may reach it.
    """

    THERE = "there"
    UNREADY = "unready"
    GONE = "gone"
    SILENT = "silent"


def of_set(actual: Actual, desired: Desired) -> tuple[MemberView, ...]:
    """Return the mongods that belong to this set, in scope order: initiated under its name."""
    views = (actual.views[node] for node in desired.scope)
    return tuple(view for view in views if view.initiated and view.set_name == desired.config.replica_set)


def primary(actual: Actual, desired: Desired) -> str:
    """Return the node of the primary, or its host:port if it runs on none of our nodes and our members report it; "" when there is none.

    Of two, the one with the newer term: a primary that is cut off goes on for a while.
    """
    heads = []
    for view in of_set(actual, desired):
        elsewhere = place_of(view.primary, actual, desired) if view.primary else ""
        if view.answers and view.state == "PRIMARY" and view.config is not None:
            heads.append((view.term, True, -desired.scope.index(view.node), view.node))
        elif view.answers and elsewhere and elsewhere not in desired.scope:
            heads.append((view.term, False, -desired.scope.index(view.node), elsewhere))
    return max(heads)[-1] if heads else ""


def named(actual: Actual, desired: Desired) -> tuple[str, str]:
    """Return (reporting node, primary) when a member reports a primary on one of our nodes that cannot be queried from here; else ("", "").

    A reported node that answers says itself what it is. One that refuses connections is no primary: the member has not noticed yet.
    """
    if primary(actual, desired):
        return "", ""
    for view in of_set(actual, desired):
        place = place_of(view.primary, actual, desired) if view.primary and view.health is not Health.SILENT else ""
        other = actual.views.get(place)
        if other and (other.health is Health.SILENT or (other.health is Health.DENIED and other.state == "PRIMARY")):
            return view.node, place
    return "", ""


def configuration(actual: Actual, desired: Desired) -> SetConfig | None:
    """Return the configuration in force: the primary's; if that cannot be read, the newest that a majority of its own voters has."""
    head = actual.views.get(primary(actual, desired))
    if head is not None:
        return head.config
    known = {view.config.stamp: view.config for view in of_set(actual, desired) if view.config is not None}
    for stamp in sorted(known, reverse=True):
        if _installed(known[stamp], actual, desired) >= known[stamp].majority:
            return known[stamp]
    return None


def newest(actual: Actual, desired: Desired) -> SetConfig | None:
    """Return the newest configuration that any member has, in force or not: for sentences about a set that has lost its majority."""
    known = [view.config for view in of_set(actual, desired) if view.config is not None]
    return configuration(actual, desired) or max(known, key=lambda config: config.stamp, default=None)


def committed(actual: Actual, desired: Desired) -> bool:
    """May the next reconfig begin? The primary says so; if it runs on none of our nodes, the step itself asks it. Before 4.4: when a
    majority of the voters has the configuration."""
    config = configuration(actual, desired)
    head = primary(actual, desired)
    if config is None or not head:
        return False
    reported = actual.views[head].committed if head in actual.views else config.term >= 0
    return reported or (config.term < 0 and _installed(config, actual, desired) >= config.majority)


def _installed(config: SetConfig, actual: Actual, desired: Desired) -> int:
    have = {view.me for view in of_set(actual, desired) if view.config is not None and view.config.stamp == config.stamp}
    seen = {peer.where for view in of_set(actual, desired) for peer in view.peers if peer.installed == config.stamp}
    return sum(any(same_host(voter.host, me) for me in have if me) or where(voter, actual, desired) in seen for voter in config.voters)


def is_entered(node: str, config: SetConfig, actual: Actual, desired: Desired) -> bool:
    """Can no election take a new member's entry back?

    A primary that is cut off loses a configuration that no majority has. The new member stays SECONDARY under that configuration until it
    hears of the next primary, and is REMOVED for a moment then.
    """
    own = actual.views[node].config
    host = host_of(node, actual, desired)
    if own is not None and own.term < config.term:
        return False
    knowing = {view.node for view in of_set(actual, desired) if view.config is not None and view.config.at(host) is not None}
    return committed(actual, desired) or sum(where(voter, actual, desired) in knowing for voter in config.voters) >= config.majority


def place_of(host: str, actual: Actual, desired: Desired) -> str:
    """Return the node of a member's host:port, or host:port itself if that is on none of our nodes."""
    for node in desired.scope:
        if same_host(desired.member_at(node), host) or (actual.views[node].me and same_host(actual.views[node].me, host)):
            return node
    return host


def host_of(node: str, actual: Actual, desired: Desired) -> str:
    """Return host:port of a node's member: its name in the set, else the name with which it would be added."""
    config = newest(actual, desired)
    me = actual.views[node].me
    return me if config is not None and me and config.at(me) is not None else desired.member_at(node)


def where(member: Member, actual: Actual, desired: Desired) -> str:
    """Return the node of a member, or its host:port if it runs on none of our nodes."""
    return place_of(member.host, actual, desired)


def member_of(node: str, actual: Actual, desired: Desired) -> Member | None:
    """Return the node's entry in the set's configuration, if it has one."""
    config = newest(actual, desired)
    return config.at(host_of(node, actual, desired)) if config is not None else None


def reports(place: str, actual: Actual, desired: Desired) -> tuple[Peer, ...]:
    """Return what our members report about a member, each from its own heartbeats."""
    return tuple(peer for view in of_set(actual, desired) for peer in view.peers if peer.where == place)


def seen_by_primary(place: str, actual: Actual, desired: Desired) -> Peer | None:
    """Return what the primary reports about a member; if the primary runs on none of our nodes, the best report of our own members.

    None for the primary itself, and while there is no primary.
    """
    head = primary(actual, desired)
    reported = reports(place, actual, desired) if head else ()
    if head in actual.views:
        reported = tuple(peer for peer in actual.views[head].peers if peer.where == place)
    return max(reported, key=lambda peer: (peer.healthy, -peer.silent_for, peer.optime), default=None)


def unheard(place: str, actual: Actual, desired: Desired) -> Peer | None:
    """Return the report of the member that reached it last, when none reaches it now; else None.

    Not only the primary's: after a jump of its clock, one node would take the member for gone too early. A node that has just started and
    never reached it knows less than one that did.
    """
    reported = reports(place, actual, desired)
    if any(peer.healthy for peer in reported):
        return None
    return min([peer for peer in reported if peer.heard] or reported, key=lambda peer: peer.silent_for, default=None)


def well(member: Member, actual: Actual, desired: Desired) -> bool:
    """Does it take part? Its own answer counts if it is on one of our nodes, and the primary's report if there is a primary."""
    place = where(member, actual, desired)
    peer = seen_by_primary(place, actual, desired)
    view = actual.views.get(place)
    if view is not None and view.health in (Health.ABSENT, Health.SILENT):
        return False
    if peer is not None:
        return peer.healthy and (peer.state in WELL or (member.arbiter and peer.state == "ARBITER"))
    # A mongod that refuses the login still says in its hello whether it is primary or secondary.
    mine = view is not None and view.set_name == desired.config.replica_set
    return view is not None and mine and (view.state in WELL or (member.arbiter and view.state == "ARBITER"))


def presence(member: Member, actual: Actual, desired: Desired) -> Presence:
    """Return the state of a voter, by its own answer, else by the reports of other members."""
    if well(member, actual, desired):
        return Presence.THERE
    place = where(member, actual, desired)
    view = actual.views.get(place)
    if view is not None and view.health is not Health.SILENT:
        other = view.initiated and view.set_name != desired.config.replica_set
        return Presence.GONE if view.health is Health.ABSENT or other else Presence.UNREADY
    heard = [peer.healthy for peer in reports(place, actual, desired)]
    if any(heard):
        return Presence.UNREADY
    return Presence.GONE if heard and view is None else Presence.SILENT


def well_voters(config: SetConfig, actual: Actual, desired: Desired) -> frozenset[int]:
    """Return the ids of the voters that take part."""
    return frozenset(member.id for member in config.voters if well(member, actual, desired))


def keeps_majority(config: SetConfig, actual: Actual, desired: Desired) -> bool:
    """Do enough voters of this configuration take part to elect a primary and to commit it?"""
    return len(well_voters(config, actual, desired)) >= config.majority


def lag(place: str, actual: Actual, desired: Desired) -> float | None:
    """Return the seconds behind the primary; None when unknown.

    Both times come from the primary's clock, which stamps each operation. An idle primary writes one every 10 s.
    """
    head = primary(actual, desired)
    first, theirs = (_optime(node, actual, desired) for node in (head, place))
    return max(0.0, first - theirs) if head and first and theirs else None


def _optime(place: str, actual: Actual, desired: Desired) -> float:
    """Return the time of its last operation, by its own answer or by the primary's heartbeats, whichever is newer."""
    own = actual.views.get(place)
    peer = seen_by_primary(place, actual, desired)
    return max(own.optime if own is not None else 0.0, peer.optime if peer is not None else 0.0)


def caught_up(place: str, seconds: float, actual: Actual, desired: Desired) -> bool:
    """Is it SECONDARY, and at most that many seconds behind?"""
    behind = lag(place, actual, desired)
    view = actual.views.get(place)
    peer = seen_by_primary(place, actual, desired)
    state = view.state if view is not None and view.answers else peer.state if peer is not None else ""
    return state == "SECONDARY" and behind is not None and behind <= seconds and (peer is None or peer.healthy)


def without(config: SetConfig, host: str) -> SetConfig:
    """Return the configuration after that member's removal."""
    return replace(
        config, version=config.version + 1, members=tuple(member for member in config.members if not same_host(member.host, host))
    )


def with_votes(config: SetConfig, host: str, votes: int, priority: float) -> SetConfig:
    """Return the configuration after that member got or lost its vote."""
    members = (replace(member, votes=votes, priority=priority) if same_host(member.host, host) else member for member in config.members)
    return replace(config, version=config.version + 1, members=tuple(members))
