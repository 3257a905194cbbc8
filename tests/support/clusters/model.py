"""Three nodes and one failover service with data, in steps of a second. The guard's decisions are the real functions.

The agent is modelled after agent 3: heartbeats, the time-out, the patience with an announced stop, the rejoin and the ready period.
A guard acts a whole step after its agent has seen something. A node that wakes from a stall runs its guard before it is counted.
"""

from __future__ import annotations

import random
from collections import deque
from functools import cache
from itertools import combinations
from typing import NamedTuple

from osvc_ha.cluster import fencing, majority
from osvc_ha.cluster.fencing import BLIND_SECONDS, Duty, Fate
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.majority import Backing, Signs, Standing, Word
from osvc_ha.cluster.types import Cluster, Instance, Node, Object

NAMES = ("n1", "n2", "n3")
PATH = "prod/svc/shop"
TIMEOUT = 3
READY = 3
GRACE = 4
CONFIG = {
    "hb#1": {"timeout": f"{TIMEOUT}s", "interval": "1s"},
    "node": {"ready_period": f"{READY}s", "maintenance_grace_period": f"{GRACE}s", "split_action": "disabled"},
}
TERMS = {name: majority.read_terms(CONFIG, name, NAMES, needs_majority=True) for name in NAMES}
# Within so many steps after the last fault, the service runs and no node is held.
HEALING_STEPS = 20
# cut: the node's cable. kill: its daemon dies. stop: its daemon ends, and announces that.
OF_A_NODE = ("cut", "stall", "kill", "stop", "power")
# A node's heartbeats do not arrive, while it hears the others. If its daemon dies before it has learnt that, nothing tells it in time.
ONE_WAY = tuple(("mute", name) for name in NAMES)
FAULTS = (*((kind, name) for kind in OF_A_NODE for name in NAMES), *(("link", *pair) for pair in combinations(NAMES, 2)), ("apart",))


class Beat(NamedTuple):
    """A heartbeat. start: the rank of the sender's last start among all."""

    state: str
    hears: frozenset
    service: str
    is_held: bool
    start: int


class Machine(NamedTuple):
    """One node. daemon: idle, rejoin, or None. known: by peer, its last heartbeat and that one's age. waited: in the rejoin, or ready."""

    name: str
    daemon: str | None = "idle"
    is_announced: bool = False
    known: tuple = ()
    waited: int = 0
    service: str = "down"
    is_held: bool = False
    start: int = 0
    backing: Backing = Backing()
    unanswered: tuple = ()
    stalled: int = 0

    def beat(self):
        hears = frozenset({self.name, *(peer for peer, _, _ in self.known)})
        return Beat(self.daemon, hears, "up" if self.service == "paused" else self.service, self.is_held, self.start)


class World(NamedTuple):
    machines: tuple
    faults: frozenset = frozenset()

    @property
    def writers(self):
        return [one for one in self.machines if one.service == "up" and ("stall", one.name) not in self.faults]

    @property
    def is_healed(self):
        return len(self.writers) == 1 and not any(one.is_held or one.service == "paused" for one in self.machines)


class Broken(AssertionError):
    pass


@cache
def are_linked(one, other, faults):
    breaking = {("apart",), ("link", *sorted((one, other)))}
    breaking |= {(kind, name) for kind in ("cut", "stall", "power") for name in (one, other)}
    return not breaking & faults


@cache
def look_elsewhere(name, start, known):
    beats = {peer: beat for peer, beat, _ in known}
    instances = {
        peer: Instance(peer, "up" if beat.service == "up" else "down", state="ready" if beat.service == "ready" else "idle")
        for peer, beat in beats.items()
    }
    service = Object(PATH, NAMES, instances, "failover", "ha")
    cluster = Cluster("", "", name, {node: Node(node, node == name or node in beats) for node in NAMES}, {PATH: service})
    reports = {name: Report(starts={PATH: start}), **{peer: Report(starts={PATH: beat.start}) for peer, beat in beats.items()}}
    return fencing.look_elsewhere(service, cluster, reports)


