"""The guess that a node has lost its power: never for a stall, always for a loss."""

from __future__ import annotations

from dataclasses import dataclass, field

from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.machine.probes import CALM_SECONDS, LONGEST_GAP, Hearing, hear
from osvc_ha.node.follower.silence import ANSWER_SECONDS, is_shared

PATIENCE = 2.0
# Between two stalls a machine runs for so long that a question gets through.
AWAKE = 3 * CALM_SECONDS
Spans = list[tuple[float, float]]
spans = st.lists(st.tuples(st.floats(AWAKE, 5.0), st.floats(0.0, PATIENCE)), max_size=6)
LATE = st.lists(st.floats(0.0, LONGEST_GAP - CALM_SECONDS - 0.01), min_size=1, max_size=20)


@dataclass
class Node:
    """Another node: silent in its stalls, gone for good after ``dies``. Questions that come in a stall are lost, or answered after it."""

    stalls: Spans
    keeps: bool = False
    dies: float = float("inf")
    way: float = 0.001
    asked: list[float] = field(default_factory=list)

    def answers(self, now: float) -> float | None:
        """The latest question with an answer by now; it and those before it are forgotten."""
        there = [at for at in self.asked if (back := self._answer_at(at)) is not None and back <= now]
        if not there:
            return None
        self.asked = [at for at in self.asked if at > max(there)]
        return max(there)

    def _answer_at(self, asked: float) -> float | None:
        if asked >= self.dies:
            return None
        for begin, end in self.stalls:
            if begin <= asked < end:
                return end + self.way if self.keeps and end < self.dies else None
        return asked + self.way


def plan_of(spans: Spans, begin: float = 100.0) -> tuple[Spans, float]:
    """Times awake and stalled, in turn -> the stalls, and when the last one is over."""
    stalls = []
    for awake, stalled in spans:
        stalls.append((begin + awake, begin + awake + stalled))
        begin += awake + stalled
    return stalls, begin


def listen(node: Node, until: float, late: list[float], own: Spans = []) -> Spans:  # noqa: B006
    """(time, silence) of each question, by a listener whose every beat is late, and that has stalls of its own."""
    now, hearing, seen = 100.0, Hearing(), []
    while now < until:
        for begin, end in own:
            now = end if begin <= now < end else now
        hearing = hear(hearing, node.answers(now), now)
        node.asked.append(now)
        seen.append((now, hearing.silence))
        now += (ANSWER_SECONDS if hearing.asked != hearing.since else CALM_SECONDS) + late[len(seen) % len(late)]
    return seen


@given(spans, LATE, st.booleans(), spans)
def test_no_stall_is_taken_for_a_loss(stalls: Spans, late: list[float], keeps: bool, ours: Spans) -> None:
    """Neither the node's, nor ours, nor both at once."""
    theirs, end = plan_of(stalls)
    own, _ = plan_of(ours)
    assert max(silence for _, silence in listen(Node(theirs, keeps), end + 5, late, own)) < PATIENCE


@given(spans, LATE)
def test_a_loss_is_always_noticed(stalls: Spans, late: list[float]) -> None:
    """Soon after the patience has ended, whatever was before."""
    theirs, end = plan_of(stalls)
    seen = listen(Node(theirs, dies=end + 1), end + 10, late)
    noticed = min(now for now, silence in seen if silence >= PATIENCE)
    assert noticed <= end + 1 + PATIENCE + CALM_SECONDS + 2 * ANSWER_SECONDS + 3 * max(late) + 0.001


def test_a_punctual_listener_notices_at_once() -> None:
    """The figure on which the outage rests."""
    seen = listen(Node([], dies=110.0), 120, [0.0])
    assert min(now for now, silence in seen if silence >= PATIENCE) - 110.0 < PATIENCE + 0.3


def test_a_node_that_never_answered_is_not_silent() -> None:
    """A firewall, or a node that was off before."""
    assert {silence for _, silence in listen(Node([], dies=0.0), 200, [0.0])} == {0.0}


def test_a_majority_of_all_members_has_to_share_it() -> None:
    """The silent one counts as a member."""
    assert is_shared(2, 3)
    assert not is_shared(1, 3)
    assert not is_shared(1, 2)
    assert not is_shared(2, 4)
    assert not is_shared(0, 0)
