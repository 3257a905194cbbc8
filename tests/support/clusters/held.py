"""`make lab`: holds three nodes that boot, as docs/start.md leaves them, for work by hand.

The directory gets the programs `on` and `lab`, and the file `ready` while the nodes are held.
"""

from __future__ import annotations

import argparse
import fcntl
import functools
import inspect
import os
import shlex
import signal
import subprocess
import sys
import traceback
from collections.abc import Callable
from contextlib import ExitStack, suppress
from multiprocessing.connection import Listener
from pathlib import Path

from tests.support.clusters import opensvc2, opensvc3
from tests.support.clusters.bare_lab import BareLab
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image

AGENTS = {"3": ("OSVC3_OM", opensvc3.agent), "2.1": ("OSVC2_AGENT", opensvc2.agent)}
CLIENT = Path(__file__).with_name("held_client.py")
ORDERS = "cut_power NODE, boot NODE, shut_down NODE, machines.cut NODE (its cable), machines.heal NODE, quit"
# The kernel's limit for the path of a socket.
LONGEST_PATH = 107


def write_program(file: Path, body: str) -> None:
    """Replace a shell script, also while somebody runs it."""
    new = file.with_suffix(".new")
    new.write_text(f"#!/bin/sh\n{body}\n")
    new.chmod(0o755)
    new.rename(file)


def write_on(lab: BootLab, directory: Path) -> None:
    """Write the program `on`. The way into a node changes with each boot."""
    machines = lab.machines
    cases = [f'outside) exec {shlex.join(machines.outside([]))} bash -c "$2";;']
    if isinstance(lab, BareLab):
        cases.append(f'laptop) exec {shlex.join(lab.laptop)} bash -c "$2";;')
    for name in machines.names:
        if machines.running(name):
            cases.append(f'{name}) exec {shlex.join(machines.inside(name))} bash -c "$2";;')
        else:
            cases.append(f"{name}) echo '{name} has no power; run `lab boot {name}`' >&2; exit 99;;")
    cases.append(f"*) echo \"usage: on {'|'.join(machines.names)}|outside 'shell line'\" >&2; exit 2;;")
    write_program(directory / "on", "\n".join(["case $1 in", *cases, "esac"]))


def carry_out(lab: BootLab, words: list[str]) -> tuple[int, str]:
    """Call the lab's method that the first word names. Return an exit code and a text."""
    try:
        method = functools.reduce(getattr, words[0].split("."), lab)
        inspect.signature(method).bind(*words[1:])
    except AttributeError, IndexError, TypeError:
        return 2, f"{shlex.join(words)}: no such order; there are {ORDERS}"
    if words[1:] and words[1] not in lab.machines.names:
        return 2, f"{words[1]}: no such node; there are {', '.join(lab.machines.names)}"
    if words[0] == "boot" and lab.machines.running(words[1]):
        return 0, f"{words[1]} runs already"
    try:
        result = method(*words[1:])
    except Exception:
        return 1, traceback.format_exc()
    return 0, "" if result is None else repr(result)


def serve_orders(lab: BootLab, directory: Path, end_lab: Callable[[], None]) -> None:
    """Carry out the orders of `lab` until `quit`. A node ends with the thread that has booted it, so this thread does all of them."""
    address = directory / "socket"
    address.unlink(missing_ok=True)
    write_on(lab, directory)
    write_program(directory / "lab", f'exec {shlex.join([sys.executable, str(CLIENT), str(address)])} "$@"')
    with Listener(str(address), "AF_UNIX") as listener:
        address.chmod(0o600)
        (directory / "ready").touch()
        print(f"{directory}/on n1 'shell line'\n{directory}/lab ORDER  # {ORDERS}", flush=True)
        while True:
            with listener.accept() as caller:
                words = caller.recv()
                if words == ["quit"]:
                    end_lab()
                    caller.send((0, ""))
                    return
                answer = carry_out(lab, words)
                write_on(lab, directory)
                with suppress(BrokenPipeError):
                    caller.send(answer)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--agent", choices=AGENTS, default="3" if os.environ.get("OSVC3_OM") else "2.1")
    parser.add_argument("--debian", choices=boot_image.SUITES, default="13")
    parser.add_argument("--round-trip", type=float, default=0, metavar="MS")
    parser.add_argument("--release", help="a commit to install in place of this tree")
    parser.add_argument("--bare", metavar="SYSTEM,...", help=f"servers for `osvc-ha init`, of {', '.join(boot_image.BARE)}")
    options = parser.parse_args()
    variable, make_agent = AGENTS[options.agent]
    directory = options.directory.resolve()
    if reason := boot_image.why_not():
        sys.exit(reason)
    if not os.environ.get(variable):
        sys.exit(f"agent {options.agent} needs {variable} (docs/testing.md)")
    if len(os.fsencode(directory / "socket")) > LONGEST_PATH:
        sys.exit(f"{directory} is too long for a socket; choose a shorter LAB")
    directory.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with open(directory / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"{directory} has a lab already; end it with `{directory}/lab quit`")
        agent = make_agent(os.environ[variable])
        lab = BareLab(agent, options.bare) if options.bare else BootLab(agent, options.debian, options.round_trip / 1000, options.release)
        hold_lab(lab, directory)


def hold_lab(lab: BootLab, directory: Path) -> None:
    """Start the nodes, and end them at `quit` or a signal."""
    remove_programs(directory)
    with ExitStack() as ends, suppress(KeyboardInterrupt):
        ends.callback(lab.close)
        ends.callback(remove_programs, directory)
        lab.start()
        subprocess.run(lab.machines.outside(["ip", "link", "set", "lo", "up"]), check=True)
        serve_orders(lab, directory, ends.close)


def remove_programs(directory: Path) -> None:
    """Remove `on` and `lab`. The first has the ids of processes, which another process may get."""
    for name in ("ready", "on", "lab"):
        (directory / name).unlink(missing_ok=True)


if __name__ == "__main__":
    main()
