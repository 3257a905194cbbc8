"""Reads the group (observe, observe_authority) and does single steps (apply). No decisions."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.daemon import Refused
from osvc_ha.machine.port_holders import pid_at
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step, Verb
from osvc_ha.plugins.sentinel.haproxy_push import backends_of
from osvc_ha.plugins.sentinel.listeners import make_group_id
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan import desired
from osvc_ha.systems.redis.plan.priority import needs_ages
from osvc_ha.systems.redis.plan.status import behind
from osvc_ha.systems.redis.state import Actual, Desired, Proxy

from . import ages, directives, folders, process, renewal, settings, switching, takeover
from .directives import read_back
from .log import replication_errors
from .peers import server_peer
from .process import known_strangers, refuse_unheard
from .reading import observe_authority, observe_group

__all__ = ["apply", "proxies", "observe", "observe_authority"]


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the whole group in one round. ObserveError when this node's own processes are there but cannot be asked."""
    wanted = desired(config, cluster, Verb.FOLLOW)
    actual = observe_group(config, wanted.local, wanted.addresses, host, wanted.dead, wanted.silent)
    if needs_ages(actual):
        actual = ages.add_ages(actual, wanted, host)
    logged = replication_errors(folders.server_directory(config)) if behind(actual) else ()
    disk = replace(folders.disk(config, host), logged=logged, former=tuple(process.former_addresses(wanted, host)))
    found = replace(actual, disk=disk, proxies=proxies(config, host))
    at = wanted.addresses[wanted.local]
    refuse_unheard(config, found, at, cluster, host)
    if found.here.answers and not found.strangers(config):
        tuning = directives.Directives(wanted, host).observe(cluster.object(config.path))
        found = replace(found, tuning=tuning, renewals=tuple(renewal.renewals(wanted, host)))
        # While a node is silent, a takeover may wait for this check.
        found = found if wanted.silent else replace(found, read_back=read_back(found, wanted, host))
    found = _with_pids(config, found, at, host) if config.in_container else found
    return known_strangers(config, found, at, cluster, host) if config.launch else found


def _with_pids(config: Config, actual: Actual, at: str, host: Host) -> Actual:
    """With the pids of this node, also for servers in containers."""
    here = actual.here
    watcher = actual.watcher
    here = replace(here, pid=here.pid and pid_at(at, config.port, host))
    watcher = replace(watcher, pid=watcher.pid and pid_at(at, config.sentinel_port, host))
    return replace(actual, servers={**actual.servers, here.node: here}, sentinels={**actual.sentinels, watcher.node: watcher})


def proxies(config: Config, host: Host) -> tuple[Proxy, ...]:
    """Return the HAProxies of this node that answer."""
    found = []
    for socket in config.haproxy_sockets:
        try:
            found.append(Proxy(socket, tuple(backends_of(host, socket, make_group_id(config.path, config.group)))))
        except ObserveError:
            # HAProxy's own checks do without us; that it is down is its own resource's status.
            continue
    return tuple(found)


Do = Callable[[Config, Step, Host], None]
DO: Mapping[str, Do] = {**ages.DO, **directives.DO, **folders.DO, **process.DO, **renewal.DO, **settings.DO, **switching.DO, **takeover.DO}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with the failing program's words."""
    do = DO.get(step.do)
    if do is None:
        raise ApplyError(f"{step.why}")
    wanted = step.context
    if not (isinstance(wanted, Desired) and wanted.launches):
        do(config, step, host)
        return
    try:
        _do_launching(do, wanted, step, host)
    except Refused:
        # The refusal is the error, also when a process cannot be ended.
        with contextlib.suppress(ApplyError):
            process.take_back(wanted, host)
        raise


def _do_launching(do: Do, wanted: Desired, step: Step, host: Host) -> None:
    """A setting that fails because the new server has ended is only the symptom."""
    try:
        do(wanted.config, step, host)
    except ApplyError:
        at = wanted.server_at(wanted.local)
        if step.do.startswith("set-") and step.arg("at") == at and not process.listens(server_peer(wanted.config, at, host)):
            process.refuse_ended(wanted.config, "server", host)
        raise
