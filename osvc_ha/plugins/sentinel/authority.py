"""Who may take writes now: ``find_grant``. Pure.

HAProxy's own checks decide this by themselves: the node says role:master, and a majority of the Sentinels names it. A grant only makes
HAProxy faster, so it must never go further than what the Sentinels cannot take back any more. For a grant the node must say ROLE master,
and one of these must hold:

(a) *Majority.* A majority of the configured Sentinels names the node. None names another node under a higher config epoch, none is
    failing over from it, and no other node says master. The last two conditions are for a master that was paused and comes back in the
    second between the promotion of its replica and ``+promoted-slave``: it still says master, and all Sentinels still name it.

(b) *Higher epoch.* A Sentinel names the node under a higher config epoch than all that name another node or none. At least one still
    names the node that it replaces, none is failing over from it, and a majority of the configured Sentinels answered.

    Why that is enough (redis' sentinel.c): the replica has said role:master. Then, at ``+promoted-slave``, the leader raises its config
    epoch to the one that it won (sentinelRefreshInstanceInfo). From then on it names the new master (sentinelGetCurrentMasterAddress).
    A failover can be aborted only up to WAIT_PROMOTION (sentinelAbortFailover asserts it), and that is over. The same function sends a
    hello to all Sentinels, and each takes over an address with a higher epoch than its own (sentinelProcessHelloMessage). This is about a
    second before ``+switch-master``, and one hello before (a) holds.

    What can go wrong: two faults within that one hello. The leader is cut off from all other Sentinels before its hello is sent, and a
    Sentinel that did not answer here wins a later epoch, with the votes of those that did answer and still see the old master as down. The
    later epoch wins. The node with the grant loses its replicas, min-replicas-to-write stops its writes, and the grant expires within 3 s.
    The writes in between are lost, as in any asynchronous failover.

(c) *Abdication.* The node that a majority still names says that it is a replica *of* this one. Only the node that was allowed to write
    can hand this on, and a planned handover does so before Sentinel announces the new master.

(d) *Succession.* A Sentinel leads a failover away from the node that a majority names. That node does not say master: it is dead, silent
    or a replica. This node is the only one that says master, and another one replicates from it already.

    Why that is enough: only the Sentinel's SLAVEOF NO ONE makes a replica a master during a failover, and only then the others are pointed
    to it. The Sentinel notices its own success when it next reads the replica's INFO, up to a second later; then (b) holds. It gives the
    failover up only if it cannot read that INFO for failover-timeout. If it dies within that second, the next failover begins anew. It may
    choose another replica, which has copied this node's writes until then.

When two nodes qualify, the answers are from different moments, and there is no grant. The epoch is read before the name (``list_questions``
in groups.py). So after a switch in between, the new name comes with the old epoch, which (b) refuses, and never the other way round.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass


@dataclass(frozen=True)
class Vote:
    """The answer of one configured Sentinel: the node that it names ("" for none) and its config epoch.

    deposing: it leads a failover away from the node that it still names. elected: and nothing has to be decided before it promotes
    another node, because it won the election, or a person asked it.
    """

    sentinel: str
    master: str = ""
    epoch: int = -1
    answered: bool = True
    deposing: bool = False
    elected: bool = False


@dataclass(frozen=True)
class Claim:
    """The answer of one redis-server: its role ``master``, ``slave`` or "" (no answer), and the node that it replicates from."""

    node: str
    role: str = ""
    follows: str = ""


@dataclass(frozen=True)
class View:
    """One vote for each configured Sentinel and one claim for each server, in any order."""

    votes: tuple[Vote, ...]
    claims: tuple[Claim, ...]


@dataclass(frozen=True)
class Grant:
    """``node`` may take writes. ``revoked`` must not, although they say master or were named. ``reason`` is a sentence."""

    node: str
    reason: str
    revoked: tuple[str, ...] = ()


def find_grant(view: View) -> Grant | None:
    """Return the one node that may take writes, or None when that is not certain. The module's text has the rules."""
    reasons = {claim.node: _explain_entitlement(claim.node, view) for claim in view.claims if claim.role == "master"}
    entitled = {node: reason for node, reason in reasons.items() if reason is not None}
    if len(entitled) != 1:
        return None
    node, reason = next(iter(entitled.items()))
    named = {vote.master for vote in view.votes if vote.answered}
    others = {claim.node for claim in view.claims if claim.node != node and (claim.role == "master" or claim.node in named)}
    return Grant(node, reason, tuple(sorted(others)))


def find_named_master(view: View) -> str:
    """Return the node, or unknown address, that a majority of the configured Sentinels names, unless another is named under a higher config
    epoch; "" when there is none."""
    counted = Counter(vote.master for vote in _list_answers(view) if vote.master)
    for node, count in counted.items():
        if 2 * count > len(view.votes) and not _is_outranked(node, view):
            return node
    return ""


def _explain_entitlement(node: str, view: View) -> str | None:
    if find_named_master(view) == node and not _is_contested(node, view):
        return f"{node} says it is the master and a majority of the Sentinels names it"
    if _wins_by_epoch(node, view):
        return f"{node} says it is the master and the elected Sentinel names it under the highest config epoch"
    if _wins_by_abdication(node, view):
        return f"{node} says it is the master and the one the Sentinels still name has become its replica"
    if _wins_by_succession(node, view):
        return f"{node} is the only master, a Sentinel is replacing the one before it, and a replica follows {node} already"
    return None


def _is_contested(node: str, view: View) -> bool:
    return _is_deposed(node, view) or any(claim.role == "master" and claim.node != node for claim in view.claims)


def _is_deposed(node: str, view: View) -> bool:
    return any(vote.deposing for vote in _list_answers(view) if vote.master == node)


def _list_answers(view: View) -> tuple[Vote, ...]:
    return tuple(vote for vote in view.votes if vote.answered)


def _is_outranked(node: str, view: View) -> bool:
    own = max((vote.epoch for vote in _list_answers(view) if vote.master == node), default=-1)
    return any(vote.epoch > own for vote in _list_answers(view) if vote.master and vote.master != node)


def _wins_by_epoch(node: str, view: View) -> bool:
    answered = _list_answers(view)
    if 2 * len(answered) <= len(view.votes) or _is_deposed(node, view):
        return False
    own = max((vote.epoch for vote in answered if vote.master == node), default=-1)
    replaced = [vote for vote in answered if vote.master not in ("", node)]
    return own >= 0 and bool(replaced) and all(vote.epoch < own for vote in answered if vote.master != node)


def _wins_by_abdication(node: str, view: View) -> bool:
    before = find_named_master(view)
    return bool(before) and any(claim.node == before and claim.role == "slave" and claim.follows == node for claim in view.claims)


def _wins_by_succession(node: str, view: View) -> bool:
    before = find_named_master(view)
    alone = not any(claim.role == "master" and claim.node != node for claim in view.claims)
    followed = any(claim.role == "slave" and claim.follows == node for claim in view.claims)
    return before not in ("", node) and _is_deposed(before, view) and alone and followed
