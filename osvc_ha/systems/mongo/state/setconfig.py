"""A replica set's configuration as values: members, votes, majorities, and how two configurations differ. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import host

MARK = "osvc_ha"
"""The tag on members that osvc_ha added: it manages their votes and priority. Without the tag it leaves both as they are."""

ADDED = "osvc_ha_added"
"""The tag with the time when osvc_ha added the member, in seconds since the epoch by the primary's clock: MongoDB does not record it."""

HALF = "osvc_ha_priority"
"""The tag on a member that has got its vote from osvc_ha, and not its priority yet: beside an arbiter mongod accepts these two changes only
one after the other (the manual, rs.reconfigForPSASet). A voter with priority 0 and without this tag was configured so by a person."""

MOST_VOTERS = 7
MOST_MEMBERS = 50
HIGHEST_ID = 255


@dataclass(frozen=True)
class Member:
    """One entry of ``members``. ``delay`` in seconds. ``tags`` sorted by name."""

    id: int
    host: str
    votes: int = 1
    priority: float = 1
    arbiter: bool = False
    hidden: bool = False
    delay: int = 0
    build_indexes: bool = True
    tags: tuple[tuple[str, str], ...] = ()

    @property
    def special(self) -> bool:
        """A person has configured it specially, and osvc_ha does not change it."""
        never = self.votes > 0 and self.priority == 0 and not self.half_done
        return self.arbiter or self.hidden or self.delay > 0 or not self.build_indexes or never

    @property
    def half_done(self) -> bool:
        """Has it got its vote, but not its priority yet?"""
        return HALF in dict(self.tags) and self.votes > 0 and self.priority == 0

    @property
    def ours(self) -> bool:
        """Does osvc_ha manage its votes and priority?"""
        return MARK in dict(self.tags) and not self.special

    @property
    def added(self) -> float:
        """When osvc_ha added it, in seconds since the epoch; 0 if unknown."""
        reported = dict(self.tags).get(ADDED, "")
        return float(reported) if reported.isascii() and reported.isdigit() else 0.0

    @property
    def electable(self) -> bool:
        """May it ever be primary?"""
        return self.votes > 0 and self.priority > 0 and not self.arbiter

    @property
    def visible(self) -> bool:
        """Do clients see it, and does it have current data?"""
        return not (self.arbiter or self.hidden or self.delay)


@dataclass(frozen=True)
class SetConfig:
    """A replica set's configuration. The higher (term, version) is newer, as in MongoDB from 4.4 on; before, ``term`` is -1.

    id: settings.replicaSetId, made by replSetInitiate. Two sets of the same name have different ones.
    """

    name: str
    version: int
    term: int
    members: tuple[Member, ...]
    id: str = ""

    @property
    def stamp(self) -> tuple[int, int]:
        """The higher one belongs to the newer configuration."""
        return self.term, self.version

    @property
    def voters(self) -> tuple[Member, ...]:
        """Members with a vote."""
        return tuple(member for member in self.members if member.votes > 0)

    @property
    def majority(self) -> int:
        """How many voters elect a primary, and commit a configuration."""
        return len(self.voters) // 2 + 1

    @property
    def next_id(self) -> int:
        """An id for a new member: one above the highest, or the lowest free one if that is too high."""
        taken = {member.id for member in self.members}
        highest = max(taken, default=-1) + 1
        return highest if highest <= HIGHEST_ID else min(set(range(HIGHEST_ID + 1)) - taken)

    def at(self, host: str) -> Member | None:
        """Return the member with that host:port; names are compared as in DNS."""
        return next((member for member in self.members if same_host(member.host, host)), None)

    @property
    def implicit_write_concern(self) -> str:
        """The default write concern of 5.0 and later: "1" if arbiters leave too few members with data, else "majority".

        (#arbiters > 0 and #data-bearing voters <= voting majority: the manual, "Implicit Default Write Concern".)
        """
        arbiters = sum(member.arbiter for member in self.voters)
        return "1" if arbiters and len(self.voters) - arbiters <= self.majority else "majority"


def same_host(first: str, other: str) -> bool:
    """Are these the same host:port? Case, a final dot of the name, and the spelling of an IPv6 address do not matter."""
    return spelled(first) == spelled(other)


@lru_cache(maxsize=1024)
def spelled(at: str) -> str:
    """Return host:port in one spelling, for comparing."""
    name, _, port = at.rpartition(":")
    try:
        return f"{host(name)}:{port}"
    except ConfigError:
        return at.lower()


def voting_changes(old: SetConfig, new: SetConfig) -> frozenset[int]:
    """Return the ids of members that gain or lose a vote.

    With more than one, two majorities may not overlap (4.4 and later refuse that).
    """
    before, after = ({member.id for member in config.voters} for config in (old, new))
    return frozenset(before ^ after)
