"""DRBD's programs on this node, and commands on another node."""

from __future__ import annotations

import re
import shlex

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Completed, Host
from osvc_ha.machine.ssh import find_key_options
from osvc_ha.planner.errors import ApplyError, ObserveError

SECONDS = 10.0
# drbdadm asks modinfo for the module before it does anything, which reports a missing one, and warns of deprecated words.
NOISE = re.compile(r"modinfo: |.*DRBD module version|.*you should .*upgrade|\s*$")
# It asks for no password, and a node that is gone costs three seconds.
REMOTE = "ssh -o BatchMode=yes -o ConnectTimeout=3 {address}"


def ask(host: Host, argv: tuple[str, ...], seconds: float = SECONDS) -> Completed:
    """Run a program that changes nothing. ObserveError when it is missing or hangs."""
    try:
        return host.run(argv, seconds)
    except ApplyError as error:
        raise ObserveError(str(error)) from error


def output(done: Completed, program: str) -> str:
    """Return what it printed. ObserveError with its message when it failed."""
    if done.code:
        raise ObserveError(f"{program}: {message(done)}")
    return done.out


def message(done: Completed) -> str:
    """Return the message of a failed program on one line, or its exit code."""
    return without_noise(done) or f"exit code {done.code}, no output"


def without_noise(done: Completed) -> str:
    """Return what a program printed, without what drbd-utils prints at every start; "" for nothing."""
    lines = [line.strip() for line in (done.err + "\n" + done.out).splitlines() if not NOISE.match(line)]
    return " ".join(lines)[-500:]


def over(remote: str, address: str, command: str) -> tuple[str, ...]:
    """Return the command line that runs a shell command on another node. remote: words in which ``{address}`` stands for the node."""
    program, *words = (word.format(address=address) for word in shlex.split(remote))
    return (program, *(find_key_options() if remote == REMOTE else ()), *words, command)


def whereabouts(cluster: Cluster, name: str) -> str:
    """Return its label ``osvc_ha_address``, or the address that its name resolves to, or its name, which the remote shell may know."""
    return cluster.nodes[name].address or cluster.resolved.get(name) or name
