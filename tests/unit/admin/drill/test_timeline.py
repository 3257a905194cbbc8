"""What a timeline makes of logs and clocks."""

import json
import time
from dataclasses import replace

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from osvc_ha.admin.drill.timeline import Event, gather_events, own_events, select_last_failover
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.planner.registry import find_systems, load_system
from osvc_ha.plugins.drills import load_drill
from osvc_ha.plugins.target import Route, Target
from tests.support.calls.answers import answer_with

PATH = "prod/svc/db"
PIECES = ['{"at":', '{"t":{"$date":', "1e999", "[", "}", " ", "2026-01-01 10:00:00,000 ", "1:X 01 Jan 2026 10:00:00.000 # ", "\n"]
WORDS = ["+try-failover", '"msg":"Starting an election"', "promoted self to leader", PATH]


def target_of(name, folder):
    system, cluster = load_system(name), Cluster("id", "lab", "n1", {}, {PATH: Object(PATH, ("n1", "n2", "n3"), {})})
    config = system.parse(
        {"path": PATH, "password_file": "/secret", "directory": "/srv/db", **({"log": f"{folder}/log"} if name == "postgres" else {})}
    )
    return Target(
        PATH,
        system,
        replace(config, directory=str(folder)),
        lambda: cluster,
        True,
        Route("n1", "drill", f"sh -c 'cat {folder}/{{node}}'"),
        None,
        Host(),
    )


@pytest.mark.parametrize("name", find_systems("drill"))
@settings(max_examples=40, derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
@given(noise=st.lists(st.sampled_from([*PIECES, *WORDS]) | st.text(max_size=3)).map("".join))
def test_broken_lines_hide_no_event(name, tmp_path, noise):
    """A power cut leaves half lines. Those about another service are left out."""
    target = target_of(name, tmp_path)
    lines = (json.dumps({"at": 5, "from": "a.fast_path", "message": f"prod:svc:{one}:group: {one} moves"}) for one in ("db", "db2"))
    for log in (load_drill(name).log(target.config), tmp_path / "watch.log"):
        log.parent.mkdir(exist_ok=True)
        log.write_text(noise)
    log.write_text("\n".join((noise, *lines)))
    assert [one.text for one in own_events(target, "n1", str(log)) if one.stage == "proxy moved"] == ["db moves"]


def test_a_clock_that_is_ahead_does_not_change_the_order(tmp_path):
    """And a node that answers something else is named."""
    now = time.time()
    for node, ahead, ago in (("n1", 600, 50), ("n2", 0, 10)):
        (tmp_path / node).write_text(answer_with([[[now + ahead - ago, node, "", ""]], now + ahead]).out)
    (tmp_path / "n3").write_text("Welcome")
    events, notes = gather_events(target_of("redis", tmp_path))
    assert [one.node for one in events] == ["n1", "n2"] and "clock of n1" in notes[0] and "n3 are missing" in notes[-1]


def test_only_the_last_failover_is_told():
    """Even if the one before was seconds ago."""
    events = [Event(at, "n1", stage, "") for at, stage in ((9, "noticed"), (10, "promoted"), (20, "noticed"), (21, "promoted"), (900, ""))]
    assert select_last_failover(events) == events[2:4]
