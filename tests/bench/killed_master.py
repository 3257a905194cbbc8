"""The Redis master is killed.

By SIGKILL, with the time limits of the service template: Sentinel's down-after is 5 s here, its failover-timeout 10 s, and HAProxy checks
every 200 ms. The follower of the master's node sees the process die, and asks a Sentinel at once.

Then with every follower killed before, in up to ten runs. Nobody asks, Sentinel waits for down-after, and only HAProxy's own checks are
left (*HAProxy alone*). Of that outage, 1 s passes until the elected Sentinel sees the chosen replica promoted, which it asks once a second.

- *Replicated writes lost*: of those that a replica held 0.1 s after the kill, and those that the new master acknowledged. Redis answers
  before it replicates, so no failover can bring back a write that no replica had; these are counted apart.
- *First write after +promoted-slave*: from that event of the elected Sentinel to the end of the first accepted write, on the slowest node.
- *Baseline*: a client of redis-py that asks the Sentinels itself, in the same failovers.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from promotions import Promotions
from stage import TEMPLATES, Say, Seen, cluster, make_ready, outages_over, settle, sleep_until, writers

from osvc_ha.admin.drill.ledger import Ledger
from osvc_ha.lab.load import KEY_PREFIX, Client, survivors, wait_flowing
from osvc_ha.lab.redis_lab import GROUP, Lab
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 20
ALONE_RUNS = 10
RATE = 200.0
BASELINE = "redis-py"
# Sentinel's leader ends a failover a second after +promoted-slave; what a new master that looks down sets off comes later still.
CALM_SECONDS = 5.0
OUTAGE_SECONDS = 0.5
DRAIN_SECONDS = 0.1
LOST = Case("master killed: replicated writes lost", "writes", (), 0, 0)
NEVER = Case("master killed: acknowledged writes that no replica had", "writes", ())
OUTAGES = Case("master killed: outages over 0.5 s of the worst client", "outages", (), 1, 1)
RECONNECTING = Case("master killed: outage, reconnecting clients", "s", (), 0.4, 0.8)
PERSISTENT = Case("master killed: outage, persistent clients", "s", (), 0.4, 0.8)
LOST_ALONE = Case("master killed, HAProxy alone: replicated writes lost", "writes", (), 0, 0)
OUTAGES_ALONE = Case("master killed, HAProxy alone: outages over 0.5 s of the worst client", "outages", (), 1, 1)
FIRST_ALONE = Case("master killed, HAProxy alone: first write after +promoted-slave, on every node", "s", (), 0.4, 0.8)
OUTAGE_ALONE = Case("master killed, HAProxy alone: outage, against a redis-py Sentinel client's", "s", (), 1.1)
FIGURES = (LOST, NEVER, OUTAGES, RECONNECTING, PERSISTENT, LOST_ALONE, OUTAGES_ALONE, FIRST_ALONE, OUTAGE_ALONE)


@dataclass(frozen=True)
class Failover:
    """One of them. never: acknowledged writes that were on no replica when the master died: no failover can bring them back.

    first: seconds from +promoted-slave to the first write that each node's reconnecting client had accepted. baseline: redis-py's outage.
    """

    seen: Seen
    never: int
    first: tuple[float, ...]
    baseline: float

    @property
    def lost(self) -> int:
        """Acknowledged writes that were on a replica, or written to the new master, and are gone."""
        return self.seen.lost - self.never

    @property
    def outages(self) -> int:
        """How often the unluckiest client was without a success for long."""
        return max(outages_over(each, OUTAGE_SECONDS) for each in self.seen.ledgers)

    def words(self) -> str:
        """One line of progress."""
        firsts = ", ".join(f"{seconds:.3f}" for seconds in self.first)
        return f"{self.seen.words()}; redis-py {self.baseline:.3f} s, {self.never} on no replica, first write after {firsts} s"


def measure(runs: int, say: Say) -> list[Case]:
    """First with every follower at work, then with every one killed."""
    with cluster(say, **TEMPLATES) as lab:
        for node in lab.nodes:
            lab.start_member_watch(node)
        lab.await_followed()
        asked = list(_failovers(lab, "asked", runs, say))
        for watcher in (*lab.member_watchers.values(), *lab.watchers.values()):
            watcher.kill()
        alone = list(_failovers(lab, "alone", min(runs, ALONE_RUNS), say))
    return [
        replace(LOST, runs=tuple(each.lost for each in asked)),
        replace(NEVER, runs=tuple(each.never for each in asked)),
        replace(OUTAGES, runs=tuple(each.outages for each in asked)),
        replace(RECONNECTING, runs=tuple(each.seen.outage(False) for each in asked)),
        replace(PERSISTENT, runs=tuple(each.seen.outage(True) for each in asked)),
        replace(LOST_ALONE, runs=tuple(each.lost for each in alone)),
        replace(OUTAGES_ALONE, runs=tuple(each.outages for each in alone)),
        replace(FIRST_ALONE, runs=tuple(max(each.first) for each in alone)),
        replace(OUTAGE_ALONE, runs=tuple(each.seen.outage(False) for each in alone), baseline=tuple(each.baseline for each in alone)),
    ]


def _failovers(lab: Lab, tag: str, runs: int, say: Say) -> Iterator[Failover]:
    for run in range(1, runs + 1):
        lab.await_settled()
        failover = _failover(lab, f"{tag}{run}")
        say(f"{tag} {run}/{runs}: {failover.words()}")
        yield failover


def _failover(lab: Lab, tag: str) -> Failover:
    clients = [*writers(lab, tag, RATE), _sentinel_client(lab, f"{tag}-{BASELINE}")]
    wait_flowing(clients)
    master = lab.await_master()
    with Promotions(lab) as promotions:
        lab.server(master).kill()
        killed = time.time()
        replicated = _on_replicas(lab, clients, master)
        lab.await_master(other_than=master)
        seen = settle(lab, clients, CALM_SECONDS)
    make_ready(lab, master)
    never = 0
    for each, gone in zip(seen.ledgers, seen.missing):
        before = {op.number for op in each.ops if op.at < killed}
        never += len((gone & before) - replicated[each.client])
    *ours, baseline = seen.ledgers
    first = tuple(_first_after(each, killed) - promotions.first() for each in ours if not each.persistent)
    return Failover(replace(seen, ledgers=tuple(ours)), never, first, baseline.outage)


def _on_replicas(lab: Lab, clients: list[Client], master: str) -> dict[str, frozenset[int]]:
    """What at least one replica holds, per client. Replicas have had time to read what the dead master had sent."""
    sleep_until(time.time() + DRAIN_SECONDS)
    held = [survivors(clients, address, lab.redis_port) for node, address in lab.addresses.items() if node != master]
    return {client.name: frozenset().union(*(each[client.name] for each in held)) for client in clients}


def _first_after(ledger: Ledger, killed: float) -> float:
    """When the first write that began after the old master was gone was answered: only the new one can have."""
    moment = ledger.first_ok_after(killed)
    if moment is None:
        raise ApplyError(f"{ledger.client}: never wrote again")
    return moment


def _sentinel_client(lab: Lab, name: str) -> Client:
    records = lab.run.directory / f"client-{name}.ops"
    records.touch()
    key = KEY_PREFIX + name
    peers = [f"{address}:{lab.sentinel_port}" for address in lab.addresses.values()]
    program = Path(__file__).with_name("sentinel_writer.py")
    argv = [sys.executable, str(program), str(records), key, GROUP, str(RATE), *peers]
    return Client(name, True, True, key, records, lab.run.start(f"client {name}", argv, held=True))
