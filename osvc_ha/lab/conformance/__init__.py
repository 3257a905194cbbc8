"""Test whether a driver keeps its contract, with the real programs of this machine, in a private directory.

cases/ holds the tests, executed.py and inside.py the two ways to reach a driver. What differs between systems is in
systems/, as a Subject (subject.py).
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Mapping, Sequence

from osvc_ha.lab.conformance.bench import Bench, Runner
from osvc_ha.lab.conformance.cases import CASES, Case, name_of, text_of
from osvc_ha.lab.conformance.executed import Executed
from osvc_ha.lab.conformance.subject import Place
from osvc_ha.lab.conformance.subjects import find_subject, find_subjects
from osvc_ha.lab.conformance.verdict import FAIL, NEVER, PASS, SKIP, Failed, NotTried, Verdict
from osvc_ha.lab.processes import Run, reserve
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError

__all__ = [
    "CASES",
    "FAIL",
    "KILLS",
    "NEVER",
    "PASS",
    "SKIP",
    "Verdict",
    "conform",
    "find_cases",
    "find_subject",
    "find_subjects",
    "name_of",
    "text_of",
    "try_case",
]

NAMESPACE = "osvc-ha/svc"
# How many random moments a case tries that kills the driver, besides the worst moment.
KILLS = 3
PORTS = 4
Report = Callable[[Verdict], None]


def find_cases(names: Sequence[str]) -> tuple[Case, ...]:
    """Return the cases with these names, or all of them. ConfigError lists the names that exist."""
    known = {name_of(case): case for case in CASES}
    for name in names:
        if name not in known:
            raise ConfigError(f"--case {name}: no such case; there are {', '.join(known)}")
    return tuple(case for name, case in known.items() if name in names or not names)


def conform(
    name: str,
    given: Mapping[str, str],
    report: Report,
    cases: Sequence[Case] = CASES,
    inside: bool = False,
    kills: int = KILLS,
) -> tuple[Verdict, ...]:
    """Run the cases on one subject, in order, and report each. given: keywords that override the subject's own.

    inside: run them in the agent on this node, with a temporary service. Everything is removed at the end, also after an
    interrupt. HaError when the first case cannot begin, or when the clean-up fails after the last one was reported.
    """
    subject = find_subject(name)
    lacking = subject.lacking(given)
    if lacking:
        raise ApplyError(f"{name}: {lacking}")
    path = f"{NAMESPACE}/conformance-{name}"
    with Run(f"osvc_ha-conformance-{name}-") as run, reserve(1, PORTS) as reserved:
        home = run.directory / "node"
        if inside:
            from osvc_ha.lab.conformance.inside import Inside, find_own_address

            place = Place(home, find_own_address(), reserved.ports, path)
            runner: Runner = Inside(subject, place)
        else:
            # Drivers remember keywords by the service's path, and another run may test the same system.
            place = Place(home, reserved.addresses[0], reserved.ports, f"{path}-{os.getpid()}", run.directory / "cluster.json")
            runner = Executed(subject.system, place)
        bench = Bench(subject, runner, place, given, kills)
        try:
            return tuple(try_case(bench, case, report) for case in cases)
        finally:
            # The runner first: an agent may restart what disappears under it.
            with contextlib.closing(bench), contextlib.closing(runner):
                pass


def try_case(bench: Bench, case: Case, report: Report) -> Verdict:
    """Run one case on a clean bench, and report its verdict."""
    began = time.monotonic()
    result = PASS
    expected = ""
    seen = ""
    why = ""
    try:
        _refuse_untriable(bench, name_of(case))
        bench.clear()
        case(bench)
    except NotTried as reason:
        result = reason.result
        why = reason.why
    except Failed as failure:
        result = FAIL
        expected = failure.expected
        seen = failure.seen
    except HaError as error:
        result = FAIL
        expected = "the case can run"
        seen = str(error)
    verdict = Verdict(name_of(case), text_of(case), result, time.monotonic() - began, expected, seen, why)
    report(verdict)
    return verdict


def _refuse_untriable(bench: Bench, case: str) -> None:
    if case in bench.subject.never:
        raise NotTried(NEVER, bench.subject.never[case])
    if case in bench.runner.cannot:
        raise NotTried(SKIP, bench.runner.cannot[case])
