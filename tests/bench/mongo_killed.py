"""The MongoDB primary is killed.

By SIGKILL. The follower of its node asks another member to stand for election at once. In up to five more runs nobody asks, and the set
waits for its election time-out (5.2 s by default). One client has the names of the set, as applications do. The other knows only HAProxy's
`mongo-primary` port (`directConnection`), and connects anew after each error. Both write with `w: majority`.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Iterator
from dataclasses import replace

from mongo_l4 import front
from mongo_stage import ELECTION_MILLISECONDS, MongoGroup, Writer, absent, group, make_first
from stage import Say, sleep_until

from osvc_ha.lab.report import Case
from osvc_ha.node.follower.loop import Followed
from osvc_ha.node.follower.takeover import Takeovers
from osvc_ha.systems.mongo.plan.takeover import YOUNG_SECONDS

LEAST_RUNS = 20
UNASKED_RUNS = 5
OUTAGE = Case("mongo: primary killed, outage of a driver", "s", (), 1.3)
DOOR = Case("mongo: primary killed, outage through the L4 port", "s", (), 0.5)
UNASKED = Case("mongo: primary killed and nobody asks, outage of a driver", "s", ())
UNASKED_DOOR = Case("mongo: primary killed and nobody asks, outage through the L4 port", "s", ())
BEYOND = Case("mongo: primary killed and nobody asks, outage beyond the election time-out", "s", (), 1.0)
LOST = Case("mongo: primary killed: acknowledged w:majority writes lost", "writes", (), 0, 0)
FIGURES = (OUTAGE, DOOR, UNASKED, UNASKED_DOOR, BEYOND, LOST)


def measure(runs: int, say: Say) -> list[Case]:
    """Each run kills n1, the primary, and starts it again when another is."""
    if absent(say):
        return []
    asked: list[tuple[float, float]] = []
    unasked: list[tuple[float, float]] = []
    lost: list[int] = []
    with group(say) as made, front(made) as port:
        for number in range(1, runs + 1):
            for seen, by in ((asked, follower(made)), *([(unasked, contextlib.nullcontext())] if number <= UNASKED_RUNS else [])):
                tag = f"{number}{'asked' if seen is asked else 'alone'}"
                driver, door = _kill(made, port, tag, by)
                seen.append((driver.outage(), door.outage()))
                lost.append(len(driver.lost()) + len(door.lost()))
                say(f"run {number}/{runs}, {tag}: driver {driver.outage():.3f} s, L4 {door.outage():.3f} s, lost {lost[-1]}")
    return [
        replace(OUTAGE, runs=tuple(driver for driver, _ in asked)),
        replace(DOOR, runs=tuple(door for _, door in asked)),
        replace(UNASKED, runs=tuple(driver for driver, _ in unasked)),
        replace(UNASKED_DOOR, runs=tuple(door for _, door in unasked)),
        replace(BEYOND, runs=tuple(driver - ELECTION_MILLISECONDS / 1000 for driver, _ in unasked)),
        replace(LOST, runs=tuple(lost)),
    ]


def _kill(made: MongoGroup, port: int, tag: str, by: contextlib.AbstractContextManager[None]) -> tuple[Writer, Writer]:
    # n1 takes over again by its priority when it is back: an outage that is none of the kill's.
    make_first(made)
    elected = time.time()
    driver = made.writer(f"driver{tag}")
    door = made.writer(f"door{tag}", through=(made.addresses["n1"], port), anew=True)
    with driver, door, by:
        sleep_until(elected + YOUNG_SECONDS + 1)
        made.signal("n1", signal.SIGKILL)
        driver.progress()
        door.progress()
    made.start("n1")
    return driver, door


@contextlib.contextmanager
def follower(made: MongoGroup) -> Iterator[None]:
    """What the follower of n1 has for a death: it watches the mongod that its look has found."""
    one, cluster = Followed(made.system, made.config("n1")), made.cluster("n1")
    with Takeovers(lambda: cluster, made.host, lambda: None) as takeovers:
        began = time.monotonic()
        takeovers.look(one, cluster, made.look("n1"), began)
        yield
