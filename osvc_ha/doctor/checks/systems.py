"""The systems' rows: the versions of their programs, and the findings of their own doctor.py."""

from __future__ import annotations

import re

from osvc_ha.doctor.facts import Check, Facts, Finding, Program, Verdict, fail, ok, unknown
from osvc_ha.planner.types import ProgramKeyword

NUMBER = re.compile(r"(?:version |Version: |v=)v?(\d+)\.(\d+)")
WORSE = (Verdict.OK, Verdict.UNKNOWN, Verdict.WARN, Verdict.FAIL)


def of_program(system: str, program: ProgramKeyword) -> Check:
    """The row of a program. If its version is right, the row shows the finding of the system with the same name."""

    def judge(facts: Facts) -> Finding:
        found = _versions(facts, system, program)
        return facts.own.get(program.row, found) if found.verdict is Verdict.OK else found

    return Check(program.row, judge)


def of_system(system: str) -> Check:
    """The row of a system without a program of the same name."""

    def judge(facts: Facts) -> Finding:
        if facts.agent is None:
            return unknown(facts.silence)
        return facts.own.get(system, ok("no service here uses it"))

    return Check(system, judge)


def others(facts: Facts) -> Finding:
    """The programs without a row of their own. Any version will do."""
    missing = sorted({one.name for usual in facts.rowless for one in facts.programs.get(usual, ()) if one.launched and not one.said})
    if missing:
        return fail(f"not installed, but a service here needs it: {', '.join(missing)}", f"type {missing[0]}  # after its installation")
    return ok("none is missing")


def _versions(facts: Facts, system: str, program: ProgramKeyword) -> Finding:
    """The worst finding of the programs in use, or their versions if all are right."""
    if system in facts.untold:
        return unknown(facts.untold[system])
    found = [_version(one, program) for one in facts.programs.get(program.usual, ())]
    if not found:
        return unknown("not asked")
    worst = max(found, key=lambda one: WORSE.index(one.verdict))
    return worst if worst.verdict is not Verdict.OK else ok("; ".join(one.found for one in found))


def _version(found: Program, program: ProgramKeyword) -> Finding:
    named = "" if found.name == program.usual else f"{found.name}: "
    fix = f"apt-get install {program.package}"
    if not found.said and found.launched:
        return fail(f"{named}not installed, but a service here needs it", fix)
    if not found.said:
        return ok(f"{named}not installed, but no service here needs it")
    number = NUMBER.search(found.said)
    if number is None:
        return unknown(f"{named}unknown version: {found.said!r}")
    if (int(number[1]), int(number[2])) < program.oldest:
        return fail(f"{named}{found.said}, but at least {program.oldest[0]}.{program.oldest[1]} is required", fix)
    return ok(f"{named}{found.said}")
