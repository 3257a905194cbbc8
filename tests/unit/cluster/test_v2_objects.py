"""Agent 2.1's status is read again and again, and only the objects that have changed are made anew."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.cluster.v2 import Objects, cluster_from_v2

SAMPLE = json.loads((Path(__file__).parent / "samples" / "v2_failover.json").read_text(encoding="utf-8"))


def test_a_status_in_which_one_instance_changed_keeps_all_others() -> None:
    """Only the objects of which something changed are made anew; of the others nobody has to look at anything."""
    objects = Objects()

    def look(status: Any) -> Any:
        return cluster_from_v2(copy.deepcopy(status), {}, "n1", objects)

    status = copy.deepcopy(SAMPLE)
    cluster = look(status)
    same = look(status)
    assert same.objects is cluster.objects
    status["monitor"]["nodes"]["n2"]["services"]["status"]["fo"]["avail"] = "warn"
    status["monitor"]["nodes"]["n2"]["updated"] += 1.0
    changed = look(status)
    assert [path for path in changed.objects if changed.objects[path] is not cluster.objects[path]] == ["root/svc/fo"]
    assert changed.object("fo").instances["n2"].avail == "warn"
    assert cluster.object("fo").instances["n2"].avail == SAMPLE["monitor"]["nodes"]["n2"]["services"]["status"]["fo"]["avail"]


CHANGES = st.lists(
    st.tuples(
        st.sampled_from(["n1", "n2", "n3"]), st.sampled_from(["status", "config", "drop", "silence", "speak", "edit"]), st.integers(0, 2)
    ),
    max_size=12,
)


@given(CHANGES)
def test_a_cluster_made_again_and_again_is_the_one_made_at_once(changes: list[tuple[str, str, int]]) -> None:
    """Whatever changes, in whatever order: an instance, a scope, a config, a service or a node that goes and comes back."""
    objects, status = Objects(), copy.deepcopy(SAMPLE)
    paths = sorted(SAMPLE["monitor"]["nodes"]["n1"]["services"]["config"])
    configs = {path: {"DEFAULT": {"nodes": "n1 n2 n3"}} for path in paths}
    for node, what, number in changes:
        path = paths[number % len(paths)]
        told = status["monitor"]["nodes"].get(node, {}).get("services", {})
        if what == "status" and path in told.get("status", {}):
            told["status"][path]["avail"] = ["up", "down", "warn"][number]
        elif what == "config" and path in told.get("config", {}):
            told["config"][path]["scope"] = ["n3", "n2", "n1"][number:]
        elif what == "drop":
            told.get("status", {}).pop(path, None)
        elif what == "silence" and node != "n1":
            status["monitor"]["nodes"].pop(node, None)
        elif what == "speak":
            status["monitor"]["nodes"][node] = copy.deepcopy(SAMPLE["monitor"]["nodes"][node])
        elif what == "edit":
            configs = {**configs, path: {"DEFAULT": {"nodes": "n2 n1 n3"}, "env": {"color": str(number)}}}
        text = json.dumps(status)
        assert cluster_from_v2(json.loads(text), configs, "n1", objects) == cluster_from_v2(json.loads(text), configs, "n1")
