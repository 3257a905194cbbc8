"""Labels, placements and what Traefik says -> steps, notes and routers: cases/*.json.

A case names objects (labels or args, env, scope, up), ``before`` (those the file was written for), ``actual`` (what to change in what
Traefik says), the verb, and expects exactly its steps as [do, on, why] and exactly its notes. ``rules``: router -> the rule in the file.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from osvc_ha.lab.testing import Case, load_cases
from osvc_ha.planner.types import Verb


def rules_in(text: str) -> dict[str, str]:
    """Router -> rule, of those for requests from clients."""
    routers = yaml.safe_load(text)["http"]["routers"]
    return {name: one["rule"] for name, one in routers.items() if "_" in name and not name.endswith(":hop")}


@pytest.mark.parametrize("case", load_cases(Path(__file__).parent / "cases"), ids=str)
def test_labels_and_placement_become_steps(make_world: Any, case: Case) -> None:
    """Each case gives exactly its steps, with the sentences an operator reads, and exactly its notes."""
    told = case.told
    world = make_world(told.get("before", told["objects"]), **told.get("keywords", {}))
    if "before" in told:
        world.converge()
    changed = {key: tuple(value) if isinstance(value, list) else value for key, value in told.get("actual", {}).items()}
    world.actual = replace(world.actual, **changed)
    verb = Verb(told["verb"])
    steps = world.turn(told["objects"]).plan(verb)
    assert [[step.do, step.on, step.why] for step in steps] == told["steps"]
    assert world.notes(verb) == told.get("notes", [])
    if "rules" in told:
        assert rules_in(world.converge(verb)) == told["rules"]
