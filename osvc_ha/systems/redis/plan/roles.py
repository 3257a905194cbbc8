"""Who is the master, and which role the server of this node takes (``part``). Pure. The package's own text has the theory."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from osvc_ha.plugins.sentinel.authority import find_named_master
from osvc_ha.systems.redis.state import Actual, Desired, Health, Sentinel, Server

CHOOSE = 'see "Data that exists" in docs/systems/redis.md'


class Move(Enum):
    """What a server does about its role."""

    LEAD = "lead"
    FOLLOW = "follow"
    WAIT = "wait"
    REFUSE = "refuse"


@dataclass(frozen=True)
class Part:
    """The role of this node's server. master: whom it replicates from, or "". why: the reason, as a sentence.

    rivals: nodes whose data cannot be ranked by age.
    """

    move: Move
    why: str
    master: str = ""
    rivals: tuple[str, ...] = ()


def named_master(actual: Actual, desired: Desired) -> str:
    """Return the node that a majority of the configured Sentinels reports as the master; "" when there is no such majority.

    With fewer members than a majority of the scope (a first instance started alone) there can be none: then all members' Sentinels must
    agree, and OpenSVC must see a majority of the cluster.
    """
    master = find_named_master(actual.view())
    if master or not desired.majority or 2 * len(desired.members) > len(desired.scope):
        return master
    heard = {s.master for s in actual.sentinels.values() if s.speaks}
    complete = all(actual.sentinels[node].speaks for node in desired.members)
    return next(iter(heard)) if complete and len(heard) == 1 else ""


def disagreement(actual: Actual) -> str:
    """Return which master each Sentinel reports, in one sentence."""
    said = []
    for node in sorted(actual.sentinels):
        sentinel = actual.sentinels[node]
        said.append(f"{node} reports {sentinel.master} (epoch {sentinel.epoch})" if sentinel.speaks else f"{node} reports none")
    return "no majority of the Sentinels agrees on a master: " + ", ".join(said)


def masters_words(masters: tuple[str, ...]) -> str:
    """Return which servers say that they are master, as the beginning of a sentence."""
    if len(masters) > 1:
        return f"{' and '.join(masters)} are masters"
    return f"{masters[0]} is a master" if masters else "no server is a master"


def related(actual: Actual, desired: Desired) -> bool:
    """May the running group replace this node's data? Yes, when it knows this node, or this node remembers one of its Sentinels.

    Else the group began without this node: on a new disk, or as the first of several copies to be started, whose Sentinels know nothing.
    """
    others = [sentinel for node, sentinel in actual.sentinels.items() if node != actual.local and sentinel.speaks]
    known = {seen.where for sentinel in others for seen in (*sentinel.replicas, *sentinel.sentinels)}
    strange = all(sentinel.id and sentinel.id not in actual.disk.sentinels for sentinel in others)
    return not others or actual.local in known or not strange


def part(actual: Actual, desired: Desired) -> Part:
    """Return the role that the server of this node takes now.

    What the Sentinels report comes first. Without a report, a single master is followed. Without a master, a new group begins: the member
    with the most data leads, and among equals the first of the scope, but only after every member's server has shown what it holds.
    """
    alien = foreign(actual, desired)
    if alien:
        return Part(Move.REFUSE, alien)
    name = named_master(actual, desired)
    if ":" in name or (not name and is_astray(actual.watcher, desired)):
        return Part(Move.WAIT, astray(name or actual.watcher.master, desired))
    if name == actual.local:
        return _lead(actual)
    if name and (succession := _describe_succession(name, actual)):
        return Part(Move.WAIT, succession)
    if name:
        return _follow(name, actual, desired, f"the Sentinels report {name} as the master")
    masters = tuple(node for node in actual.masters() if node != actual.local)
    if masters:
        return _beside(masters, actual, desired)
    if actual.disk.remembers and actual.watcher.health is Health.ABSENT and desired.config.launch:
        return Part(Move.WAIT, f"the Sentinel on {actual.local} remembers the master, and has to start first")
    if any(sentinel.speaks for sentinel in actual.sentinels.values()):
        return Part(Move.WAIT, disagreement(actual))
    return _bootstrap(actual, desired)


def foreign(actual: Actual, desired: Desired) -> str:
    """Return a Sentinel of this service that monitors another group's master under the same name (spotahome/redis-operator#550); or ""."""
    for node in desired.scope:
        sentinel = actual.sentinels[node]
        if sentinel.speaks and ":" in sentinel.master and not is_astray(sentinel, desired):
            return (
                f"the Sentinel on {node} monitors {sentinel.master} as {desired.config.group}, but that server is on no node of "
                f"{desired.config.path} (this node's server is {desired.server_at(actual.local)}); two groups share the name, so give one "
                "of them another"
            )
    return ""


