"""A schedule of faults: drawn from a seed, written as words, and shrunk. Pure."""

import random
from typing import NamedTuple

# Kind -> the longest that it lasts, in seconds. Heartbeats time out after 6 (agent 2.1: 15), and Patroni's key after 20.
KINDS = {"move": 0, "kill": 0, "haproxy": 0, "follower": 0, "daemon": 8, "slow": 8, "link": 12, "pause": 24, "partition": 24, "power": 24}
SYSTEMS, NODES = ("redis", "mongo", "patroni"), ("n1", "n2", "n3")
# The kinds that take a member away, and the longest pause between the end of one and the next.
OUTAGES = ("kill", "pause", "partition", "power")
LONGEST_GAP = 12
# Redis acknowledges before it replicates, so only these faults may lose none of its writes. No fault may lose older ones.
KEEPS_REDIS = ("move", "haproxy", "follower", "daemon")
REPLICATED = 1.0


class Fault(NamedTuple):
    """victim: a node, or the system whose leader's node is meant. then: a second fault, ``gap`` seconds into the recovery from this one."""

    kind: str
    victim: str
    seconds: int
    gap: int = 0
    then: Fault | None = None

    def __str__(self):
        own = f"{self.kind}:{self.victim}:{self.seconds}"
        return f"{own}+{self.gap}+{self.then}" if self.then else own


def fault(word):
    """kill:n1:0 -> a Fault. With +2+power:redis:8 behind it, the master's node loses power 2 s after that one's end."""
    own, plus, rest = word.partition("+")
    kind, victim, seconds = own.split(":")
    if kind not in KINDS or victim not in SYSTEMS + NODES:
        raise ValueError(word)
    if not plus:
        return Fault(kind, victim, int(seconds))
    gap, _, then = rest.partition("+")
    return Fault(kind, victim, int(seconds), int(gap), fault(then))


def drawn(seed):
    """Faults without end. In each round, each kind meets each system's leader, and each system's recovery is hit three times."""
    dice = random.Random(seed)
    while True:
        faults = [_draw_fault(kind, victim, dice) for kind in KINDS for victim in (*SYSTEMS, dice.choice(NODES))]
        for system in SYSTEMS:
            for first, second in (("power", "power"), ("power", "kill"), dice.choices(OUTAGES, k=2)):
                faults.append(_draw_pair(first, second, system, dice))
        dice.shuffle(faults)
        yield from faults


def _draw_fault(kind, victim, dice):
    """Short ones are likelier."""
    return Fault(kind, victim, round((KINDS[kind] + 1) ** dice.random()) if KINDS[kind] else 0)


def _draw_pair(first, second, system, dice):
    """The leader is away for long enough to be replaced. As it returns with old data, its successor is hit."""
    seconds = dice.randint(KINDS[first] // 2, KINDS[first])
    return Fault(first, system, seconds, dice.randint(0, LONGEST_GAP), _draw_fault(second, system, dice))


class Made(NamedTuple):
    """A fault that was made. began, in_force: the moments before and after its command."""

    kind: str
    node: str
    began: float
    in_force: float


def may_redis_lose(acknowledged, made):
    """May one of these faults cost Redis a write of that moment?

    A node without power acknowledges nothing. So what its successor has taken must outlast the next fault, or old data has won.
    """
    for one in made:
        is_over = one.kind == "power" and one is not made[-1] and acknowledged > one.in_force + REPLICATED
        if one.kind not in KEEPS_REDIS and acknowledged > one.began - REPLICATED and not is_over:
            return True
    return False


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
