"""Recorded states of the real DRBD: what is planned or refused (cases/), and what `osvc-ha drbd check` says (check_cases/)."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from osvc_ha.host import Completed
from osvc_ha.lab.testing import Case, load_cases
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.systems.drbd.plan import check, guard, notes

HERE = Path(__file__).parent


@pytest.fixture
def node(told: Any, text: Any) -> Any:
    """Make the node of a case."""

    def make(found: dict[str, Any]) -> Any:
        made = told(found.get("state", "connected_uptodate_secondary"), found.get("dump", "fenced"), found.get("change"))
        made.shown = found.get("shown", {})
        made.log = text(f"8.4/{found['log']}") if "log" in found else ""
        if found.get("generations") == "none":
            made.generations = Completed(1, "", "modinfo: ERROR: Module drbd not found.\n")
        elif "generations" in found:
            made.generations = Completed(0, text(f"8.4/gi_{found['generations']}"), "")
        for path, content in found.get("files", {}).items():
            made.host.files.pop(path, None)
            if content is not None:
                made.host.files[path] = content
        return made

    return make


@pytest.mark.parametrize("case", load_cases(HERE / "cases"), ids=str)
def test_the_steps_of_a_case(case: Case, node, scene, seen_by, keeps_args) -> None:
    """And what a refusal says, once guard has seen it."""
    found = case.told
    local = found.get("local", "n2")
    cluster = seen_by(local, found.get("alive", ("n1", "n2", "n3")), found.get("nodes", ("n1", "n2", "n3")))
    look = scene(node(found), local, Verb(found.get("verb", "start")), cluster, **found.get("keywords", {}))
    assert list(look.done) == found["steps"]
    keeps_args("drbd", look.steps)
    if "resolve" in found["steps"]:
        with pytest.raises(UnsafePlan):
            guard(look.actual, look.desired, look.steps)
    for words in found.get("says", ()):
        assert words in " ".join(step.why for step in look.steps)
    for words in found.get("notes", ()):
        assert words in " ".join(notes(look.actual, look.desired))
    if found.get("notes") == []:
        assert notes(look.actual, look.desired) == ()


@pytest.mark.parametrize("case", load_cases(HERE / "check_cases"), ids=str)
def test_what_speaks_against_the_agents_own_driver(case: Case, node, scene, seen_by) -> None:
    """One sentence; nothing where it may start."""
    found = case.told
    local = found.get("local", "n2")
    look = scene(node(found), local, Verb.START, seen_by(local), mode="guard", **found.get("keywords", {}))
    said = check(look.actual, look.desired)
    assert found["says"] in said
    assert bool(said) == bool(found["says"])
