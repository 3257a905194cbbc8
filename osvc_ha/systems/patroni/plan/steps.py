"""Steps and questions that several verbs share. Each step comes as a plan of one, so that plans add up. Pure."""

from __future__ import annotations

import json
from typing import Any
from urllib.parse import urlsplit

from osvc_ha.planner.types import Follows, Plan, Step
from osvc_ha.systems.patroni.config import DATA
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import BEGIN, CONFIG, CONFIRMING_NOW, COUNT_BEFORE, FIRST, INITIALIZE, LEADER
from osvc_ha.systems.patroni.state.rendering import MARK, dynamic, files

# For a step that somebody else's change in the same moment may undo.
RACE_SECONDS = 10.0


def step(do: str, on: str, why: str, desired: Desired, **more: Any) -> Plan:
    """Make a step. None gives a role, so an event may cause each."""
    return (Step(do, on, why, needs=Follows.MEMBERSHIP, context=desired, **more),)


def resolve(why: str, desired: Desired) -> Plan:
    """Return a refusal; nothing without a reason."""
    return step("resolve", desired.local, why, desired) if why else ()


def change(key: str, new: str | None, why: str, actual: Actual, desired: Desired, *touched: str) -> Plan:
    """Set a key, or delete it, if it still is as it was seen. touched: keys that get a new revision with it."""
    payload = json.dumps([actual.stored.raw.get(key), new, *touched])
    return step("delete" if new is None else "set", key, why, desired, payload=payload, patience=RACE_SECONDS)


def release(why: str, actual: Actual, desired: Desired) -> Plan:
    """Free the leader key, and keep its holder from changing `sync` (follow.py)."""
    return change(LEADER, None, why, actual, desired, *({"sync"} & actual.stored.raw.keys()))


def admit(actual: Actual, desired: Desired) -> Plan:
    """Make Patroni's user of etcd: for a new service, and in an etcd that was made anew."""
    return step("admit", "etcd", "etcd has no user for this service's keys", desired, patience=RACE_SECONDS) if actual.barred else ()


def write(actual: Actual, desired: Desired) -> Plan:
    """Return our files that differ. One without our mark stays."""
    found: Plan = ()
    for name, text in files(actual, desired).items():
        there = actual.files.get(name, MARK)
        if there != text and there.startswith(MARK):
            why = f"{desired.config.file(name)} differs from the keywords"
            # The first leader's start writes twice, with the launch and the wait for its role in between.
            found += step("write", name, why, desired, payload=text, patience=3 * desired.config.ready_timeout if actual.pid else 0.0)
    return found


def upkeep(actual: Actual, desired: Desired) -> Plan:
    """Return what a serving member takes over from its keywords. A password that PostgreSQL refuses is not passed on."""
    stored = actual.stored
    if not stored.is_begun or actual.paused or actual.given.trouble or actual.server.trouble or desired.local not in actual.answers:
        return ()
    found = write(actual, desired) if desired.config.launch else ()
    if stored.leader != desired.local or CONFIRMING_NOW in stored.raw:
        return found
    if COUNT_BEFORE in stored.raw:
        return found + step("wait-as-before", "replicas", "an interrupted switchover has left commits waiting for all of them", desired)
    wanted = dynamic(actual, desired)
    if wanted != stored.document(CONFIG):
        found += change(CONFIG, json.dumps(wanted), "the configuration in etcd differs from the keywords", actual, desired)
    if FIRST in stored.raw:
        found += step("clear", BEGIN, "the cluster has its first leader", desired, patience=RACE_SECONDS)
    return found


def stranger(actual: Actual, desired: Desired) -> str:
    """Return a sentence when the keys under our scope are those of another cluster."""
    config = desired.config
    stored = actual.stored
    ours = actual.disk.position.system
    theirs = stored.raw.get(INITIALIZE)
    if ours and theirs and ours != theirs:
        seen = f"{config.file(DATA)} is database {ours}, but etcd has scope={config.scope} as database {theirs}"
        return f"{seen}; choose another scope, or move the data away to copy the leader's"
    port = f":{config.rest_port}"
    own = [
        name for name, member in stored.members.items() if name in desired.addresses and port in urlsplit(str(member.get("api_url"))).netloc
    ]
    if stored.members and not own and not actual.disk.filled:
        return f"scope={config.scope} is used by another cluster, with the members {' '.join(stored.members)}; choose another scope"
    return ""


def heirs(actual: Actual) -> tuple[str, ...]:
    """Return the replicas of which one would be elected now. With quorum commit they have to compare their WAL, so enough must answer."""
    stored = actual.stored
    found = [
        node for node, answer in actual.answers.items() if node != stored.leader and answer.state == "running" and not answer.bystander
    ]
    if not stored.is_synchronous:
        return tuple(found)
    found = [node for node in found if node in stored.standbys]
    return tuple(found) if len(found) > (stored.document("sync").get("quorum") or 0) else ()
