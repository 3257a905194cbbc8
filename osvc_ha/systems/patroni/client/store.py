"""The cluster's keys in etcd, and where etcd's own leader is."""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.etcd_api import ROOT, Keys, Refused, call, is_let_in, log_in
from osvc_ha.machine.http_api import Api, Login
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Step, Verb
from osvc_ha.planner.values import Tls
from osvc_ha.systems.patroni.state import Desired, Given
from osvc_ha.systems.patroni.state.keys import LEADER

from .given import read_given

LOG = logging.getLogger("osvc_ha.patroni")
# A write waits for the disks of a majority.
SECONDS = 3.0


def keys_of(desired: Desired, given: Given, prefix: str = "") -> Keys:
    """This node's member is asked first."""
    nodes = sorted(desired.etcd.keys() - set(desired.silent), key=lambda node: (node != desired.local, node in desired.dead, node))
    return Keys((_member(desired, node, given.etcd_root) for node in nodes), prefix or given.prefix(desired.config))


def is_barred(desired: Desired, given: Given, keys: Keys) -> bool:
    """Does etcd refuse Patroni's user? keys: they have just been read, so their first member answers."""
    member = keys.members[0]._replace(login=Login(*given.derive_etcd_login(desired.config).values()))
    try:
        log_in(member)
        return not is_let_in(member, given.prefix(desired.config))
    except ObserveError as error:
        return isinstance(error, Refused)


def open_keys(desired: Desired, host: Host) -> Keys:
    """Do the same, where the settings are not read yet."""
    return keys_of(desired, read_given(desired.config, host))


def first_contact(desired: Desired) -> dict[str, str]:
    """Return the variables for a Patroni that starts while the etcd member of its node is down.

    patroni.yml names that member first, and Patroni ends if its first request fails.
    """
    if desired.local not in desired.etcd or _status(desired, desired.local):
        return {}
    others = sorted(desired.etcd.keys() - {desired.local}, key=lambda node: (node in (*desired.dead, *desired.silent), node))
    first = next((node for node in others if _status(desired, node)), desired.local)
    return {"PATRONI_ETCD3_HOSTS": json.dumps([desired.etcd[node] for node in dict.fromkeys((first, desired.local, *others))])}


def _member(desired: Desired, node: str, root: str = "") -> Api:
    config = desired.config
    login = Login(ROOT, root) if root else None
    return Api(f"http{'s' if config.etcd_ca else ''}://{desired.etcd[node]}", Tls(config.etcd_ca, config.etcd_cert), SECONDS, login)


def _status(desired: Desired, node: str) -> dict[str, Any]:
    with suppress(ObserveError):
        reported = call(_member(desired, node), "maintenance/status")
        return {**reported, **reported.get("header", {})}
    return {}


def heir(desired: Desired, given: Given) -> str:
    """Return the node that should lead etcd, if etcd's leader is on this node or on a far one; else "".

    That is a near node where no database has its leader. Each write of an election goes through etcd's leader.
    """
    others = [node for node in desired.etcd if node not in (desired.local, *desired.dead, *desired.silent)]
    if not others or desired.local not in desired.etcd:
        return ""
    far = far_ones(others, distance.measured(desired.addresses))
    misplaced = _leader_among(desired, (desired.local, *far))
    if not misplaced:
        return ""
    with suppress(ObserveError):
        every = keys_of(desired, given, given.prefix(desired.config).rpartition(f"{desired.config.scope}/")[0]).read()
        leaders = {node for key, node in every.items() if key.endswith(f"/{LEADER}")}
        candidates = sorted((node for node in others if node not in leaders), key=far.__contains__)
        if misplaced in far:
            # Leaders on several nodes disagree on what is far, and would push etcd's leader back and forth.
            candidates = [node for node in candidates if node not in far and leaders == {desired.local}]
        statuses = ((node, _status(desired, node)) for node in candidates)
        return next((node for node, status in statuses if status.get("leader") and not status.get("isLearner")), "")
    return ""


def _leader_among(desired: Desired, nodes: Iterable[str]) -> str:
    statuses = ((node, _status(desired, node)) for node in nodes)
    return next((node for node, status in statuses if status.get("leader") and status["leader"] == status.get("member_id")), "")


def _move(desired: Desired, step: Step, host: Host) -> None:
    if leader := _leader_among(desired, (desired.local, *(desired.etcd.keys() - {desired.local, step.on}))):
        member = _member(desired, leader, read_given(desired.config, host).etcd_root)
        call(member, "maintenance/transfer-leadership", targetID=_status(desired, step.on).get("member_id", 0))


def _change(desired: Desired, step: Step, host: Host) -> None:
    old, new, *touched = json.loads(step.payload)
    # A silent leader may still live (plan/follow.py).
    revokes = step.on == LEADER and new is None and old in desired.silent
    try:
        open_keys(desired, host).change(step.on, old, new, *touched, revokes=revokes)
    except ObserveError as error:
        if desired.verb is not Verb.STOP:
            raise
        # The servers have ended, so the stop has succeeded.
        LOG.warning("the leader key stays until its ttl ends: %s", error)


def _clear(desired: Desired, step: Step, host: Host) -> None:
    given = read_given(desired.config, host)
    keys = keys_of(desired, given)
    if step.on == "keys" and given.etcd_root:
        keys.remove_user(given.prefix(desired.config))
    keys.clear("" if step.on == "keys" else step.on)


def _admit(desired: Desired, step: Step, host: Host) -> None:
    given = read_given(desired.config, host)
    keys = keys_of(desired, given)
    try:
        log_in(keys.members[0])
    except Refused as error:
        raise ApplyError(f"etcd_root={desired.config.etcd_root}: {error}; give {desired.config.etcd} logins=true, and start it") from error
    except ObserveError:
        # Another member of etcd may answer.
        pass
    keys.admit_user(Login(*given.derive_etcd_login(desired.config).values()))


DO = {"set": _change, "delete": _change, "clear": _clear, "move-etcd": _move, "admit": _admit}
