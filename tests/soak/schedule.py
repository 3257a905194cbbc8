"""The faults of `make soak`: their kinds, their words, and a random order of them. Pure."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from typing import NamedTuple


class Kind(NamedTuple):
    """victim: the default. seconds: those that are drawn, the first as the default; none for a fault of one moment."""

    what: str
    victim: str | None
    seconds: tuple[int, ...]
    limit: str | None = None


SHORT = (10, 6, 8, 12, 15)
AFTER_RETURN = "served after 15 s and the application's start"
LIKE_POWER_CUT = "the gap of a power cut and 5 s"
KINDS = {
    "apart": Kind("no node reaches another", None, (*SHORT, 3, 60), AFTER_RETURN),
    "stall": Kind("the next node is off, and then this one is paused", "app", SHORT, AFTER_RETURN),
    "pause": Kind("no process of the node runs, and no packet passes", "app", SHORT, LIKE_POWER_CUT),
    "cable": Kind("the node's cable is out", "app", (*SHORT, 3, 30), LIKE_POWER_CUT),
    "link": Kind("the node does not reach the next one", "app", (*SHORT, 60), "no start, no stop, no gap over 5 s"),
    "daemon-kill": Kind("the agent's daemon is killed", "app", ()),
    "daemon-stop": Kind("the agent's daemon gets SIGSTOP, and later SIGCONT", "app", SHORT),
    "daemon-restart": Kind("systemd restarts the agent's daemon", "app", ()),
    "process-kill": Kind("the node process is killed", "app", ()),
    "crash": Kind("the application ends 2 s after each start, on any node", None, (15, 10, 40), "served after 30 s"),
    "disk": Kind("the node's disk is full", "db", (35, 15), "no gap over 30 s"),
    "firewall": Kind("all firewall rules of the node are flushed", "app", ()),
    "reboot": Kind("the node is rebooted, without a drain", "app", ()),
    "power": Kind("the node has no power", "app", SHORT),
}
NODES = ("n1", "n2", "n3")
# The node of that container, or of that store's leader.
ROLES = ("app", "front", "db", "redis")
# After the first ones a node has a long way back. The second ones need nothing of their victim, which may be that node.
WITH_RETURN = ("power", "reboot", "pause", "cable")
DURING_RETURN = ("power", "pause", "cable", "apart", "link")
PAIRS_IN_ROUND = 4
LONGEST_DELAY = 15
GRAMMAR = "KIND[:SECONDS][@VICTIM]"
WORD = re.compile(r"(?P<kind>[a-z-]+)(:(?P<seconds>\d+))?(@(?P<victim>\w+))?(\+(?P<delay>\d+)\+(?P<then>.+))?")


class Fault(NamedTuple):
    """then: a second fault, ``delay`` seconds after the end of this one."""

    kind: str
    seconds: int | None
    victim: str | None
    delay: int = 0
    then: Fault | None = None

    def __str__(self) -> str:
        seconds = "" if self.seconds is None else f":{self.seconds}"
        victim = "" if self.victim is None else f"@{self.victim}"
        then = "" if self.then is None else f"+{self.delay}+{self.then}"
        return f"{self.kind}{seconds}{victim}{then}"


def read_fault(word: str) -> Fault:
    """Return the fault of a word such as `apart:10`, `disk@n2` or `power:8+5+cable:10@n3`."""
    found = WORD.fullmatch(word)
    if not found or found["kind"] not in KINDS:
        raise ValueError(f"{word} is not {GRAMMAR}; the kinds are {', '.join(KINDS)}")
    kind = KINDS[found["kind"]]
    if found["seconds"] and not kind.seconds:
        raise ValueError(f"{word}: {found['kind']} takes no seconds")
    if found["victim"] and not kind.victim:
        raise ValueError(f"{word}: {found['kind']} takes no victim")
    if found["victim"] not in (None, *NODES, *ROLES):
        raise ValueError(f"{word}: the victims are {', '.join((*NODES, *ROLES))}")
    seconds = int(found["seconds"] or kind.seconds[0]) if kind.seconds else None
    fault = Fault(found["kind"], seconds, found["victim"] or kind.victim)
    return fault._replace(delay=int(found["delay"]), then=read_fault(found["then"])) if found["then"] else fault


def draw_faults(seed: int) -> Iterator[Fault]:
    """Yield faults without end. Each round has every kind, and some faults that hit the return from another."""
    dice = random.Random(seed)
    while True:
        faults = [_draw_fault(kind, dice) for kind in KINDS]
        faults += [_draw_pair(dice) for _ in range(PAIRS_IN_ROUND)]
        dice.shuffle(faults)
        yield from faults


def _draw_fault(name: str, dice: random.Random) -> Fault:
    """Half of the faults hit their kind's usual victim."""
    kind = KINDS[name]
    seconds = dice.choice(kind.seconds) if kind.seconds else None
    victim = dice.choice((kind.victim, dice.choice((*NODES, "db", "redis")))) if kind.victim else None
    return Fault(name, seconds, victim)


def _draw_pair(dice: random.Random) -> Fault:
    first = _draw_fault(dice.choice(WITH_RETURN), dice)
    second = _draw_fault(dice.choice(DURING_RETURN), dice)
    return first._replace(delay=dice.randint(0, LONGEST_DELAY), then=second._replace(seconds=dice.choice(SHORT)))
