"""A node is cut off, while its servers live. A master or primary is replaced once, and only if a majority hears nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import why_no_mongod
from osvc_ha.machine.hang_up import can_hang_up
from tests.support.nodes.cable_lab import apart, why_not
from tests.support.stores import silent_scenes

pytestmark = pytest.mark.skipif(bool(why_not()), reason=why_not())
SCRIPT = str(Path(silent_scenes.__file__).resolve())
NO_MONGO = why_no_mongod() or ("" if can_hang_up(Host()) else "connections cannot be ended here")
MONGO = pytest.mark.skipif(bool(NO_MONGO), reason=NO_MONGO)


@pytest.mark.parametrize("system", ["redis", pytest.param("mongo", marks=MONGO)])
def test_a_silent_node_is_replaced_once_and_a_broken_link_replaces_nobody(system: str) -> None:
    """By a follower's request, not by the servers' own time-outs; and it follows when it is back."""
    told = apart(SCRIPT, [system, "link", "node"], print)
    assert told["link"] == {"replaced": False, "takeovers": 0}
    assert told["node"]["takeovers"] == 1
    assert not told["node"]["back"]


@MONGO
def test_majority_writes_go_on_when_a_secondary_loses_the_secondary_that_it_copies_from() -> None:
    """By itself it waits 10 s for the oplog, and 30 s before it reports its progress again. The primary stays."""
    told = apart(SCRIPT, ["mongo", "source"], print)["source"]
    assert (told["takeovers"], told["replaced"]) == (0, False)
