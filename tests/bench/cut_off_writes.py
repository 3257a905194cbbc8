"""What clients beside a cut-off Redis master lose.

The nodes and writers are those of `far_apart`. The master's node loses its links until another node leads. Its two writers go on through
its HAProxy, also when the links are back. A figure is their lost writes divided by their rate.
*Nobody asks*: the same group without its followers.
"""

from __future__ import annotations

from dataclasses import replace

from stage import Say

from osvc_ha.lab import far_lab, far_scenes
from osvc_ha.lab.report import Case
from tests.support.stores import cut_scene

LEAST_RUNS = 3
WRITERS = 2
# (profile, way) of cut_scene.play -> its figure.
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
    rate = WRITERS * far_scenes.RATE
    return [
        replace(case, runs=tuple(seen.lost / rate for seen in cut_scene.play("redis", *words, runs, say))) for words, case in CASES.items()
    ]
