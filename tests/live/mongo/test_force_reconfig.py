"""A replica set that has lost its majority for good, and the person who goes on with what is left. Real mongods."""

from __future__ import annotations

import json
import signal
from typing import Any

from osvc_ha.planner.types import Status
from tests.support.calls.command_line import Command, bare_node, osvc_ha
from tests.support.stores.mongo_group import MongoGroup

__all__ = ["bare_node", "osvc_ha"]


def typed(group: MongoGroup, *survivors: str) -> list[str]:
    """The command, for these nodes."""
    hosts = ",".join(f"{group.addresses[node]}:{group.port}" for node in survivors)
    return ["mongo", "force-reconfig", "--survivors", hosts, "--set", "path=prod/svc/grp", "--set", f"port={group.port}"]


def write(group: MongoGroup, node: str, number: int, is_direct: bool = True) -> Any:
    """One document, with the write concern that the set has now. is_direct: otherwise the client follows the primary."""
    import pymongo

    patience = 5000 if is_direct else 30_000
    client: Any = pymongo.MongoClient(group.addresses[node], group.port, directConnection=is_direct, serverSelectionTimeoutMS=patience)
    with client:
        client.get_database("load").get_collection("kept").insert_one({"_id": number})
        return [each["_id"] for each in client.get_database("load").get_collection("kept").find()]


def test_m2_a_survivor_goes_on_alone_and_the_others_enter_again(osvc_ha: Command, running: MongoGroup) -> None:
    """Two of three are killed: status names the way, the dry run changes nothing, --yes brings writes back; who returns joins anew."""
    write(running, "n1", 1)
    running.eventually(lambda: len({str(running.ask(node, "replSetGetStatus")["optimes"]["appliedOpTime"]) for node in running.nodes}) == 1)
    for node in ("n1", "n2"):
        running.signal(node, signal.SIGKILL)
    running.placed = {"n3"}
    running.eventually(lambda: any("`osvc-ha mongo force-reconfig`" in line for line in running.status("n3").lines))

    at = {node: f"{running.addresses[node]}:{running.port}" for node in running.nodes}
    shown = osvc_ha(*typed(running, "n3"))
    assert shown.code == 0, shown.err
    assert f"{at['n3']} survives: SECONDARY, last operation 20" in shown.out
    assert f"{at['n1']} is dropped: {at['n1']}: Connection refused" in shown.out
    assert f"would make {at['n3']} the whole replica set, by force on {at['n3']}, and remove {at['n1']} {at['n2']}" in shown.out
    assert len(running.ask("n3", "replSetGetConfig")["config"]["members"]) == 3

    done = osvc_ha(*typed(running, "n3"), "--yes", "--format", "json")
    assert done.code == 0, done.err
    assert json.loads(done.out) == {"on": at["n3"], "members": [at["n3"]], "dropped": [at["n1"], at["n2"]], "primary": at["n3"]}
    assert write(running, "n3", 2) == [1, 2]
    assert running.status("n3").status is Status.UP

    running.placed = set(running.nodes)
    running.start("n1", "n2")
    running.eventually(lambda: running.settled() and running.votes() == {"n1": 1, "n2": 1, "n3": 1})
    # A member that has returned may be taking the role back.
    assert write(running, running.await_primary(), 3, is_direct=False) == [1, 2, 3]


def test_m2_nothing_is_forced_on_a_set_that_can_help_itself(osvc_ha: Command, running: MongoGroup) -> None:
    """While a majority answers, or the survivor does not, the command refuses with exit code 4, --yes or not."""
    before = running.ask("n1", "replSetGetConfig")["config"]
    refused = osvc_ha(*typed(running, "n2"), "--yes")
    assert refused.code == 4 and "is the primary, so the set has its majority" in refused.err
    running.signal("n1", signal.SIGSTOP)
    refused = osvc_ha(*typed(running, "n1"), "--yes")
    assert refused.code == 4 and "does not answer as a member" in refused.err
    refused = osvc_ha(*typed(running, "n2"), "--yes")
    assert refused.code == 4 and ("2 of 3 voting members answer" in refused.err or "is the primary" in refused.err)
    running.signal("n1", signal.SIGCONT)
    running.eventually(lambda: bool(running.primary()))
    assert running.ask("n2", "replSetGetConfig")["config"]["members"] == before["members"]
