"""`make soak`: faults under an imported project, on nodes that boot. Exit code 1: something did not hold."""

from __future__ import annotations

import argparse
import itertools
import os
import random
import signal
import sys
import time
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from tests.soak.faults import MAKERS
from tests.soak.nodes import Nodes
from tests.soak.outcome import Outcome, describe_outcome, list_failures
from tests.soak.runs import find_overlaps, list_changes
from tests.soak.schedule import GRAMMAR, KINDS, ROLES, Fault, draw_faults, read_fault
from tests.soak.stage import NotHealed, Stage
from tests.support.clusters.held_lab import TREE, HeldLab, LabError
from tests.support.sites import tally_site

# A cluster needs some seconds to notice a fault, and looks healthy until then.
NOTICE_SECONDS = 10
WORDS = f"""A fault is {GRAMMAR}, and A+5+B makes B 5 s after the end of A.
A victim is a node, or the node of {", ".join(ROLES)}. The kinds:

""" + "\n".join(f"  {read_fault(name)!s:20}{kind.what}" for name, kind in KINDS.items())


def say(line: str) -> None:
    print(time.strftime("%T"), line, flush=True)


def make_fault(stage: Stage, fault: Fault, victims: list[str]) -> float:
    """Make a fault and those that follow it, note their nodes in ``victims``, and return the end of the last one."""
    node = fault.victim and stage.find_node(fault.victim)
    victims += filter(None, [node])
    ended = MAKERS[fault.kind](stage, node, fault.seconds)
    if fault.then is None:
        return ended
    time.sleep(fault.delay)
    return make_fault(stage, fault.then, victims)


def suffer_fault(stage: Stage, fault: Fault, since: float, victims: list[str]) -> Outcome:
    """since: the end of the fault before, so that no moment goes unjudged."""
    ended = since
    healthy = None
    trouble = None
    lost = {}
    try:
        ended = make_fault(stage, fault, victims)
        time.sleep(max(0, since + NOTICE_SECONDS - time.monotonic()))
        seen = stage.await_healthy()
        lost = stage.client.count_new_losses()
        healthy = seen
    except NotHealed as error:
        trouble = str(error)
    except (LabError, OSError) as error:
        trouble = f"a step of the soak has failed: {error}"
    stretches = stage.witness.list_stretches()
    changes = list_changes(stretches, since, time.monotonic())
    overlaps = find_overlaps(stretches, stage.wakes, since)
    return Outcome(since, ended, healthy, trouble, stage.client.list_gaps(since), changes, stage.nodes.take_reboots(), lost, overlaps)


def suffer_faults(stage: Stage, faults: Iterable[Fault], keep_going: bool) -> bool:
    """Print a line for each fault, and return whether everything has held."""
    try:
        stage.await_healthy()
    except NotHealed as error:
        say(f"FAILED before any fault: {error}; the logs are in {stage.keep_logs('before')}")
        return False
    has_held = True
    for number, fault in enumerate(faults, 1):
        victims: list[str] = []
        outcome = suffer_fault(stage, fault, time.monotonic(), victims)
        where = f" on {' and '.join(victims)}" if victims else ""
        limit = f" | limit: {KINDS[fault.kind].limit}" if KINDS[fault.kind].limit and not fault.then else ""
        say(f"{number}. {fault}{where} | {describe_outcome(outcome)} | load {os.getloadavg()[0]:.0f}{limit}")
        if failures := list_failures(outcome):
            say(f"FAILED: {'; '.join(failures)}; the logs are in {stage.keep_logs(str(number))}")
            has_held = False
            if outcome.trouble or not keep_going:
                break
    return has_held


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=WORDS, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("lab", type=Path, help="the directory of `make lab`; without a lab there, one is started")
    parser.add_argument("only", nargs="*", metavar="FAULT", help="make these in their order, and no random ones")
    parser.add_argument("--agent", help="of a new lab")
    parser.add_argument("--count", type=int, default=50, help="of random faults")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--patience", type=float, default=180, help="the seconds for each recovery")
    parser.add_argument("--keep-going", action="store_true", help="go on after a failure, if the cluster is healthy again")
    options = parser.parse_intermixed_args()
    try:
        options.only = [read_fault(word) for word in options.only]
    except ValueError as error:
        parser.error(str(error))
    return options


def soak_lab(lab: HeldLab, nodes: Nodes, options: argparse.Namespace) -> bool:
    if not tally_site.is_imported(lab):
        tally_site.import_project(lab, say)
    folder = TREE / "build" / "soak" / time.strftime("%Y%m%d-%H%M%S")
    folder.mkdir(parents=True)
    faults = options.only or list(itertools.islice(draw_faults(options.seed), options.count))
    say(f"{'' if options.only else f'seed {options.seed}: '}{' '.join(map(str, faults))}; the logs are in {folder}")
    has_held = suffer_faults(Stage(lab, nodes, folder, options.patience), faults, options.keep_going)
    if has_held:
        say(f"all {len(faults)} faults have ended with a healthy cluster and no command")
    return has_held


def main() -> int:
    options = read_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    lab = HeldLab(options.lab)
    is_own = not lab.is_held()
    has_held = False
    try:
        if is_own:
            say(f"starting a lab in {lab.directory}")
            lab.start(*(("--agent", options.agent) if options.agent else ()))
        with closing(Nodes(lab)) as nodes:
            has_held = soak_lab(lab, nodes, options)
    except LabError as error:
        say(f"FAILED: {error}")
    except KeyboardInterrupt:
        say("interrupted")
    if is_own and has_held:
        lab.order("quit")
    elif is_own and lab.is_held():
        say(f"the lab stays as it is; `{lab.directory}/lab quit` ends it")
    return 0 if has_held else 1


if __name__ == "__main__":
    sys.exit(main())
