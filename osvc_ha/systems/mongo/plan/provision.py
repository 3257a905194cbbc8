"""PROVISION writes mongod.conf; UNPROVISION removes this node's member from the set, and then its files. Pure.

withdraw        clients no longer find the member by mongodb+srv
remove          the new primary removes it from the configuration, when the others are a majority without it
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from osvc_ha.cluster.types import Object, filled
from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Actual, Desired, Health
from osvc_ha.systems.mongo.state.documents import Change

from . import problems
from .seeds import withdraw
from .steps import at, group_step, reconfig, resolve
from .stop import end, hand_over
from .topology import host_of, keeps_majority, member_of, newest, primary, without

CONTAINER = "container#"
TOLD_IN = ("volume_mounts", "run_args")
# -v and volume_mounts: from:to[:options]. --mount: type=bind,source=from,target=to.
BY_COLON = re.compile(r"[^\s:=]+:(/[^\s:]*)")
BY_NAME = re.compile(r"\b(?:target|destination|dst)=(/[^\s,]*)")


def plan(actual: Actual, desired: Desired) -> Plan:
    """Plan mongod.conf for the current keywords, and the data directory, while no mongod runs."""
    if (actual.disk.config and actual.disk.data_folder) or actual.runs:
        return ()
    lacking = f"folder {desired.config.data}" if actual.disk.config else "mongod.conf for the current keywords"
    why = f"{desired.local} has no {lacking}"
    return (group_step("write-config", desired.local, why, desired, at(desired, desired.local)),)


def unprovision(actual: Actual, desired: Desired) -> Plan:
    """Hand over, leave the set, end, and remove the files. While a container runs they stay: the agent asks again when it is gone."""
    other = problems.other_set(actual.here, desired)
    if other:
        return _beside(other, actual, desired)
    moved = hand_over(actual, desired)
    if moved and moved[0].do == "resolve":
        return moved
    leave = _leave(bool(moved), actual, desired)
    if leave is not None and leave.do == "resolve":
        return (leave,)
    gone = (*withdraw(host_of(desired.local, actual, desired), desired), leave) if leave is not None else ()
    steps = (*moved, *gone, *end(actual, desired))
    if (actual.runs and not desired.config.launch) or not (actual.disk.config or actual.disk.has_data):
        return steps
    return (*steps, _remove_directory(desired))


def _remove_directory(desired: Desired) -> Step:
    why = f"OpenSVC unprovisions mongod on {desired.local}"
    return group_step("remove-directory", desired.local, why, desired, at(desired, desired.local))


def _beside(other: str, actual: Actual, desired: Desired) -> Plan:
    """UNPROVISION where another set's mongod runs. Data in our directory belongs to that set, because replica_set was changed since:
    whether that set can lose it cannot be asked under the wrong name. Without data the mongod belongs to another service, and is left
    alone."""
    if actual.disk.has_data:
        return (resolve(desired, f"{other}; until then {desired.config.data} is kept, because it has data"),)
    return (_remove_directory(desired),) if actual.disk.config else ()


def _may_be_in_a_set(actual: Actual, desired: Desired) -> bool:
    """May this node's data be a copy that the set needs? A stopped mongod cannot be asked. No, when all others say that there is no set."""
    mine = actual.here.initiated or (actual.here.health is Health.ABSENT and actual.disk.has_data)
    return bool(mine) and any(actual.views[node].initiated is not False for node in desired.staying)


def _leave(hands_over: bool, actual: Actual, desired: Desired) -> Step | None:
    """Return the reconfig that removes this node's member.

    None: it is in no set, or all others leave too, or it stays primary until it ends.
    """
    node = desired.local
    config = newest(actual, desired)
    head = primary(actual, desired)
    if not desired.staying:
        return None
    if not head:
        words = (
            problems.leaderless(actual, desired)
            or problems.unread(actual, desired)
            or f"none of the other members ({' '.join(desired.staying)}) says that it is primary"
        )
        return resolve(desired, f"{node} cannot be removed from the set now: {words}") if _may_be_in_a_set(actual, desired) else None
    member = member_of(node, actual, desired)
    if config is None or member is None or len(config.members) == 1 or (head == node and not hands_over):
        return None
    after = without(config, member.host)
    if not keeps_majority(after, actual, desired):
        return resolve(
            desired,
            f"{node} cannot be removed now: {after.majority} of the {len(after.voters)} remaining voting members have to answer; "
            "bring the others back first",
        )
    why = f"remove {node} from the replica set: the others are a majority without it"
    return reconfig("remove", node, why, Change("remove", member.host), desired, config, after, actual)


def unmounted(config: Config, owner: Object) -> str:
    """Return a file that mongod needs and its container does not mount, as a sentence; or "".

    Checked in the service's configuration, before the container starts: mongod would end at once and say why only in a log inside.
    """
    if config.launch:
        return ""
    for rid, section in owner.config.items():
        reported = filled(" ".join(value for key, value in section.items() if key.partition("@")[0] in TOLD_IN), owner)
        places = [PurePosixPath(place) for place in (*BY_COLON.findall(reported), *BY_NAME.findall(reported))]
        # A reference that only the agent can resolve may stand for any path.
        if not rid.startswith(CONTAINER) or PurePosixPath(config.directory) not in places or "{" in reported:
            continue
        for keyword, file in _files(config):
            if not any(place == file or place in file.parents for place in places):
                folder = file.parent
                return f"{keyword}={file}: {rid} does not mount this file, which mongod needs; add {folder}:{folder}:ro to container_mounts"
    return ""


def _files(config: Config) -> Iterator[tuple[str, PurePosixPath]]:
    found = {"keyfile": config.keyfile, **({"tls_ca": config.tls_ca, "tls_cert_key": config.tls_cert_key} if config.tls else {})}
    return ((keyword, PurePosixPath(file)) for keyword, file in found.items() if file)
