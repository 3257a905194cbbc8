"""Prints what osvc_ha, agent 3 and the container engine cost on this node in the next seconds.

As root: python3 node_costs.py SECONDS. The kernel's process accounting has the CPU of the programs that end meanwhile.
"""

import ctypes
import json
import os
import struct
import sys
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

RECORDS = Path("/run/ended-processes")
# struct acct_v3: pid, parent, user and kernel ticks, name.
RECORD = struct.Struct("16xII8xHH12x16s")
TICKS = os.sysconf("SC_CLK_TCK")
# A program belongs to its nearest ancestor with such a name. The servers that osvc_ha starts are not its own cost.
OWNERS = {
    "ours": ("osvc-ha", "python", "placement", "rejoin"),
    "servers": ("haproxy", "redis-", "etcd", "postgres", "patroni"),
    "agent": ("om",),
    "engine": ("dockerd", "containerd", "runc"),
}


class Process(NamedTuple):
    name: str
    parent: int
    seconds: float
    megabytes: float = 0.0


def read_process(folder):
    name, _, rest = (folder / "stat").read_text().partition("(")[2].rpartition(")")
    fields, lines = rest.split(), (folder / "smaps_rollup").read_text().splitlines()
    kilobytes = next(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return Process(name, int(fields[1]), (int(fields[11]) + int(fields[12])) / TICKS, kilobytes / 1024)


def list_running():
    found = {}
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            found[int(folder.name)] = read_process(folder)
        except (OSError, StopIteration):
            continue
    return found


def list_ended():
    """The ticks are a mantissa of 13 bits, and an exponent of 3 bits to the base 8."""
    records = RECORD.iter_unpack(RECORDS.read_bytes())
    return {
        pid: Process(name.rstrip(b"\0").decode(errors="replace"), parent, sum(t % 8192 * 8 ** (t // 8192) for t in ticks) / TICKS)
        for pid, parent, *ticks, name in records
    }


def find_owner(pid, processes):
    for _ in range(len(processes)):
        if pid not in processes:
            break
        for owner, names in OWNERS.items():
            if processes[pid].name.startswith(names):
                return owner
        pid = processes[pid].parent
    return "others"


def measure(seconds):
    libc = ctypes.CDLL(None)
    RECORDS.write_bytes(b"")
    before = list_running()
    assert libc.acct(bytes(RECORDS)) == 0
    time.sleep(seconds)
    libc.acct(None)
    processes = {**list_ended(), **list_running()}
    del processes[os.getpid()]
    cpu, memory = Counter(), Counter()
    for pid, process in processes.items():
        owner = find_owner(pid, processes)
        cpu[owner] += process.seconds - (before[pid].seconds if pid in before else 0.0)
        memory[owner] += process.megabytes
    calls = [process for pid, process in processes.items() if process.name == "osvc-ha" and pid not in before]
    return {"seconds": cpu, "megabytes": memory, "calls": sum(find_owner(call.parent, processes) == "agent" for call in calls)}


if __name__ == "__main__":
    json.dump(measure(float(sys.argv[1])), sys.stdout)
