"""Makes each commit wait for all replicas during a switchover, and takes that back. plan/stop.py says why."""

from __future__ import annotations

import json

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.daemon import POLL
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.patroni.state import Desired
from osvc_ha.systems.patroni.state.keys import CONFIG, CONFIRMING, CONFIRMING_NOW, COUNT_BEFORE, Stored

from .members import login, patch_config
from .store import open_keys

COUNT = "synchronous_node_count"
# Patroni reads its configuration, reloads PostgreSQL, and writes the key `sync`.
ROUND_TRIPS = 10
# It writes to no table. Its commit waits until the replicas have all earlier ones too.
COMMIT = "SET synchronous_commit = on; SELECT pg_logical_emit_message(true, 'osvc_ha', '')"


def _wait_for_all(desired: Desired, step: Step, host: Host) -> None:
    """Return when the chosen replica has every acknowledged commit, and no further one is acknowledged without it."""
    config = desired.config
    keys = open_keys(desired, host)
    stored = Stored(keys.read())
    keys.put(CONFIRMING_NOW, desired.local, int(2 * config.handover_timeout + config.stop_timeout))
    if COUNT_BEFORE not in stored.raw:
        keys.put(COUNT_BEFORE, json.dumps(stored.document(CONFIG).get(COUNT)))
    patch_config(desired, {COUNT: len(desired.scope) - 1}, host)

    def is_awaited() -> bool:
        now = Stored(keys.read())
        return step.on in now.standbys and not now.document("sync").get("quorum")

    seconds = distance.allow(config.handover_timeout, ROUND_TRIPS, *desired.addresses.values())
    remedy = f"{desired.local} still leads; see `osvc-ha status {config.path}`, and repeat this"
    if not host.wait(is_awaited, seconds, 2 * POLL):
        raise ApplyError(f"commits do not wait for {step.on} after {seconds:g} s, so {remedy}")
    try:
        login(config, host).ask(desired.addresses[desired.local], config.port, COMMIT, host, config.handover_timeout)
    except ApplyError as error:
        raise ApplyError(f"a replica has not confirmed the last commits ({error}), so {remedy}") from error


def _wait_as_before(desired: Desired, step: Step, host: Host) -> None:
    keys = open_keys(desired, host)
    before = keys.read().get(COUNT_BEFORE)
    if before is not None:
        patch_config(desired, {COUNT: json.loads(before)}, host)
    keys.clear(CONFIRMING)


DO = {"wait-for-all": _wait_for_all, "wait-as-before": _wait_as_before}
