"""How the nodes agree on a project's head: one register of Paxos, with a writer that keeps its ballot for a whole command.

The agents' own objects will not do. Of two copies they keep the one with the later date, whoever has written it.

A writer needs the promise of a majority. Any two majorities share a node, so it sees each head that a majority has accepted, and an
earlier writer can store no other one. A node promises only to a writer that has seen its last promise, so two cannot both begin.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

from osvc_ha.planner.records import Format

from .head import Head


@dataclass(frozen=True, order=True)
class Ballot:
    """Names a writer. A later one is greater."""

    round: int = 0
    node: str = ""


@dataclass(frozen=True)
class Vote:
    """Holds what a node has stored. accepted, serial: the writer of the head, and how many it had written by then."""

    promised: Ballot = Ballot()
    accepted: Ballot = Ballot()
    serial: int = 0
    head: Head = Head()

    @property
    def age(self) -> tuple[Ballot, int]:
        """What is greater for a later head."""
        return self.accepted, self.serial


VOTE_FORMAT = Format(Vote, 1)


def is_majority(some: Collection[str], nodes: Collection[str]) -> bool:
    """Are these more than half of the nodes?"""
    return 2 * len({*some} & {*nodes}) > len(nodes)


def find_newest(votes: Collection[Vote]) -> Vote:
    """Return the vote with the latest head."""
    return max(votes, key=lambda vote: vote.age, default=Vote())


def find_last_ballot(votes: Collection[Vote]) -> Ballot:
    """Return the ballot of the latest writer."""
    return max((vote.promised for vote in votes), default=Ballot())


def promise_ballot(vote: Vote, ballot: Ballot, seen: Ballot) -> Vote | None:
    """Return a node's vote after its promise; None if it refuses. seen: the last ballot that the writer knows."""
    if vote.promised > seen or vote.promised >= ballot:
        return None
    return replace(vote, promised=ballot)


def accept_head(vote: Vote, offered: Vote) -> Vote | None:
    """Return a node's vote after a writer's head; None if it has promised a later writer. A head that comes late changes nothing."""
    if vote.promised > offered.accepted:
        return None
    if offered.age <= vote.age:
        return vote
    return replace(offered, promised=offered.accepted)
