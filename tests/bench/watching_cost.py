"""What it costs to watch for deaths.

Ten server processes are watched for ten seconds in which none of them ends. The memory is what a follower's process has for itself alone
(Private_Dirty), less the same without the watch.
"""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace

from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 10
CPU = Case("watching ten servers: share of a core", "%", (), 0.05)
MEMORY = Case("watching ten servers: memory", "MB", (), 1.0)
FIGURES = (CPU, MEMORY)
# Prints the seconds of CPU in ten seconds, and kilobytes.
FOLLOWER = """
import contextlib, subprocess, sys, time
from osvc_ha.cli import watch
from osvc_ha.host import Host
from osvc_ha.machine.deaths import Deaths
children = [subprocess.Popen(["sleep", "60"]) for _ in range(10)]
with Deaths(lambda owner, pid: None, Host()) if sys.argv[1] == "watch" else contextlib.nullcontext() as deaths:
    if deaths:
        deaths.watch("server", [child.pid for child in children], time.monotonic())
    before = time.process_time()
    time.sleep(10)
    took = time.process_time() - before
    memory = next(line for line in open("/proc/self/smaps_rollup") if line.startswith("Private_Dirty"))
    print(took, memory.split()[1])
for child in children:
    child.kill()
"""


def measure(runs: int, say: Say) -> list[Case]:
    """With and without, at the same time."""
    shares, sizes = [], []
    for number in range(1, runs + 1):
        pair = [subprocess.Popen([sys.executable, "-c", FOLLOWER, how], stdout=subprocess.PIPE, text=True) for how in ("watch", "no")]
        told = [one.communicate(timeout=60)[0].split() for one in pair]
        if any(one.returncode for one in pair):
            raise ApplyError("the watching process failed")
        shares.append(10 * (float(told[0][0]) - float(told[1][0])))
        sizes.append((int(told[0][1]) - int(told[1][1])) / 1024)
        say(f"run {number}/{runs}: {shares[-1]:.4f} % of a core, {sizes[-1]:.3f} MB")
    return [replace(CPU, runs=tuple(shares)), replace(MEMORY, runs=tuple(sizes))]
