"""The cases, in the order in which they run. Each is a function of a Bench; its docstring says what a user would notice."""

from __future__ import annotations

from collections.abc import Callable

from osvc_ha.lab.conformance.bench import Bench

from . import killed, lifecycle, trouble

Case = Callable[[Bench], None]
CASES: tuple[Case, ...] = (*lifecycle.CASES, *trouble.CASES, *killed.CASES)


def name_of(case: Case) -> str:
    """Return its name in a report, such as start_twice."""
    return case.__name__


def text_of(case: Case) -> str:
    """Return what it checks, in a sentence."""
    return " ".join((case.__doc__ or "").split())
