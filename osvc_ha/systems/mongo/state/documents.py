"""A replica set's configuration as mongod's own document: read it, and make the next one from it. Pure.

What a Change does not name stays as it is (tags, horizons, settings, fields of future versions): the document is edited, never rewritten.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from osvc_ha.planner.errors import ObserveError, UnsafePlan

from . import HIGHEST
from .setconfig import ADDED, HALF, MARK, MOST_MEMBERS, MOST_VOTERS, Member, SetConfig, same_host, voting_changes

Document = dict[str, Any]
Pairs = Sequence[tuple[str, str]]

HEARTBEAT_TIMEOUT = 10
"""MongoDB's own default, in seconds."""
HEARTBEAT_INTERVAL = 500
"""MongoDB's own default is 2000."""


@dataclass(frozen=True)
class Change:
    """One reconfig. do: add, vote, unvote, remove of one host:port; or priority of several. priorities: host:port -> priority.

    now: for an ``add``, seconds since the epoch; changes that differ only in it are equal.
    """

    do: str
    host: str = ""
    priorities: tuple[tuple[str, int], ...] = ()
    now: int = field(default=0, compare=False)

    def text(self) -> str:
        """Spell the change as a step carries it:

        ``add h:1=1795971431``, ``vote h:1=99``, ``priority h:1=99 i:1=98``, ``remove h:1``.
        """
        numbers = ((self.host, self.now),) if self.now else self.priorities
        reported = [f"{host}={number}" for host, number in numbers]
        return " ".join([self.do, *(reported or [self.host])])

    @staticmethod
    def parse(text: str) -> Change:
        """Return the Change that ``text`` wrote."""
        do, *rest = text.split()
        pairs = tuple((host, int(priority)) for host, _, priority in (item.rpartition("=") for item in rest) if host)
        host = pairs[0][0] if pairs else rest[0]
        return Change(do, host, now=pairs[0][1] if pairs else 0) if do == "add" else Change(do, host, pairs)


def parse_config(document: Mapping[str, Any]) -> SetConfig:
    """Parse replSetGetConfig's ``config``. ObserveError when it is no configuration."""
    try:
        members = tuple(_member(entry) for entry in document["members"])
        # No term before 4.4.
        made = str(document.get("settings", {}).get("replicaSetId", ""))
        return SetConfig(str(document["_id"]), int(document["version"]), int(document.get("term", -1)), members, made)
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise ObserveError(f"the replica set's configuration cannot be read: {type(error).__name__} {error}") from error


def _member(entry: Mapping[str, Any]) -> Member:
    return Member(
        id=int(entry["_id"]),
        host=str(entry["host"]),
        votes=int(entry.get("votes", 1)),
        priority=float(entry.get("priority", 1)),
        arbiter=bool(entry.get("arbiterOnly", False)),
        hidden=bool(entry.get("hidden", False)),
        # slaveDelay until 4.4.
        delay=int(entry.get("secondaryDelaySecs", entry.get("slaveDelay", 0))),
        build_indexes=bool(entry.get("buildIndexes", True)),
        tags=tuple(sorted((str(key), str(value)) for key, value in entry.get("tags", {}).items())),
    )


