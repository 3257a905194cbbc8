"""The node of a master or primary is cut off, while its servers live: the others replace it once, and only if a majority hears nothing."""

from __future__ import annotations

from pathlib import Path

import pytest
import silent_scenes
from cable_lab import apart, why_not

from osvc_ha.drill.mongo_program import why_no_mongod
from osvc_ha.host import Host
from osvc_ha.machine.hang_up import can_hang_up

pytestmark = [pytest.mark.live, pytest.mark.skipif(bool(why_not()), reason=why_not())]
SCRIPT = str(Path(silent_scenes.__file__).resolve())
SYSTEMS = ["redis", pytest.param("mongo", marks=pytest.mark.skipif(bool(why_no_mongod()), reason=why_no_mongod()))]


@pytest.mark.parametrize("system", SYSTEMS)
def test_a_silent_node_is_replaced_once_and_a_broken_link_replaces_nobody(system: str) -> None:
    """Long before the servers' own time-outs of 10 s, and it follows when it is back."""
    if system == "mongo" and not can_hang_up(Host()):
        pytest.skip("connections cannot be ended here")
    told = apart(SCRIPT, [system], print)
    assert told["link"] == {"replaced": False, "takeovers": 0}
    assert told["node"]["takeovers"] == 1
    assert told["node"]["seconds"] < 6
    assert not told["node"]["back"]
