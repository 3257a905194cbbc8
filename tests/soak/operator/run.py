"""`make soak-operator`: random commands, edits and faults under a generated project. Exit code 1: something did not hold."""

from __future__ import annotations

import argparse
import random
import signal
import sys
import time
from pathlib import Path

from tests.soak.operator.stage import Stage, Wrong
from tests.soak.operator.steps import WEIGHTS, Operator
from tests.soak.run import say
from tests.support.clusters.held_lab import TREE, HeldLab, LabError


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lab", type=Path, help="the directory of `make lab`; without a lab there, one is started")
    parser.add_argument("only", nargs="*", choices=WEIGHTS, metavar="STEP", help=f"take these, and no random ones: {', '.join(WEIGHTS)}")
    parser.add_argument("--count", type=int, default=40, help="of random steps")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    return parser.parse_intermixed_args()


def operate(lab: HeldLab, options: argparse.Namespace) -> bool:
    chance = random.Random(options.seed)
    steps = options.only or chance.choices(list(WEIGHTS), list(WEIGHTS.values()), k=options.count)
    operator = Operator(lambda name: Stage(lab, name, say), chance, 9000 + 10 * (options.seed % 90))
    parts = ", ".join((*operator.site.containers, *operator.site.stores))
    say(f"seed {options.seed}: {operator.site.name}, with {parts}: {' '.join(steps)}")
    try:
        operator.begin()
        operator.check()
        for number, step in enumerate(steps, 1):
            say(f"{number}. {step}")
            operator.take_step(step)
        operator.end()
    except (Wrong, LabError) as error:
        folder = TREE / "build" / "soak" / time.strftime("%Y%m%d-%H%M%S")
        folder.mkdir(parents=True)
        operator.stage.keep_logs(folder)
        say(f"FAILED: {error}; the logs are in {folder}, and the lab stays as it is")
        return False
    say(f"all {len(steps)} steps have held")
    return True


def main() -> int:
    options = read_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    lab = HeldLab(options.lab)
    is_own = not lab.is_held()
    if is_own:
        lab.start("--agent", "3")
    has_held = operate(lab, options)
    if is_own and has_held:
        lab.order("quit")
    return 0 if has_held else 1


if __name__ == "__main__":
    sys.exit(main())
