"""A standby that was off returns just as the active node dies. It comes first in `nodes`, so the agent starts it first."""

import time

import pytest

from tests.support.folders import folder_nodes, snapshot_nodes
from tests.support.folders.folder_nodes import HOME

pytestmark = pytest.mark.timeout(400)
STALE, FRESH, ACTIVE = "n1", "n2", "n3"


@pytest.fixture(params=[folder_nodes, snapshot_nodes], ids=["copies", "snapshots"])
def nodes(request):
    """Only FRESH has the last write of ACTIVE, which is dead."""
    if request.param.WHY_NOT:
        pytest.skip(request.param.WHY_NOT)
    found = request.param.Nodes("interval=1")
    try:
        found.do(ACTIVE, "start")
        found.write(ACTIVE, "echo first >file")
        found.copied(ACTIVE)
        found.machines.kill(STALE)
        found.write(ACTIVE, "echo second >file")
        found.copied(ACTIVE, FRESH)
        found.machines.kill(ACTIVE)
        found.boot(STALE)
        yield found
    finally:
        found.machines.close()


def age_copy(nodes, name, seconds):
    """Make it look as if no copy had arrived for so long."""
    files = f"{HOME}/record.json /run/osvc_ha/folders/prod.files/confirmed"
    nodes.sh(name, f"flock {HOME}/lock touch --no-create -d '{seconds} seconds ago' {files}")


def test_a_returning_standby_starts_only_with_the_newest_copy(nodes):
    """The node with that copy does not answer at first. Then it turns out to have lagged, and in the end it was current."""
    nodes.machines.part(STALE, FRESH)
    assert "another node may have a newer copy (n2:" in nodes.attempt(STALE, "start").err
    assert "another node may have a newer copy (n2 is down" in nodes.attempt(STALE, "start", lost=[FRESH]).err
    nodes.machines.heal(STALE)

    age_copy(nodes, FRESH, 100)
    refusal = nodes.attempt(STALE, "start", last_heard={ACTIVE: {FRESH: time.time() - 10}}).err
    assert "s behind when n3 was last heard; start n3, or set max_age=0" in refusal

    age_copy(nodes, FRESH, 100)
    nodes.do(STALE, "start", last_heard={ACTIVE: {FRESH: time.time() - 98}})
    assert nodes.write(STALE, "cat file") == "second\n"
