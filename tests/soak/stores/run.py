"""Random faults on real agents, under writers of Redis, MongoDB and PostgreSQL. Exit code 1: something did not hold."""

import argparse
import contextlib
import functools
import itertools
import os
import random
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bench"))

from agent_stage import HaLab, agents
from schedule import drawn, fault, shrunk
from soaked import Soaked

LOGS = Path(__file__).resolve().parents[3] / "build" / "soak"
# The agent may hang, and the logs matter most then. om.log is the output of agent 3's daemon.
TAILS = """
ps -ef; timeout -s KILL 20 sh -c "om mon; om '*/svc/*' print status"
find /run/osvc_ha /var/lib/osvc_ha /var/log/opensvc -name '*.log' | xargs tail -n 400
tail -v -n 5000 /var/log/om.log
"""


def say(line):
    print(time.strftime("%T"), line, flush=True)


def report(lab, failure):
    """Say what has failed, and keep the nodes' logs. An overloaded machine misses time-outs too, so the load is part of it."""
    # Each failure has its own folder: the search for a shorter list of faults fails again, maybe for another reason.
    logs = LOGS / time.strftime("%Y%m%d-%H%M%S")
    say(failure)
    say(f"the load is {os.getloadavg()[0]:.0f} on {os.cpu_count()} cores, and the nodes' logs are in {logs}")
    logs.mkdir(parents=True)
    for node in lab.alive():
        (logs / node).write_text(lab.machines.run(node, ["sh", "-c", TAILS], seconds=120.0).out)


def failing(agent, faults, seconds=float("inf"), round_trip=0):
    """The faults up to the first after which something did not hold; empty when all went well. On a new cluster."""
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Soaked(HaLab(agent, round_trip), Path(folder))) as cluster:
        try:
            cluster.begin()
        except AssertionError as error:
            report(cluster.lab, f"agent {agent.version}: not whole before any fault: {error}")
            sys.exit(1)
        done, end = [], time.monotonic() + seconds
        for one in itertools.takewhile(lambda _: time.monotonic() < end, faults):
            done.append(one)
            try:
                node, healed = cluster.suffer(one)
                say(f"agent {agent.version}, fault {len(done)}: {one} on {node}: all holds after {healed:.0f} s")
            except AssertionError as error:
                report(cluster.lab, f"agent {agent.version}, fault {len(done)}: {one}: VIOLATION: {error}")
                return done
    return []


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "faults", nargs="*", type=fault, metavar="KIND:VICTIM:SECONDS", help="make these, and no random ones; A+2+B makes B 2 s after A"
    )
    parser.add_argument("--seconds", type=float, default=600, help="for each agent")
    parser.add_argument("--count", type=int, help="make so many faults on each agent, however long that takes")
    parser.add_argument("--round-trip", type=float, default=0, metavar="MS", help="between any two nodes")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    given, found = parser.parse_args(), agents(say)
    play = functools.partial(failing, round_trip=given.round_trip / 1000)
    if given.faults:
        return not found or any(play(agent, given.faults) for agent in found)
    say(f"seed {given.seed}")
    for agent in found:
        if failed := play(agent, itertools.islice(drawn(given.seed), given.count), float("inf") if given.count else given.seconds):
            short = shrunk(failed, functools.partial(play, agent))
            say(f"add this to FOUND in tests/agents/test_soak.py: {' '.join(map(str, short))}")
            return True
    return not found


if __name__ == "__main__":
    sys.exit(main())