def is_astray(sentinel: Sentinel, desired: Desired) -> bool:
    """Does it look for the master at an address that no node has, and where nobody answers? Then the master's address has changed."""
    return sentinel.speaks and sentinel.unreached and sentinel.master.endswith(f":{desired.config.port}")


def astray(address: str, desired: Desired) -> str:
    """Return the same as a sentence."""
    return (
        f"the master was last at {address}, which is no node's address and does not answer; if its node's osvc_ha_address has changed, "
        f"start {desired.config.path} there too; if that node is lost, {CHOOSE}"
    )


def moved_master(actual: Actual, desired: Desired) -> str:
    """Return the node of the master that this node's Sentinel looks for at a former address; "" when it is not astray, or nobody knows yet.

    Each node knows only its own former address. So the master's Sentinel names its own node, and a config epoch has only one master.
    """
    if not is_astray(actual.watcher, desired) or actual.watcher.failing_over or not desired.related:
        return ""
    name = named_master(actual, desired)
    speaking = [sentinel for sentinel in actual.sentinels.values() if sentinel.speaks]
    claims = [
        sentinel.node
        for sentinel in speaking
        if sentinel.master == sentinel.node and sentinel.epoch == max(other.epoch for other in speaking)
    ]
    return name if name in desired.scope else claims[0] if len(claims) == 1 else ""


def _describe_succession(named_node: str, actual: Actual) -> str:
    """Return why the master that the Sentinels still name must not be given replicas or its role back; "" if it may.

    Sentinel notices a promotion up to a second after it. The promoted server takes writes by then, and would lose them as a replica.
    """
    for node, sentinel in sorted(actual.sentinels.items()):
        if sentinel.deposing and sentinel.master == named_node:
            return f"the Sentinel on {node} is making another node the master in place of {named_node}"
    # The Sentinel that leads the failover may not have answered, or may have answered before it began.
    old = actual.servers[named_node]
    for heir in actual.masters():
        if heir != named_node and (old.handover or old.master == heir):
            return f"{heir} has taken over from {named_node}, and the Sentinels do not report that yet"
    return ""


def _lead(actual: Actual) -> Part:
    here = actual.here
    if here.role != "master" and (succession := _describe_succession(here.node, actual)):
        return Part(Move.WAIT, succession)
    richer = tuple(node for node, server in sorted(actual.servers.items()) if server.answers and server.keys > 0)
    if here.answers and here.keys == 0 and richer:
        if here.role == "master":
            return Part(
                Move.REFUSE,
                f"{here.node} is the master and has no data, while {' and '.join(richer)} {'has' if len(richer) == 1 else 'have'} data; "
                f"stop redis-server on {here.node}, so that the Sentinels make another node the master",
            )
        return Part(Move.WAIT, f"{here.node} came back without data, and the Sentinels have to make {' or '.join(richer)} the master first")
    return Part(Move.LEAD, f"the Sentinels report {here.node} as the master")


