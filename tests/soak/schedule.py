"""A schedule of faults: drawn from a seed, written as words, and shrunk. Pure."""

import random
from typing import NamedTuple

# Kind -> the longest that it lasts, in seconds. Heartbeats time out after 6 (agent 2.1: 15), and Patroni's key after 20.
KINDS = {"move": 0, "kill": 0, "haproxy": 0, "follower": 0, "daemon": 8, "slow": 8, "link": 12, "pause": 24, "partition": 24, "power": 24}
SYSTEMS, NODES = ("redis", "mongo", "patroni"), ("n1", "n2", "n3")


class Fault(NamedTuple):
    """victim: a node, or the system whose leader's node is meant."""

    kind: str
    victim: str
    seconds: int

    def __str__(self):
        return ":".join(map(str, self))


def fault(word):
    """kill:n1:0 -> a Fault."""
    kind, victim, seconds = word.split(":")
    if kind not in KINDS or victim not in SYSTEMS + NODES:
        raise ValueError(word)
    return Fault(kind, victim, int(seconds))


def drawn(seed):
    """Faults without end. Each kind meets each system's leader before a pair comes again. Short ones are likelier."""
    dice = random.Random(seed)
    while True:
        pairs = [(kind, victim) for kind in KINDS for victim in (*SYSTEMS, dice.choice(NODES))]
        dice.shuffle(pairs)
        yield from (Fault(kind, victim, round((KINDS[kind] + 1) ** dice.random()) if KINDS[kind] else 0) for kind, victim in pairs)


def shrunk(faults, fails):
    """A short schedule that still fails, and ends with the same fault. Each try needs a new cluster, so the shortest come first."""
    length = 1
    while length < len(faults) and not fails(faults[-length:]):
        length *= 2
    *before, last = faults[-length:]
    while length := length // 2:
        for start in reversed(range(0, len(before), length)):
            fewer = before[:start] + before[start + length :]
            if fewer and fails([*fewer, last]):
                before = fewer
    return [*before, last]
