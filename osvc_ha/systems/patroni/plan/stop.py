"""STOP and UNPROVISION. Pure.

A fast shutdown ends only when the replicas have all WAL, so a leader's stop is a switchover that loses nothing. Patroni then waits a
second before it frees its key. Once PostgreSQL has ended, that wait protects nothing, so Patroni is killed and the key freed here.
"""

from __future__ import annotations

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import DATA, STARTED
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.rendering import MARK

from .steps import heirs, release, resolve, step, stranger

OVERRIDE = "or set allow_stop_without_handover=true"


def stop(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    config = desired.config
    here = actual.answers.get(desired.local)
    if not (actual.pid or actual.postmaster or (here and not config.launch)):
        return ()
    leads = here is not None and here.primary and actual.stored.leader in (desired.local, "")
    able = [node for node in heirs(actual) if node in here.streaming and node in desired.staying] if here and actual.stored.leader else []
    # Those whose Patroni has ended were stopped in the same moment.
    staying = [node for node in desired.staying if node not in actual.closed]
    if not config.allow_stop_without_handover:
        if actual.paused:
            return resolve(f"Patroni is paused, and would not hand over; run {config.patronictl('resume')}, {OVERRIDE}", desired)
        if leads and staying and not able:
            why = "etcd has no majority" if actual.no_etcd else f"none of {' '.join(staying)} is ready"
            why = f"{desired.local} leads, and nobody can take over: {why}; fix that, {OVERRIDE}"
            return step("wait", "replica", why, desired, patience=config.handover_timeout)
    if not config.launch:
        return step("wait", "container", "the container's stop ends Patroni, which hands over", desired, theirs=True)
    if leads and able and not actual.paused:
        return _hand_over(" or ".join(able), actual, desired)
    return step("end", "patroni", "OpenSVC stops Patroni and PostgreSQL on this node", desired)


def _hand_over(to: str, actual: Actual, desired: Desired) -> Plan:
    settings = actual.given.settings
    # A Patroni that is killed runs no callback, and its watchdog resets the node.
    gently = "watchdog" in settings or "callbacks" in settings.get("postgresql", {})
    found = step("end" if gently else "end-at-once", "patroni", f"OpenSVC stops the leader, and {to} can take over", desired)
    found += release("PostgreSQL has ended", actual, desired)
    return _as_move(found, desired)


def switchover(actual: Actual, desired: Desired, to: str) -> Plan:
    """Plan a switchover by Patroni itself, which makes the old leader a replica. UnsafePlan when it is not possible."""
    config = desired.config
    here = actual.answers.get(desired.local)
    if actual.no_etcd:
        raise UnsafePlan(f"no majority of etcd answers ({actual.no_etcd}); start etcd first")
    if not (here and here.primary):
        return ()
    if not config.launch:
        raise UnsafePlan(f"with launch=false the container has Patroni's login; there, run {config.patronictl('switchover')}")
    if actual.paused:
        raise UnsafePlan(f"Patroni is paused; run {config.patronictl('resume')}")
    able = [node for node in heirs(actual) if node in here.streaming and node in desired.staying]
    if not able or (to and to not in able):
        then = f"choose {' or '.join(able)}" if able else f"see `osvc-ha status {config.path}`"
        raise UnsafePlan(f"{f'{to} is no' if to else 'there is no'} replica in sync that Patroni would promote; {then}")
    to = to or min(able, key=far_ones(able, actual.round_trips).__contains__)
    move = _as_move(step("switchover", to, f"Patroni makes {to} the leader, and {desired.local} a replica", desired), desired)
    if not actual.stored.is_synchronous or len(desired.scope) < 3:
        return move
    # Patroni promotes a named replica without comparing its WAL, also when the leader dies before it has sent the rest.
    before = step("wait-for-all", to, f"commits wait for all replicas, so that {to} has each of them", desired)
    after = step("wait-as-before", "replicas", "commits wait for as few replicas as before", desired, always=True)
    return before + move + after


def _as_move(found: Plan, desired: Desired) -> Plan:
    found += step("await", "leader", "wait until another member takes writes", desired)
    if desired.config.pooler_port:
        found = step("pause", "poolers", "their clients wait during the move", desired) + found
        found += step("resume", "poolers", "the move is over", desired, always=True)
    return step("checkpoint", desired.local, "the shutdown then has little left to write", desired) + found


def unprovision(actual: Actual, desired: Desired) -> Plan:
    """Plan the removal of a member.

    The last member deletes the cluster's keys: a later service of the same name would wait for ever for their leader.
    """
    config = desired.config
    why = "the service is unprovisioned"
    running = stop(actual, desired)
    if running:
        return running
    ours = any(text.startswith(MARK) for name, text in actual.files.items() if name != STARTED)
    unused = desired.last and set(actual.stored.members) <= set(actual.closed) and not stranger(actual, desired)
    if actual.stored.raw and unused and (ours or not config.launch or not actual.stored.is_begun):
        return step("clear", "keys", f"{why} on all nodes", desired)
    data = step("remove", DATA, f"{why}, and remove_data=true", desired) if config.remove_data and actual.disk.filled else ()
    return data + step("tidy", "files", why, desired) if ours else ()
