"""The head of a project: which revision counts, and how far the work on it is.

    DONE -> TRYING -> SWITCHING -> FINISHING -> DONE
               |          |
               +----------+------> RETURNING -> DONE

Whoever finds a head in another stage than DONE, and its writer dead, goes on from there.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum

from .record import Place
from .revision import Revision, Verb, is_equal


class Stage(StrEnum):
    """How far a change is."""

    DONE = "done"
    # Only the command can go on, because it has the project's directory or its data.
    TRYING = "trying"
    # The nodes have all that the new revision needs, so any of them can go on.
    SWITCHING = "switching"
    FINISHING = "finishing"
    RETURNING = "returning"


@dataclass(frozen=True)
class OldContainer:
    """Describes a container of Compose as the import has found it. policy, retries: of its restarts."""

    node: str
    id: str
    name: str
    is_running: bool
    policy: str
    retries: int = 0


@dataclass(frozen=True)
class Placing:
    """Describes data that waits on a node, and goes to its place in Compose when its revision counts."""

    node: str
    staged: str
    place: Place


@dataclass(frozen=True)
class Found:
    """Holds what a failed change has to put back, and no revision says.

    stopped, frozen: the services, and each SERVICE@NODE, that a person has left so. values: those of each store's [env] that change.
    """

    stopped: Sequence[str] = ()
    frozen: Sequence[str] = ()
    containers: Sequence[OldContainer] = ()
    values: Mapping[str, Mapping[str, str]] = field(default_factory=dict)


@dataclass(frozen=True)
class Head:
    """Holds the head. current, trying, before: names of revisions, or "". before is where a rollback leads. last: the highest number.

    found: how the change has found the project. absent: the nodes that have missed the end of a change.
    renewing: the store whose members are restarting, which nothing else shows.
    waiting, placings: of the revision that is tried, and of the one that counts. failure: why the last change was taken back.
    """

    current: str = ""
    trying: str = ""
    before: str = ""
    last: int = 0
    stage: Stage = Stage.DONE
    found: Found = Found()
    waiting: Sequence[Placing] = ()
    placings: Sequence[Placing] = ()
    renewing: Sequence[str] = ()
    absent: Sequence[str] = ()
    failure: str = ""

    @property
    def goal(self) -> str:
        """The revision that the work leads to."""
        return self.trying or self.current

    @property
    def names(self) -> list[str]:
        """The revisions that each node keeps."""
        return [name for name in (self.current, self.trying, self.before) if name]


def begin_change(head: Head, name: str, number: int, found: Found) -> Head:
    """Return the head for the first step towards a new revision."""
    assert head.stage is Stage.DONE
    known = {old.id for old in head.found.containers}
    containers = (*head.found.containers, *(old for old in found.containers if old.id not in known))
    return replace(head, trying=name, last=number, stage=Stage.TRYING, found=replace(found, containers=containers), failure="")


def open_to_all(head: Head, placings: Sequence[Placing] = ()) -> Head:
    """Return the head from which any node goes on towards the new revision."""
    return replace(head, stage=Stage.SWITCHING, waiting=placings)


def commit_change(head: Head, goal: Revision, current: Revision | None) -> Head:
    """Return the head in which the new revision counts. No rollback leads to replaced data, or to a revision that runs the same."""
    before = head.current
    if goal.is_end or goal.verb is Verb.RESTORE:
        before = ""
    elif current and is_equal(current.services, goal.services):
        before = head.before
    return replace(
        head,
        current=head.trying,
        trying="",
        before=before,
        stage=Stage.FINISHING,
        found=Found(frozen=head.found.frozen),
        placings=(*head.placings, *head.waiting),
        waiting=(),
    )


def give_up_change(head: Head, failure: str) -> Head:
    """Return the head that leads back to the revision that has counted all along."""
    return replace(head, trying="", stage=Stage.RETURNING, waiting=(), failure=failure)


def end_work(head: Head, unfinished: Collection[str]) -> Head:
    """Return the head after the work. unfinished: the nodes that are down, or on which a step has failed."""
    absent = [node for node in unfinished if head.stage is not Stage.DONE or node in head.absent]
    containers = tuple(old for old in head.found.containers if old.node in unfinished)
    found = Found(frozen=head.found.frozen if absent else (), containers=containers)
    placings = tuple(placing for placing in head.placings if placing.node in unfinished)
    return replace(head, stage=Stage.DONE, found=found, placings=placings, renewing=(), absent=tuple(sorted(absent)))


def erase_project(head: Head) -> Head:
    """Return the head of a project that no node has any more. Its number stays, so that no earlier head can win."""
    return Head(last=head.last)
