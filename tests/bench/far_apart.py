"""Nodes far apart.

Nodes are network namespaces, joined by a delay line with 5 % jitter and an MTU of 1280. `100+1` is a round trip of 100 ms with 1 % loss in
each direction, and `far3` has one node 150 ms from the two others. The time-outs are those of the templates; Redis and MongoDB have no
login. Each node has a writer that goes through its HAProxy, 20 times a second, and a second one that connects for each write:
20 times a second for Redis, else 4 times. The outage is that of the first kind. A limit is a constant plus a number of the
longest round trip. *Nobody asks*: the same group without its followers.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from stage import Say

from osvc_ha.lab import far_lab
from osvc_ha.lab.far_scenes import play
from osvc_ha.lab.report import Case

LEAST_RUNS = 3
PROFILES = ("30", "100+1", "200", "far3")
IDLE = "180"
# Fault -> (seconds, round trips).
LIMITS = {
    "redis": {"move": (0.4, 12), "kill": (0.4, 12), "power": (2.5, 15), "link": (5.0, 0), "oneway": (5.0, 0)},
    "mongo": {"move": (0.6, 20), "kill": (0.6, 20), "power": (2.6, 25), "link": (5.0, 0), "oneway": (5.0, 0)},
    "patroni": {"move": (1.5, 20), "kill": (1.5, 20), "power": (7.0, 25), "link": (5.0, 0), "oneway": (5.0, 0)},
}
ALONE = ("kill", "power")


def _cases(system: str, profile: str) -> dict[str, Case]:
    trip, where = max(far_lab.trips_of(profile)[0].values()), f"{system} at {profile}"
    found = {
        fault: Case(f"{where}, {fault}: outage", "s", (), round(base + trips * trip, 2)) for fault, (base, trips) in LIMITS[system].items()
    }
    found.update({f"{fault} alone": Case(f"{where}, {fault}, nobody asks: outage", "s", ()) for fault in ALONE})
    found.update({f"{fault} refused": Case(f"{where}, {fault}: failed new connections", "writes", (), 1) for fault in ("move", "kill")})
    found[IDLE] = Case(f"{where}, three idle minutes: failed writes", "writes", (), 0)
    found["moved"] = Case(f"{where}: changes of the leader without a reason", "changes", (), 0, 0)
    return {**found, "lost": Case(f"{where}: acknowledged writes lost", "writes", (), 0, 0)}


FIGURES = tuple(case for system in LIMITS for profile in PROFILES for case in _cases(system, profile).values())


def measure(runs: int, say: Say, systems: tuple[str, ...] = tuple(LIMITS), profiles: tuple[str, ...] = PROFILES) -> list[Case]:
    """One group for each system and profile, and one without followers."""
    if far_lab.why_not():
        say(f"{far_lab.why_not()}: not measured")
        return []
    cases = []
    for system, profile in ((system, profile) for system in systems for profile in profiles):
        values = defaultdict(list)
        for one in play(system, profile, [IDLE, *LIMITS[system]] * runs, say):
            values[one.fault].append(one.seen.failed if one.fault == IDLE else one.seen.outage_persistent)
            values[f"{one.fault} refused"].append(one.refused)
            values["moved"].append(one.returned + (one.replaced and one.fault not in ("move", *ALONE)))
            values["lost"].append(one.seen.lost)
        for one in play(system, profile, ALONE * runs, say, followers=False):
            values[f"{one.fault} alone"].append(one.seen.outage_persistent)
        cases += [replace(case, runs=tuple(values[key])) for key, case in _cases(system, profile).items()]
    return cases
