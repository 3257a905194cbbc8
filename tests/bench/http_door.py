"""A web service behind Traefik is killed, is moved, loses its node, and runs nowhere.

Three network namespaces with a real Traefik 3.7 and a follower each. Visitors begin 200 POSTs a second by HTTPS through one node, and give
each up after 3 s. A run of a kill is 800 requests. The service is a process, and a file in place of a container engine tells the local
Traefik at once that it has ended; a real engine is slower, see the next table. In a planned stop the instance is "stopping" for 0.5 s. A
node without power is one whose packets are all lost.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from statistics import median

from stage import Say, sleep_until

from osvc_ha.admin.drill.ledger import Ledger
from osvc_ha.lab.http_lab import HttpLab
from osvc_ha.lab.http_programs import why_no_traefik
from osvc_ha.lab.load import collect, wait_flowing
from osvc_ha.lab.processes import Run
from osvc_ha.lab.report import Case
from tests.support.nodes.cable_lab import CableLab, apart, why_not

LEAST_RUNS = 10
RATE = 200.0
CUT_LOST = Case("HTTP, one of two nodes without power: requests lost", "requests", (), 3)
CUT_WAIT = Case("HTTP, one of two nodes without power: longest wait for an answer", "s", (), 2)
FIGURES = (
    Case("HTTP, one of two instances killed, client at its node: requests lost", "%", (), 2),
    Case("HTTP, one of two instances killed, client at its node: from the first loss to the last", "s", (), 0.1),
    Case("HTTP, one of two instances killed, client at a third node: requests lost", "requests", (), 4),
    Case("HTTP, one of two instances stopped: requests lost, at its node and a third one", "requests", (), 0, 0),
    Case("HTTP, the only instance moved: outage beyond its own absence", "s", (), 0.2),
    CUT_LOST,
    CUT_WAIT,
    Case("HTTP, nobody has it and OpenSVC does not know yet: time to 503", "ms", (), 20),
)


class Lab(HttpLab, CableLab):
    """Each node in a network of its own."""


def measure(runs: int, say: Say, scenes: str = "all") -> list[Case]:
    """Start ourselves in a namespace, and read what it measured."""
    why = why_not() or why_no_traefik()
    if why:
        say(f"{why}: not measured")
        return []
    rows = apart(__file__, [str(runs), scenes], say)
    return [replace(case, runs=values) for case, values in zip(SCENES[scenes][1], zip(*rows))]


def headline(runs: int, say: Say) -> list[Case]:
    """Only the power cut."""
    return measure(runs, say, "power cut")


def _run(lab: Lab) -> Iterator[float]:
    """The figures of one run, in their order."""
    lab.place("n1", "n2")
    near, far = _under(lab, ("n1", "n3"), lambda: lab.kill("n1"), 3.0)
    yield 100 * len(near.failed) / len(near.ops)
    yield near.failed[-1].end - near.failed[0].at if near.failed else 0.0
    yield len(far.failed)

    lab.place("n1", "n2")
    yield sum(len(one.failed) for one in _under(lab, ("n1", "n3"), lambda: lab.stop("n1"), 0.5))

    absence = []

    def move() -> None:
        lab.stop("n2")
        gone = time.time()
        sleep_until(gone + 1.0)
        lab.start("n1")
        absence.append(time.time() - gone)

    yield _under(lab, ("n3",), move, 1.0)[0].outage - absence[0]

    yield from _power_cut(lab)

    for node in ("n1", "n2"):
        lab.kill(node)
    # Until each node's own Traefik has dropped its instance.
    sleep_until(time.time() + 2.0)
    visitor = lab.visitor("n3")
    answers = [visitor.operate(number) for number in range(20)]
    assert {one.outcome.value for one in answers} == {"unavailable"}, answers
    yield 1000 * median(one.latency for one in answers)


def _power_cut(lab: Lab) -> Iterator[float]:
    lab.place("n1", "n2")
    (far,) = _under(lab, ("n3",), lambda: lab.freeze("n1"), 3.0)
    lab.thaw("n1")
    # Until n3 has heard n1 again, so that both are asked.
    sleep_until(time.time() + 2.0)
    yield len(far.failed)
    yield far.stall


SCENES = {"all": (_run, FIGURES), "power cut": (_power_cut, (CUT_LOST, CUT_WAIT))}


def _under(lab: Lab, doors: tuple[str, ...], act: Callable[[], None], seconds: float) -> list[Ledger]:
    """What visitors of these nodes see from a second before the act until so many seconds after it."""
    clients = [lab.client(f"{time.monotonic_ns()}-{node}", node, RATE) for node in doors]
    wait_flowing(clients)
    sleep_until(time.time() + 1.0)
    act()
    sleep_until(time.time() + seconds)
    return collect(clients)


def main(runs: int, scenes: str) -> None:
    """In the namespace: a row of figures for each run, as JSON."""
    play, figures = SCENES[scenes]
    rows = []
    with Run("osvc_ha-bench-") as run:
        lab = Lab(run)
        lab.bring_up()
        for number in range(1, runs + 1):
            rows.append(list(play(lab)))
            print(f"run {number}/{runs}:", *(f"{value:.3g} {case.unit}," for value, case in zip(rows[-1], figures)), file=sys.stderr)
    json.dump(rows, sys.stdout)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
