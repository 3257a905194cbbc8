"""The one rule for what a node may run and start: it needs the backing of a majority. Pure. docs/boot.md is the user's side of it.

The other nodes start a failover service when they have not heard its node for the heartbeat's time-out, and the ready period has passed.
They cannot tell a dead node from a broken cable or a dead daemon. So its own node has to give the service up by then:

- OUTVOTED. Heartbeats go both ways, so this node's daemon misses its peers within one interval of their missing it. The ready period is
  longer than that, and than the 1.7 s for which agent 3 then sleeps before it sees a freeze. A peer backs this node only if each hears
  the other.
- SILENT. A daemon that has ended or hangs tells nothing, so the time is counted here: from the last moment at which it was alive while
  a majority answered our probes. Both are needed, because the cable may have gone shortly before the daemon. A daemon that has announced
  its stop has the peers' patience, for as long as a majority of their daemons has run without a break. A new one knows of no announcement.
- A stall of the whole machine shows as a long time between two judgements, and counts as silence.

A node starts nothing unless it is BACKED: it is held, by a freeze. That includes DOUBTFUL, in which it has a majority, but a peer still
hears a node that it misses. Only the link to that node is broken then, and its services run on.

What was given up goes on only after the backing has lasted for so long that every peer's news has arrived, and that a node which is
missing now has given up its own services. tests/unit/cluster/test_majority_model.py explores these functions under all orders of faults.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from enum import Enum
from typing import NamedTuple

from osvc_ha.cluster.timers import find_earliest_takeover, find_longest_interval, find_ready_period
from osvc_ha.cluster.types import Sections

# With these states a daemon tells its peers that it will be back.
ANNOUNCING = ("maintenance", "upgrade")
# A daemon answers before it sends heartbeats. Agent 3 also has no state while it ends.
NOT_BEATING = ("", "init")
REJOIN = "rejoin"
# For one more question to the daemon, and for the end of the processes.
MARGIN_SECONDS = 2.5
# No silence is too short to be a stall of this machine.
LEAST_SECONDS = 2.0
# A lost node's peers miss it at nearly the same moment, and the word of that needs some time.
DOUBT_SECONDS = 1.0
# After a whole interval, for the answer to our heartbeat.
ANSWER_SECONDS = 0.5


class Standing(str, Enum):
    """How a node stands with the others. The module's text explains each."""

    BACKED = "backed"
    DOUBTFUL = "doubtful"
    SILENT = "silent"
    OUTVOTED = "outvoted"


class Terms(NamedTuple):
    """What the configs say. silence, patience: the seconds for which a silent daemon keeps its backing, without and with an announcement.

    needs_majority: cluster.quorum. counts_arbitrators: the agent reboots its node without their votes, of which it reports old ones.
    """

    local: str
    nodes: tuple[str, ...]
    needs_majority: bool
    counts_arbitrators: bool
    silence: float
    patience: float
    interval: float
    ready: float


class Word(NamedTuple):
    """What this node's daemon knows of a node. hears: whose data that node has; None if unknown. is_beating: it is heard here."""

    state: str
    hears: frozenset[str] | None = None
    is_beating: bool = True


class Signs(NamedTuple):
    """What was seen at one moment. elapsed: the seconds since the last. words: by node; None if the daemon has not answered.

    is_alive: the daemon has answered, or has taken CPU. is_announced: it has told its peers of a stop or a restart.
    unanswered: peer -> the seconds since its kernel last answered a probe; one that never has is left out.
    deaf: the peers whose daemon did not take the last probe. votes: of the arbitrators that are up, and of all.
    """

    elapsed: float
    words: Mapping[str, Word] | None = None
    is_alive: bool = False
    is_announced: bool = False
    unanswered: Mapping[str, float] = {}
    deaf: frozenset[str] = frozenset()
    votes: tuple[int, int] = (0, 0)


class Backing(NamedTuple):
    """The judgement, and all that the next one needs of the past.

    lasted: the seconds for which the standing and the backers have been as they are. unheard: since a majority has surely heard this node.
    backers, witnesses: this node and the peers that backed it last, and those of them whose daemon has run ever since.
    is_joined: the daemon has ended its rejoin, and answers.
    """

    standing: Standing = Standing.BACKED
    lasted: float = 0.0
    unheard: float = 0.0
    backers: frozenset[str] = frozenset()
    witnesses: frozenset[str] = frozenset()
    is_joined: bool = False

    @property
    def is_lost(self) -> bool:
        """May the other nodes start this node's services soon?"""
        return self.standing in (Standing.SILENT, Standing.OUTVOTED)


def read_terms(config: Sections, local: str, nodes: Collection[str], needs_majority: bool) -> Terms:
    """Return the terms. config: the cluster's, with the node's own keywords in [node]."""
    silence = max(LEAST_SECONDS, find_earliest_takeover(config, local, announced=False) - MARGIN_SECONDS)
    patience = max(LEAST_SECONDS, find_earliest_takeover(config, local, announced=True) - MARGIN_SECONDS)
    counts_arbitrators = config.get("node", {}).get("split_action") != "disabled"
    interval = find_longest_interval(config, local)
    return Terms(local, tuple(sorted(nodes)), needs_majority, counts_arbitrators, silence, patience, interval, find_ready_period(config))


