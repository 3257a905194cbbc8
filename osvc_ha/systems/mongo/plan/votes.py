"""Which members vote: at most seven, and an odd number from three on. Pure.

Of two members both vote, so w:majority means both, and either one has every acknowledged write; while one is down there is no primary. If
only one had a vote, it could go on alone, but when that one is lost, the other could not, and might lack acknowledged writes. Of four
members three vote, of six five, of eight and more seven; the last in scope order have no vote. An even number exists only between two
changes, on the way to an odd one.
"""

from __future__ import annotations

from osvc_ha.planner.types import Step
from osvc_ha.systems.mongo.state import Actual, Desired, Member, SetConfig
from osvc_ha.systems.mongo.state.documents import Change
from osvc_ha.systems.mongo.state.setconfig import MOST_VOTERS

from .steps import reconfig
from .topology import caught_up, keeps_majority, primary, well, where, with_votes


def wanted_votes(voters: int, ready: int) -> int:
    """Return how many members should vote. voters: those that do. ready: others that could."""
    total = min(voters + ready, MOST_VOTERS)
    return total if total < 3 or total % 2 else total - 1


def candidates(config: SetConfig, actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the nodes whose member could get its vote now, in scope order: managed by osvc_ha, placed, SECONDARY, and close to the
    primary.
    """
    found = {where(member, actual, desired) for member in config.members if member.ours and not member.votes}
    return tuple(node for node in desired.members if node in found and caught_up(node, desired.config.max_lag, actual, desired))


def next_voter(config: SetConfig, actual: Actual, desired: Desired) -> str:
    """Return the node that gets its vote now; "" when there is none, or when the set would lose its majority by it."""
    ready = candidates(config, actual, desired)
    if not ready or len(config.voters) >= wanted_votes(len(config.voters), len(ready)):
        return ""
    return ready[0] if keeps_majority(_voting(ready[0], config, actual, desired), actual, desired) else ""


def wants_vote(node: str, config: SetConfig, actual: Actual, desired: Desired) -> bool:
    """Should this node's member vote, now or as soon as it is in sync?

    As many nodes as votes are wanted may ask at once. Each gets its vote in its own reconfig.
    """
    mine = [member for member in config.members if where(member, actual, desired) == node]
    if not mine or mine[0].votes or not mine[0].ours:
        return False
    ready = candidates(config, actual, desired)
    turn = tuple(name for name in desired.scope if name in ready or name == node)
    return node in turn[: wanted_votes(len(config.voters), len(turn)) - len(config.voters)]


def may_vote(node: str, config: SetConfig, actual: Actual, desired: Desired) -> bool:
    """May this node's member get its vote now?"""
    if not wants_vote(node, config, actual, desired) or not caught_up(node, desired.config.max_lag, actual, desired):
        return False
    return keeps_majority(_voting(node, config, actual, desired), actual, desired)


def next_unvoted(config: SetConfig, actual: Actual, desired: Desired) -> Member | None:
    """Return the member that loses its vote, because one is too many; None when none is.

    The last of the scope, and one that is down before one that runs. Never the primary, nor one that a person has configured specially.
    Where an arbiter makes the number even, the arbiter is too many, and only a person may remove it.
    """
    if any(member.arbiter for member in config.voters):
        return None
    ready = candidates(config, actual, desired)
    if len(config.voters) <= wanted_votes(len(config.voters), len(ready)):
        return None
    head = primary(actual, desired)
    free = [member for member in config.voters if member.ours and where(member, actual, desired) != head]
    free.sort(key=lambda member: (well(member, actual, desired), -_rank_member(member, actual, desired)))
    for member in free:
        if keeps_majority(with_votes(config, member.host, 0, 0), actual, desired):
            return member
    return None


def _rank_member(member: Member, actual: Actual, desired: Desired) -> int:
    node = where(member, actual, desired)
    return desired.scope.index(node) if node in desired.scope else len(desired.scope)


def _voting(node: str, config: SetConfig, actual: Actual, desired: Desired) -> SetConfig:
    member = next(member for member in config.members if where(member, actual, desired) == node)
    return with_votes(config, member.host, 1, desired.priority(node))


def vote(node: str, config: SetConfig, actual: Actual, desired: Desired) -> Step:
    """Return the reconfig that gives a node's member its vote and its priority."""
    member = next(member for member in config.members if where(member, actual, desired) == node)
    priority = desired.priority(node)
    later = " in a second change, as MongoDB demands beside an arbiter" if any(member.arbiter for member in config.members) else ""
    why = f"{node} has the data and gets its vote, and priority {priority}{later}"
    after = with_votes(config, member.host, 1, priority)
    return reconfig("vote", node, why, Change("vote", member.host, ((member.host, priority),)), desired, config, after, actual)


def priorities(config: SetConfig, nodes: tuple[str, ...], actual: Actual, desired: Desired) -> Step | None:
    """Return the reconfig that corrects the priorities of these nodes' voters; None when none differs."""
    wrong = []
    for member in config.voters:
        place = where(member, actual, desired)
        if member.ours and place in nodes and member.priority != desired.priority(place):
            wrong.append((member.host, desired.priority(place)))
    if not wrong:
        return None
    reported = ", ".join(f"{host} {priority}" for host, priority in wrong)
    change = Change("priority", wrong[0][0], tuple(wrong))
    why = f"priorities {'follow the order of the scope' if desired.config.prefer_first else 'are equal'}: {reported}"
    return reconfig("priority", desired.config.replica_set, why, change, desired, config, config, actual)