def _follow(master: str, actual: Actual, desired: Desired, why: str) -> Part:
    head = actual.servers[master]
    here = actual.here
    if not desired.related and here.answers and here.keys > 0 and here.master not in desired.scope:
        return Part(
            Move.REFUSE,
            f"{master} is the master of a group that began without {here.node}, and replication would erase the data of {here.node} "
            f"({_keys(here)}); if that data is not needed, move {desired.config.directory} on {here.node} away; {CHOOSE}",
        )
    if _has_lost_data(head, desired) and here.answers and here.keys > 0:
        return Part(
            Move.REFUSE,
            f"{master} is the master, but it started {head.uptime} s ago without data, and replication would erase the data of {here.node} "
            f"({_keys(here)}); stop redis-server on {master}, or, if that data is not needed, move {desired.config.directory} on "
            f"{here.node} away",
        )
    return Part(Move.FOLLOW, why, master)


def _has_lost_data(master: Server, desired: Desired) -> bool:
    """A master that started a moment ago without data has lost its disk, and would erase every replica (kubeblocks#10753)."""
    if not master.answers or master.role != "master" or master.keys != 0:
        return False
    # This node's data came from that very server, so its clients have deleted the keys, or the keys have expired.
    is_source = bool(desired.history) and desired.history == master.history
    # A master that has replicated got its empty data from the master before it.
    return master.uptime <= desired.config.grace and not master.has_replicated and not is_source


def _beside(masters: tuple[str, ...], actual: Actual, desired: Desired) -> Part:
    voted = {sentinel.master for sentinel in actual.sentinels.values() if sentinel.speaks}
    here = actual.here
    if len(masters) > 1 or not voted <= {*masters, here.node}:
        return Part(Move.WAIT, f"{masters_words(masters)}, and {disagreement(actual)}")
    other = masters[0]
    if here.role != "master":
        return _follow(other, actual, desired, f"{other} is the only master")
    # The Sentinels learn of a failover one after the other, and for that moment no majority names anybody.
    if succession := _describe_succession(here.node, actual):
        return Part(Move.WAIT, succession)
    # Two nodes began a group at once without seeing each other. The one without data becomes the replica, else the later of the scope.
    first = min((here.node, other), key=desired.scope.index)
    if here.keys and actual.servers[other].keys:
        return Part(
            Move.REFUSE,
            f"{here.node} and {other} are both masters and both have data ({here.keys} and "
            f"{actual.servers[other].keys} keys); stop redis-server on the one whose data is not needed",
        )
    yields = here.keys == 0 and (actual.servers[other].keys > 0 or first == other)
    if yields:
        return Part(Move.FOLLOW, f"{other} is the master, and {here.node} has no data", other)
    return Part(Move.LEAD, f"{other} becomes its replica")


def _bootstrap(actual: Actual, desired: Desired) -> Part:
    if not desired.majority:
        return Part(Move.REFUSE, "a new group needs a majority of the cluster's nodes; bring the other nodes back first")
    silent = tuple(node for node in desired.members if not actual.servers[node].answers)
    if silent:
        return Part(
            Move.WAIT, f"the member with the most data becomes the master, and redis-server on {' and '.join(silent)} does not answer yet"
        )
    rivals = _rivals(actual, desired)
    if rivals:
        held = ", ".join(f"{node} has {_keys(actual.servers[node])}" for node in rivals)
        return Part(
            Move.REFUSE,
            f"{held}, and no Sentinel remembers which node was the master; choose the node whose data to keep, move "
            f"{desired.config.directory} away on every other node, and start them together; {CHOOSE}",
            rivals=rivals,
        )
    order = desired.scope.index
    candidates = sorted((node for node, server in actual.servers.items() if server.answers), key=order)
    best = max(candidates, key=lambda node: (actual.servers[node].keys > 0, actual.servers[node].offset, -order(node)))
    if best == actual.local:
        return Part(Move.LEAD, f"{best} is the first master of a new group")
    return Part(Move.WAIT, f"{best} becomes the first master of the new group")


def _keys(server: Server) -> str:
    return "1 key" if server.keys == 1 else f"{server.keys} keys"


def _rivals(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the members with data of which the newest cannot be told: offsets compare only within one replication history."""
    holders = [server for server in actual.servers.values() if server.answers and server.keys > 0]
    if len(holders) < 2 or len({server.history for server in holders}) == 1:
        return ()
    return tuple(sorted((server.node for server in holders), key=desired.scope.index))
