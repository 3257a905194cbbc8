"""Runs cases of `osvc-ha conformance` by the exec runner, on the real programs."""

from __future__ import annotations

from collections.abc import Iterable

from osvc_ha.lab.conformance import FAIL, PASS, conform, find_cases, find_subjects, name_of
from osvc_ha.lab.conformance.executed import Executed

# tests/drbd tries DRBD, on a kernel that has it.
SUBJECTS = {name: subject for name, subject in find_subjects().items() if name != "drbd"}
# The cases of every run. The long tests have the others.
BASIC = ("status_before_anything", "missing_program", "wrong_keyword", "unprovision", "power_cut")


def lacking(name: str) -> str:
    """Why the system cannot be tried on this machine."""
    return SUBJECTS[name].lacking({})


def broken(name: str, cases: Iterable[str]) -> dict[str, str]:
    """The cases that failed, of those that make sense for the system and can be tried this way. Each of the others has passed."""
    tried = tuple(case for case in find_cases(tuple(cases)) if name_of(case) not in (*SUBJECTS[name].never, *Executed.cannot))
    verdicts = conform(name, {}, lambda verdict: None, tried, kills=1)
    assert {verdict.result for verdict in verdicts} <= {PASS, FAIL}
    return {f"{name} {one.case}": f"expected {one.expected}; seen {one.seen}" for one in verdicts if one.result == FAIL}