def run_guard(machine, deaf):
    terms = TERMS[machine.name]
    words = None
    if machine.daemon:
        words = {peer: Word(beat.state, beat.hears, age < TIMEOUT) for peer, beat, age in machine.known}
        words[machine.name] = Word(machine.daemon)
    elapsed = 1 + machine.stalled
    unanswered = {**dict.fromkeys(NAMES, 0), **dict(machine.unanswered)}
    signs = Signs(elapsed, words, bool(machine.daemon), machine.is_announced, unanswered, deaf)
    backing = majority.judge_backing(machine.backing, signs, terms)
    service = machine.service
    duty = Duty(service == "up", tuple(set(NAMES) - {machine.name}), may_pause=True, keeps_data=True)
    if fencing.must_give_up(duty, backing):
        service = "paused"
    elif service == "paused" and machine.daemon:
        elsewhere = look_elsewhere(machine.name, machine.start, machine.known)
        service = {Fate.WAIT: "paused", Fate.RESUME: "up", Fate.STOP: "down"}[fencing.choose_fate(duty, elsewhere, backing, terms)]
    is_held = majority.needs_hold(backing) or (machine.is_held and not majority.may_release(backing, terms))
    is_announced = machine.is_announced and not machine.daemon
    # Longer times change no decision, so the states stay few.
    longest = {Standing.BACKED: READY, Standing.DOUBTFUL: BLIND_SECONDS if service == "paused" else 1}.get(backing.standing, 0)
    backing = backing._replace(lasted=min(backing.lasted, longest), unheard=min(backing.unheard, terms.patience))
    return machine._replace(backing=backing, service=service, is_held=is_held, stalled=0, is_announced=is_announced)


def run_agent(machine, beats):
    known = {peer: (beat, age + 1 + machine.stalled) for peer, beat, age in machine.known}
    known.update((peer, (beat, 0)) for peer, beat in beats)
    limits = {peer: TIMEOUT + (GRACE if beat.state == "maintenance" else 0) for peer, (beat, _) in known.items()}
    machine = machine._replace(known=tuple(sorted((peer, beat, age) for peer, (beat, age) in known.items() if age < limits[peer])))
    peers = {peer: beat for peer, beat, _ in machine.known}
    if machine.daemon == "rejoin":
        is_over = machine.waited >= TIMEOUT or len(peers) == len(NAMES) - 1
        return machine._replace(daemon="idle", waited=0) if is_over else machine._replace(waited=machine.waited + 1)
    if machine.service not in ("down", "ready"):
        return machine
    is_first = not any(peer < machine.name and beat.state == "idle" and not beat.is_held for peer, beat in peers.items())
    if machine.is_held or not is_first or any(beat.service != "down" for beat in peers.values()):
        return machine._replace(service="down", waited=0)
    if machine.waited < READY:
        return machine._replace(service="ready", waited=machine.waited + 1)
    return machine._replace(service="up", waited=0, start=len(NAMES))


@cache
def step_machine(machine, beats, unreached, deaf):
    ages = dict(machine.unanswered)
    unanswered = tuple((peer, min(TIMEOUT, ages.get(peer, 0) + 1 + machine.stalled)) for peer in unreached)
    stalled = machine.stalled
    machine = run_guard(machine._replace(unanswered=unanswered), deaf)
    if machine.daemon:
        machine = run_agent(machine._replace(stalled=stalled), beats)._replace(stalled=0)
    return machine


@cache
def find_surroundings(name, faults):
    """Return the peers whose heartbeats arrive, those that do not answer probes, and those whose daemon takes none."""
    peers = [peer for peer in NAMES if peer != name]
    unreached = tuple(peer for peer in peers if not are_linked(name, peer, faults))
    deaf = frozenset(peer for peer in peers if peer in unreached or {("kill", peer), ("stop", peer)} & faults)
    return tuple(NAMES.index(peer) for peer in peers if peer not in deaf and ("mute", peer) not in faults), unreached, deaf


make_beat = cache(lambda machine: (machine.name, machine.beat()))


def step(world):
    """Let a second pass. Broken if two nodes write then, or one writes to old data."""
    machines = []
    for machine in world.machines:
        if ("power", machine.name) in world.faults:
            machines.append(machine)
        elif ("stall", machine.name) in world.faults:
            machines.append(machine._replace(stalled=min(TIMEOUT + GRACE, machine.stalled + 1)))
        else:
            senders, unreached, deaf = find_surroundings(machine.name, world.faults)
            machines.append(step_machine(machine, tuple(make_beat(world.machines[index]) for index in senders), unreached, deaf))
    if any(one.start == len(NAMES) for one in machines):
        machines = rank_starts(machines)
    after = World(tuple(machines), world.faults)
    writers = after.writers
    if len(writers) > 1:
        raise Broken("two writers")
    if writers and writers[0].start < max(one.start for one in machines):
        raise Broken("a writer with old data")
    return after


def rank_starts(machines):
    """The latest start gets 2, the one before 1, and all others 0, also in what the nodes remember."""

    def lower(start):
        return max(0, start - 1)

    def lower_known(machine):
        return tuple((peer, beat._replace(start=lower(beat.start)), age) for peer, beat, age in machine.known)

    return [one._replace(start=lower(one.start), known=lower_known(one)) for one in machines]


def may_begin(fault, world):
    """A node has one trouble with its daemon at a time, and none while it stalls or is off."""
    if fault in world.faults:
        return False
    return fault[0] not in ("stall", "kill", "stop", "power") or not any(
        (kind, fault[1]) in world.faults for kind in ("stall", "power", *(("kill", "stop") if fault[0] in ("kill", "stop") else ()))
    )


