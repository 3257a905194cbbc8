"""Reads the set (observe) and does single steps (apply). No decisions."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.reconcile import rest_after
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan import desired, plan
from osvc_ha.systems.mongo.plan.start import HANGS, NOWHERE, further, furthest, way
from osvc_ha.systems.mongo.plan.topology import primary
from osvc_ha.systems.mongo.state import Actual, Desired, Health, MemberView

from . import folder, handover, process, reconfig, seedlist, settings
from .process import find_process
from .reading import look
from .settings import in_force

__all__ = ["apply", "observe"]

POLL = 0.1
# The time-out of a second check. On a busy machine, TLS and the login alone can use up the time of the first.
BUSY_SECONDS = 6.0
WAITS = frozenset({"wait-ready", "settle"})
WAY_OUT = {
    Health.SILENT: HANGS,
    Health.DENIED: "name the right username and password_file, and with tls the right certificates",
}


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the whole set in one round. ObserveError when this node's own mongod is there but cannot be asked.

    Not when it hangs and a primary elsewhere answers: that one knows the set, and whoever keeps it right goes on from here.
    """
    wanted = desired(config, cluster, Verb.STOP)
    actual = look(config, wanted, host, parameters=not wanted.silent)
    if actual.here.health is Health.SILENT and not primary(actual, wanted):
        actual = look(config, wanted, host, own_seconds=BUSY_SECONDS)
    here = actual.here
    if here.health is Health.SILENT and primary(actual, wanted):
        return actual
    if here.health in WAY_OUT and not (here.health is Health.DENIED and here.initiated is False):
        raise ObserveError(f"mongod on {here.node}: {here.trouble}; {_stranger(config, here, host) or WAY_OUT[here.health]}")
    if not here.serves or here.set_name != config.replica_set:
        return actual
    tuning = settings.Parameters(wanted, host).observe(cluster.object(config.path))
    # While a node is silent, a takeover may wait for this check.
    own = {} if wanted.silent else in_force(wanted, host)
    return replace(actual, tuning=tuning, renewals=settings.renewals(wanted, host), in_force=own)


def _stranger(config: Config, here: MemberView, host: Host) -> str:
    """Return who has the port, where it is no mongod of ours; or ""."""
    ours = here.health is not Health.SILENT or not config.launch or find_process(config, host)
    return "" if ours else who_listens(config.port, host)


def settle(config: Config, step: Step, host: Host) -> None:
    """Check again, plan again and do that, until there is nothing left to do.

    ApplyError with what is left when nothing has come nearer for ``ready_timeout``: to copy much data takes hours, and would begin anew.
    """
    wanted: Desired = step.context
    best = NOWHERE
    give_up = host.monotonic() + config.ready_timeout
    while True:
        began = host.monotonic()
        actual = look(config, wanted, host)
        looked = host.monotonic() - began
        left = tuple(step for step in plan(actual, wanted) if not step.theirs)
        if not left:
            return
        refused = next((each for each in left if each.do == "resolve"), None)
        if refused is not None:
            process.take_back(wanted, actual.here, host)
            raise ApplyError(refused.why)
        if any(each.do == "launch" for each in left):
            process.refuse_crashed(config, host)
        words = _carry_out(config, tuple(each for each in left if each.do not in WAITS), host) or left[-1].why
        now = way(actual, wanted)
        if further(now, best):
            best = furthest(now, best)
            give_up = host.monotonic() + config.ready_timeout
        if host.monotonic() >= give_up:
            raise ApplyError(f"not ready within {config.ready_timeout:g} s: {words}")
        host.sleep(rest_after(looked, POLL))


def _carry_out(config: Config, steps: tuple[Step, ...], host: Host) -> str:
    """Return why a reconfig came to nothing, or "": the next check decides whether it is still wanted."""
    for step in steps:
        try:
            apply(config, step, host)
        except ApplyError as error:
            if step.do not in reconfig.DO:
                raise
            return str(error)
    return ""


Do = Callable[[Config, Step, Host], None]
DO: Mapping[str, Do] = {
    **folder.DO,
    **process.DO,
    **settings.DO,
    **reconfig.DO,
    **handover.DO,
    **seedlist.DO,
    **dict.fromkeys(WAITS, settle),
}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with mongod's own words."""
    do = DO.get(step.do)
    if do is None:
        raise ApplyError(f"{step.why}")
    do(config, step, host)
