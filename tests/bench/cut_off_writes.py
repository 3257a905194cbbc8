"""What clients beside a cut-off Redis master lose.

The nodes and writers are those of `far_apart`. The master's node loses its links until another node leads. Its two writers go on through
its HAProxy, also when the links are back. A figure is their lost writes divided by their rate.
*Nobody asks*: the same group without its followers.
"""

from __future__ import annotations

import contextlib
import sys
from dataclasses import replace

from stage import Say

from osvc_ha.lab import far_lab, far_scenes
from osvc_ha.lab.apart import apart
from osvc_ha.lab.report import Case

LEAST_RUNS = 3
WRITERS = 2
# (profile, way) of far_scenes.main -> its figure.
CASES = {
    ("2", "followers"): Case("cut-off side, nodes 2 ms apart: lost writes", "s", (), 0.5),
    ("200", "followers"): Case("cut-off side, nodes 200 ms apart: lost writes", "s", (), 0.7),
    ("2", "alone"): Case("cut-off side, nodes 2 ms apart, nobody asks: lost writes", "s", ()),
}
FIGURES = tuple(CASES.values())


def measure(runs: int, say: Say) -> list[Case]:
    """One group for each figure."""
    if why := far_lab.why_not():
        say(f"{why}: not measured")
        return []
    cases = []
    for words, case in CASES.items():
        rows = apart(__file__, ["redis", *words, *["cut"] * runs], say)
        cases.append(replace(case, runs=tuple(seen["lost"] / (WRITERS * far_scenes.RATE) for _, seen, *_ in rows)))
    return cases


@contextlib.contextmanager
def _cut_and_heal(lab: far_lab.FarLab, leader: str):
    # A scene ends only when all writers write again, so the links come back first.
    with far_scenes.FAULTS["power"](lab, leader):
        pass
    lab.await_whole()
    yield


if __name__ == "__main__":
    far_scenes.FAULTS["cut"] = _cut_and_heal
    sys.exit(far_scenes.main(sys.argv[1:]))