def judge_backing(before: Backing, signs: Signs, terms: Terms) -> Backing:
    """Return how this node stands now."""
    words = signs.words or {}
    state = words[terms.local].state if terms.local in words else None
    is_joined = state is not None and state not in (*NOT_BEATING, REJOIN, *ANNOUNCING)
    found = _find_backers(words, signs, terms)
    has_majority = _is_majority(found, signs, terms)
    backers = found if is_joined or (state == REJOIN and has_majority) else before.backers
    witnesses = (backers if is_joined else before.witnesses) - signs.deaf
    unreached = _measure_unreached(backers, signs, terms)
    unheard = before.unheard + signs.elapsed
    is_patient = signs.is_announced and unheard < terms.patience and _is_majority(witnesses, signs, terms)
    # A daemon that has joined counts the time-out itself, unless it has stalled with us.
    is_overdue = (signs.elapsed if is_joined else unheard) >= terms.silence and not is_patient
    if signs.is_alive and state not in (*NOT_BEATING, *ANNOUNCING):
        unheard = min(unheard, unreached)

    if is_joined and not has_majority:
        standing = Standing.OUTVOTED
    elif is_overdue or (before.is_lost and (not is_joined or unheard >= terms.silence)):
        is_outvoted = before.standing is Standing.OUTVOTED or unreached >= terms.silence
        standing = Standing.OUTVOTED if is_outvoted and signs.elapsed < terms.silence else Standing.SILENT
    elif is_joined:
        standing = Standing.DOUBTFUL if _may_miss_living_node(words, terms) else Standing.BACKED
    else:
        standing = before.standing
    is_same = (standing, backers) == (before.standing, before.backers) and state not in (*NOT_BEATING, REJOIN)
    return Backing(standing, before.lasted + signs.elapsed if is_same else 0.0, unheard, backers, witnesses, is_joined)


def _find_backers(words: Mapping[str, Word], signs: Signs, terms: Terms) -> frozenset[str]:
    backers = {terms.local}
    for name, word in words.items():
        # A daemon that rejoins starts nothing yet.
        hears_us = word.hears is None or terms.local in word.hears or word.state in (*NOT_BEATING, REJOIN)
        # The daemon keeps a peer that has announced a restart. Its next daemon will hear us if its kernel does.
        is_near = word.is_beating or signs.unanswered.get(name, terms.silence) < terms.silence
        if name in terms.nodes and hears_us and is_near:
            backers.add(name)
    return frozenset(backers)


def _is_majority(nodes: Collection[str], signs: Signs, terms: Terms) -> bool:
    up, arbitrators = signs.votes if terms.counts_arbitrators else (0, 0)
    return not terms.needs_majority or 2 * (len(nodes) + up) > len(terms.nodes) + arbitrators


def _measure_unreached(backers: Collection[str], signs: Signs, terms: Terms) -> float:
    """Return the seconds since a majority of these nodes has answered our probes."""
    ages = {name: signs.unanswered.get(name, 0.0) for name in backers}
    for age in sorted({0.0, *ages.values()}):
        if _is_majority([name for name in ages if ages[name] <= age], signs, terms):
            return age
    # A daemon that has just started has had no backers yet.
    return terms.silence if backers else 0.0


def _may_miss_living_node(words: Mapping[str, Word], terms: Terms) -> bool:
    """Does a peer hear a node that this one misses? A peer whose daemon is away or rejoins cannot tell, and may back that node too."""
    missed = set(terms.nodes) - words.keys()
    is_unknown = any(not word.is_beating or word.state in (*NOT_BEATING, REJOIN, *ANNOUNCING) for word in words.values())
    return bool(missed) and (is_unknown or any(missed & set(word.hears or ()) for word in words.values()))


def needs_hold(backing: Backing) -> bool:
    """Must this node's agent be kept from starting anything?"""
    return backing.is_lost or (backing.standing is Standing.DOUBTFUL and backing.lasted >= DOUBT_SECONDS)


def is_steady(backing: Backing, terms: Terms) -> bool:
    """Has the backing lasted for so long that the daemon knows all that runs elsewhere?"""
    if backing.standing is not Standing.BACKED or not backing.is_joined:
        return False
    wait = terms.interval + ANSWER_SECONDS
    if len(backing.backers) < len(terms.nodes):
        wait = max(wait, terms.ready)
    return backing.lasted >= wait


def may_release(backing: Backing, terms: Terms) -> bool:
    """May the hold end? Without cluster.quorum a missing node gives nothing up, so all nodes are needed."""
    return is_steady(backing, terms) and (terms.needs_majority or len(backing.backers) == len(terms.nodes))
