"""Who starts first, while etcd does not know the cluster: a new service, imported data, or an etcd that was lost. Pure.

Each start writes into etcd what its node has. When all have, the node with the newest data goes first; if none has any, whoever sees
that. A person can name it instead. Nodes with other data wait until it leads. Empty ones need not: their Patroni only waits to copy.
"""

from __future__ import annotations

from collections.abc import Mapping

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import DATA
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import FIRST, HAS, INITIALIZE, RESTORE, Position

from .steps import change, resolve, step


def first(actual: Actual, desired: Desired) -> Plan:
    """What has to happen before Patroni is launched here."""
    stored, local, own = actual.stored, desired.local, actual.disk.position
    if stored.is_begun:
        return ()
    chosen, said = stored.raw.get(FIRST, ""), stored.positions
    if chosen == local:
        return _go_first(actual, desired)
    if said.get(local) != own:
        return change(HAS + local, own.text, f"etcd does not know the cluster; tell the others that {local} has {own}", actual, desired)
    # A new database overwrites nothing, so it need not wait for nodes that wait for it.
    missing = [node for node in desired.scope if node not in said and (own.system or node not in desired.waiting)]
    best = chosen or ("" if missing else newest(said, desired))
    if best == local:
        return change(FIRST, local, f"{local} starts first: {listed(said)}", actual, desired)
    if not own.system:
        return ()
    why = f"etcd does not know this cluster, and older data must not lead ({listed(said)}); "
    choose = f"name the node with the newest data: `osvc-ha patroni choose NODE --service {desired.config.path}`"
    why += f"start {best} first" if best else f"start {' '.join(missing)} too, or {choose}" if missing else choose
    if not set([best] if best else missing) & set(desired.staying):
        return resolve(why, desired)
    return step("wait", "first leader", why, desired, patience=desired.config.ready_timeout)


def newest(said: Mapping[str, Position], desired: Desired) -> str:
    """The node that has all acknowledged commits; "" when that is not proven.

    A higher timeline wins over more WAL: what a deposed leader wrote after the fork, no replica has confirmed.
    """
    filled = {node: said[node] for node in desired.scope if node in said and said[node].system}
    if len(filled) > 1 and (len({one.system for one in filled.values()}) > 1 or not all(one.lsn for one in filled.values())):
        return ""
    best = max(filled, key=filled.__getitem__, default=desired.local)
    # Two primaries on one timeline are copies that went separate ways.
    rivals = {one.lsn for one in filled.values() if one.primary and one.timeline == filled[best].timeline}
    return best if len(rivals) < 2 else ""


def listed(said: Mapping[str, Position]) -> str:
    """For a message."""
    return "; ".join(f"{node} has {one}" for node, one in sorted(said.items()))


def _go_first(actual: Actual, desired: Desired) -> Plan:
    """Only this node may bootstrap, and its Patroni does not run. So an empty key `initialize` is left from an interrupted try."""
    stored = actual.stored
    if stored.raw.get(INITIALIZE) == "":
        why = "an earlier bootstrap was interrupted"
        if actual.disk.filled and stored.positions.get(desired.local) == Position():
            return step("set-aside", DATA, why, desired)
        return change(INITIALIZE, None, why, actual, desired)
    if not actual.disk.filled and RESTORE not in stored.raw and any(one.system for one in stored.positions.values()):
        return resolve(f"{desired.local} was chosen to start first, and has no data ({listed(stored.positions)}); choose another", desired)
    return ()
