"""A leader is cut off and replaced, while the writers on its own node go on. The scene `power` of far_scenes has no writer there."""

import contextlib
import sys

from osvc_ha.admin.drill.ledger import Summary
from osvc_ha.lab import far_scenes
from osvc_ha.lab.apart import apart


def play(system, profile, way, runs, say):
    """What the writers saw in each run. way: `followers` or `alone`."""
    return [Summary(**seen) for _, seen, *_ in apart(__file__, [system, profile, way, *["cut"] * runs], say)]


@contextlib.contextmanager
def cut_and_heal(lab, leader):
    # A scene ends only when all writers write again, so the links come back first.
    with far_scenes.FAULTS["power"](lab, leader):
        pass
    lab.await_whole()
    yield


if __name__ == "__main__":
    far_scenes.FAULTS["cut"] = cut_and_heal
    sys.exit(far_scenes.main(sys.argv[1:]))
