"""Blackouts, 100 ms apart.

The first four runs of `blackouts`, with the same limits. A delay line gives the nodes a round trip of 100 ms.
The clients reach each node without delay.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import blackouts
from stage import Say

from osvc_ha.lab import far_lab
from osvc_ha.lab.report import Case

LEAST_RUNS = 4
MILLISECONDS = 100


def _far(cases: Iterable[Case]) -> list[Case]:
    return [replace(case, name=f"at {MILLISECONDS} ms, {case.name}") for case in cases]


FIGURES = tuple(_far(case for case in blackouts.FIGURES if "blackout:" in case.name))


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster for each agent."""
    if why := far_lab.why_not():
        say(f"{why}: not measured")
        return []
    return _far(blackouts.measure(runs, say, MILLISECONDS / 1000))