def first_config(name: str, host: str, priority: int, election_timeout: int) -> Document:
    """Return the configuration for replSetInitiate: one member. Later steps add the others. election_timeout: milliseconds.

    heartbeatTimeoutSecs: a new primary accepts no writes until every member has said what it has, or its heartbeat has timed out (catch-up
    mode). With the default, a node without power would cost 10 s, however short the election was. And a secondary that still takes that
    node for alive may choose it to copy from, and wait 30 s for an answer (sync_source_resolver.cpp).
    heartbeatIntervalMillis: a secondary whose report to the old primary gets no answer waits 30 s for it (sync_source_feedback.cpp). Until
    then the new primary learns from heartbeats alone what that one has, so each w:majority write waits for the next.
    writeConcernMajorityJournalDefault is not set: its default, true, is right wherever the data is on a disk.
    """
    member = {"_id": 0, "host": host, "priority": priority, "tags": {MARK: "member"}}
    patience = min(HEARTBEAT_TIMEOUT, max(1, election_timeout // 5000))
    settings = {"electionTimeoutMillis": election_timeout, "heartbeatTimeoutSecs": patience, "heartbeatIntervalMillis": HEARTBEAT_INTERVAL}
    return {"_id": name, "version": 1, "members": [member], "settings": settings}


def changed(document: Mapping[str, Any], change: Change) -> Document | None:
    """Return the next configuration, with version + 1; None when nothing differs.

    UnsafePlan when the change no longer fits, because something else changed the configuration meanwhile.
    """
    old = parse_config(document)
    made: Document = copy.deepcopy(dict(document))
    if not EDITS[change.do](made, old, change):
        return None
    made["version"] = old.version + 1
    new = parse_config(made)
    if len(new.voters) > MOST_VOTERS:
        raise UnsafePlan(f"{change.host} gets no vote: {MOST_VOTERS} members vote already, which is MongoDB's maximum")
    if not new.voters:
        raise UnsafePlan(f"{change.host} keeps its vote: it is the last member with a vote")
    if len(voting_changes(old, new)) > 1:
        raise UnsafePlan(f"{change.text()}: this would change more than one vote at once, which is not safe")
    return made


def _entry(made: Document, host: str) -> Document:
    found = next((entry for entry in made["members"] if same_host(entry["host"], host)), None)
    if found is None:
        raise UnsafePlan(f"{host} is no longer in the replica set's configuration; something else has removed it")
    return dict_of(found)


def dict_of(entry: Any) -> Document:
    """Return the entry itself, not a copy."""
    assert isinstance(entry, dict)
    return entry


def _add(made: Document, old: SetConfig, change: Change) -> bool:
    if old.at(change.host) is not None:
        return False
    if len(old.members) >= MOST_MEMBERS:
        raise UnsafePlan(f"{change.host} is not added: the set has {MOST_MEMBERS} members, which is MongoDB's maximum")
    stamp = {ADDED: str(change.now)} if change.now else {}
    entry = {"_id": old.next_id, "host": change.host, "votes": 0, "priority": 0, "tags": {MARK: "member", **stamp}}
    made["members"] = [*made["members"], entry]
    return True


def _vote(made: Document, old: SetConfig, change: Change) -> bool:
    beside_arbiter = any(member.arbiter for member in old.members)
    differs = _set(made, old, change.host, 1, 0 if beside_arbiter else change.priorities[0][1])
    if differs and beside_arbiter:
        _entry(made, change.host)["tags"][HALF] = "to come"
    return differs


def _unvote(made: Document, old: SetConfig, change: Change) -> bool:
    return _set(made, old, change.host, 0, 0)


def _set(made: Document, old: SetConfig, host: str, votes: int, priority: int) -> bool:
    entry = _entry(made, host)
    member = old.at(host)
    assert member is not None
    if member.votes == votes:
        return False
    if not member.ours:
        raise UnsafePlan(f"{host} is not changed: a person has taken over its votes and priority")
    entry["votes"] = votes
    entry["priority"] = priority
    entry["tags"].pop(HALF, None)
    return True


def _priority(made: Document, old: SetConfig, change: Change) -> bool:
    differs = False
    for host, priority in change.priorities:
        member = old.at(host)
        if member is not None and member.ours and member.votes and member.priority != priority:
            entry = _entry(made, host)
            entry["priority"] = priority
            entry["tags"].pop(HALF, None)
            differs = True
    return differs


def _remove(made: Document, old: SetConfig, change: Change) -> bool:
    left: list[Any] = [entry for entry in made["members"] if not same_host(entry["host"], change.host)]
    differs = len(left) < len(made["members"])
    made["members"] = left
    return differs


EDITS = {"add": _add, "vote": _vote, "unvote": _unvote, "priority": _priority, "remove": _remove}


def renamed(document: Mapping[str, object], pairs: Pairs) -> Document:
    """Return the configuration with the host:port of these members changed, old to new. UnsafePlan when they are not in it.

    Only `osvc-ha mongo rename` uses this. Data, ids and votes stay: MongoDB's own way to rename members is a new configuration (the manual,
    "Change Hostnames in a Replica Set"). If osvc_ha has never managed the set, it manages the votes and priorities of the renamed members
    from then on.
    """
    old = parse_config(document)
    made = copy.deepcopy(dict(document))
    members = " ".join(member.host for member in old.members)
    managed = any(MARK in dict(member.tags) for member in old.members)
    entries = made["members"]
    assert isinstance(entries, list)
    for before, after in pairs:
        member = old.at(before)
        if member is None:
            raise UnsafePlan(f"{before} is not a member of {old.name}; its members are {members}; nothing was changed")
        if old.at(after) is not None:
            raise UnsafePlan(f"{after} is already a member of {old.name}, besides {before}; nothing was changed")
        entry = next(entry for entry in entries if same_host(entry["host"], before))
        entry["host"] = after
        if not managed and not member.special:
            entry["tags"] = {**entry.get("tags", {}), MARK: "member"}
            # With a lower priority, the next member that gets a vote would take over at once. FOLLOW sets the order of the scope later.
            entry["priority"] = HIGHEST if member.votes else 0
    made["version"] = old.version + 1
    return made
