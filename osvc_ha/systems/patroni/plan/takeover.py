"""TAKEOVER: a process of this node has died, or the leader's node is silent. Pure.

- *PostgreSQL has died.* Patroni would see it at its next look, so it is woken.
- *Patroni has died.* Nobody renews its key or answers the listeners' checks, so it is started again. It finds its role in etcd.
- *Both have died on the leader.* This node takes no more writes, which is what the ttl would prove 20 s later. So its key is freed, as
  after a clean stop. Only in synchronous mode: otherwise its disk may have acknowledged commits that no replica has.
- *The leader's node is silent for a majority* (node_silence). It may live, cut off. Its commits wait for a replica that
  it cannot reach, and it must write to etcd before it stops waiting, which it cannot do either. So it acknowledges nothing, and its
  key can be freed. The price: until it demotes itself, clients on its side read old data while the new leader takes writes.

A leader that returns within its ttl still has its lease, and for a moment an old view of etcd. It finds no replica, says so in the key
`sync`, and then commits alone. Patroni writes that key only over the revision that it knows. So the transaction that frees the leader key
gives `sync` a new revision: a view that still shows the old leader can change nothing.

The key is deleted only if it still names the same node, so it does no harm when two followers ask.
"""

from __future__ import annotations

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import STARTED
from osvc_ha.systems.patroni.state import Actual, Desired

from .steps import RACE_SECONDS, heirs, release, step, stranger


def takeover(actual: Actual, desired: Desired) -> Plan:
    """The next steps."""
    leader, here = actual.stored.leader, actual.answers.get(desired.local)
    if actual.paused:
        return ()
    if leader in desired.silent and leader in desired.dead and desired.config.node_silence and _is_replaceable(actual):
        return release(f"{leader} is silent for a majority, and its commits wait for {' or '.join(heirs(actual))}", actual, desired)
    if STARTED in actual.files and leader == desired.local and not actual.postmaster and here and here.state in ("running", "unknown"):
        return step("wake", "patroni", "PostgreSQL has died, and Patroni has not noticed yet", desired, patience=RACE_SECONDS)
    return revive(actual, desired)


def revive(actual: Actual, desired: Desired) -> Plan:
    """Start a Patroni again that has died. A stop removes STARTED first."""
    if actual.pid or STARTED not in actual.files or not desired.restarts or not actual.stored.is_begun or stranger(actual, desired):
        return ()
    again = step("launch", "patroni", "Patroni has died, and OpenSVC runs this service here", desired)
    if actual.stored.leader == desired.local and not actual.postmaster and _is_replaceable(actual):
        # A Patroni that starts takes the CPU, and its REST port keeps the election waiting.
        wait = step("await", "leader", "the others elect first", desired, args=(("seconds", "0.8"),))
        return release("Patroni and PostgreSQL have both died on the leader", actual, desired) + wait + again
    return again


def _is_replaceable(actual: Actual) -> bool:
    return actual.stored.is_synchronous and bool(heirs(actual))