def may_end(fault, world):
    return fault[0] not in ("kill", "stop") or not {("stall", fault[1]), ("power", fault[1])} & world.faults


def begin_fault(world, fault):
    machines = list(world.machines)
    kind = fault[0]
    for index, machine in enumerate(world.machines):
        if kind in ("kill", "stop", "power") and machine.name == fault[1]:
            service = "down" if kind == "power" or machine.service == "ready" else machine.service
            machines[index] = machine._replace(daemon=None, known=(), waited=0, service=service, is_announced=kind == "stop")
            if kind == "power":
                machines[index] = Machine(machine.name, None, is_held=True, start=machine.start)
        elif kind == "stop" and machine.daemon and NAMES.index(fault[1]) in find_surroundings(machine.name, world.faults)[0]:
            last = world.machines[NAMES.index(fault[1])].beat()._replace(state="maintenance")
            known = (*(entry for entry in machine.known if entry[0] != fault[1]), (fault[1], last, 0))
            machines[index] = machine._replace(known=tuple(sorted(known)))
    faults = world.faults | {fault}
    if kind == "power":
        faults -= {("kill", fault[1]), ("stop", fault[1])}
    return World(tuple(machines), faults)


def end_fault(world, fault):
    """A daemon starts behind a hold."""
    machines = tuple(
        one._replace(daemon="rejoin", is_held=True) if fault in {(kind, one.name) for kind in ("kill", "stop", "power")} else one
        for one in world.machines
    )
    return World(machines, world.faults - {fault})


def make_calm_world(owner):
    machines = [Machine(name, service="up" if name == owner else "down", start=2 if name == owner else 0) for name in NAMES]
    beats = {one.name: one.beat()._replace(hears=frozenset(NAMES)) for one in machines}
    world = World(tuple(one._replace(known=tuple((peer, beats[peer], 0) for peer in NAMES if peer != one.name)) for one in machines))
    for _ in range(HEALING_STEPS):
        world = step(world)
    return world


def list_moves(world, faults):
    """Return what can happen before the next second: nothing, the end of a fault, the end of all, or a new one."""
    moves = [("wait", None), *(("end", fault) for fault in sorted(world.faults) if may_end(fault, world))]
    if len(world.faults) > 1:
        moves.append(("end all", None))
    # The agents' own race is left out: two of them get ready together, and are parted before either has heard of the other.
    if sum(one.service == "ready" for one in world.machines) > 1:
        return moves
    return moves + [("begin", fault) for fault in faults if may_begin(fault, world)]


def make_move(world, move):
    what, fault = move
    if what == "begin":
        world = begin_fault(world, fault)
    for ended in [fault] if what == "end" else world.faults if what == "end all" else ():
        world = end_fault(world, ended)
    return step(world)


def check_healing(world, healing):
    """healing: the worlds that are known to heal."""
    path = []
    while world not in healing:
        path.append(world)
        after = step(world)
        if after == world and world.is_healed:
            break
        if len(path) > HEALING_STEPS:
            raise Broken("no single writer, or a node stays held, after the faults have ended")
        world = after
    healing.update(path)


def explore(owners, count, faults=FAULTS):
    """Try so many faults in every order, each beginning and ending in every second. Return the number of states."""
    came_from = {(make_calm_world(owner), count): None for owner in owners}
    waiting = deque(came_from)
    healing = set()
    while waiting:
        state = waiting.popleft()
        world, left = state
        for move in list_moves(world, faults if left else ()):
            try:
                after = make_move(world, move), left - 1 if move[0] == "begin" else left
                if not after[0].faults:
                    check_healing(after[0], healing)
            except Broken as error:
                raise Broken(f"{error}, after: {[*trace_moves(came_from, state), move]}") from None
            if after not in came_from and (after[0].faults or after[1]):
                came_from[after] = state, move
                waiting.append(after)
    return len(came_from) + len(healing)


def trace_moves(came_from, state):
    moves = []
    while came_from[state]:
        state, move = came_from[state]
        moves.insert(0, move)
    return [[one.name for one in state[0].writers], *moves]


def wander(seed, steps):
    """Begin and end faults at random, up to four at a time, and return the world some time after their end."""
    chance = random.Random(seed)
    world = make_calm_world(chance.choice(NAMES))
    moves = [[one.name for one in world.writers]]
    try:
        for _ in range(steps):
            possible = list_moves(world, FAULTS if len(world.faults) < 4 else ())
            what = chance.choices(["wait", "begin", "end"], [6, 1, 1.5])[0]
            moves.append(chance.choice([move for move in possible if move[0].startswith(what)] or possible[:1]))
            world = make_move(world, moves[-1])
        world = make_move(world, ("end all", None))
        for _ in range(HEALING_STEPS):
            world = step(world)
    except Broken as error:
        raise Broken(f"{error}, after: {moves}") from None
    return world
