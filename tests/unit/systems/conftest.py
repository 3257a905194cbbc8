"""What the plans of all systems have in common."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from osvc_ha.planner.types import Plan

RELEASED = json.loads((Path(__file__).parent / "released_args.json").read_text(encoding="utf-8"))


@pytest.fixture(scope="session")
def keeps_args() -> Callable[[str, Plan], None]:
    """Check that scripts which read `osvc-ha plan --format json` still find the arguments that a released version printed."""

    def check(system: str, steps: Plan) -> None:
        for step in steps:
            lost = set(RELEASED[system].get(step.do, ())) - set(step.public()["args"])
            assert not lost, f"{step.do} {step.on} has no {' '.join(lost)}"

    return check
