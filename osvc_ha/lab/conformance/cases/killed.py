"""The driver is killed during a start or a stop, at random moments. The next run must repair what is half done."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator

from osvc_ha.lab.conformance.bench import Bench

LOOK_EVERY = 0.002


def start_killed_then_start(bench: Bench) -> None:
    """After a start that was killed, the next start succeeds, with as many processes as usual."""
    usual, seconds = _measure_start(bench)
    for moment in _choose_moments(bench, seconds):
        bench.clear()
        when = _kill_run(bench, "start", moment)
        bench.converge("start", when)
        bench.expect("up", when=f"after a start {when}")
        bench.expect_as_many(usual, when)
        bench.succeed("stop", when)
        bench.expect_none(f"after a stop {when}")


def start_killed_then_stop(bench: Bench) -> None:
    """After a start that was killed, a stop ends everything that it began; nothing starts later."""
    _, seconds = _measure_start(bench)
    for moment in _choose_moments(bench, seconds):
        bench.clear()
        when = _kill_run(bench, "start", moment)
        bench.converge("stop", when)
        bench.expect_none(f"after a stop {when}")
        bench.expect("down", when=f"after a stop {when}")


def stop_killed_then_stop(bench: Bench) -> None:
    """After a stop that was killed, the next stop ends the rest, and a start works again."""
    for moment in _choose_moments(bench, _measure_stop(bench)):
        bench.bring_up()
        when = _kill_run(bench, "stop", moment)
        bench.converge("stop", when)
        bench.expect("down", when=f"after a stop {when}")
        bench.expect_none(f"after a stop {when}")
    bench.bring_up()


def stop_killed_then_start(bench: Bench) -> None:
    """After a stop that was killed, a start succeeds, with as many processes as usual."""
    seconds = _measure_stop(bench)
    usual = bench.bring_up()
    for moment in _choose_moments(bench, seconds):
        when = _kill_run(bench, "stop", moment)
        bench.converge("start", when)
        bench.await_condition(lambda: bench.status().word == "up", f"status up after a start {when}")
        bench.expect_as_many(usual, when)


def _measure_start(bench: Bench) -> tuple[tuple[str, ...], float]:
    """Return what runs after a start, and how long the start takes."""
    seconds = bench.succeed("start").seconds
    usual = bench.running()
    bench.succeed("stop")
    return usual, seconds


def _measure_stop(bench: Bench) -> float:
    bench.bring_up()
    return bench.succeed("stop").seconds


def _choose_moments(bench: Bench, seconds: float) -> Iterator[float | None]:
    """Yield the seconds after which to kill, spread over the usual time.

    None: as soon as the first process or mount appears or disappears.
    """
    yield None
    for number in range(bench.kills):
        yield seconds * (number + random.random()) / bench.kills


def _kill_run(bench: Bench, word: str, moment: float | None) -> str:
    """Begin a run and kill it at that moment. Returns when that was, for a report."""
    before = bench.parts()
    began = time.monotonic()

    def is_due() -> bool:
        if moment is None:
            return bench.parts() != before
        return time.monotonic() - began >= moment

    command = bench.runner.begin(word)
    while command.running and not is_due():
        time.sleep(LOOK_EVERY)
    passed = time.monotonic() - began
    bench.runner.kill(command)
    when = f"after a {word} that was killed after {passed:.3f} s"
    return f"{when}, at its first visible change" if moment is None else when


CASES = (start_killed_then_start, start_killed_then_stop, stop_killed_then_stop, stop_killed_then_start)
