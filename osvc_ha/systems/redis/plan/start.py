"""START: this node's instance joins the group. Pure. The package's own text has the theory."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.redis.state import Actual, Desired, Health

from . import provision
from .priority import plan_priority
from .roles import Move, Part, named_master, part, related
from .settings import bound_quorum, bound_users, monitor_step, sentinel_drift, sentinel_logins, server_drift, server_login
from .status import missing, unready
from .steps import at_sentinel, at_server, group_step, resolve

PARKED = "; it is started as a replica without a master, so that no data is lost"


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps by which this node's instance joins and gets ready; empty when a failover would work now."""
    absent = (what for what, server in (("server", actual.here), ("sentinel", actual.watcher)) if server.health is Health.ABSENT)
    launches = tuple(absent) if desired.config.launch else ()
    desired = replace(desired, related=related(actual, desired), history=actual.disk.history, launches=launches)
    alien = _describe_taken_port(actual, desired) or provision.hindrance(actual)
    if alien:
        return (resolve(desired, alien),)
    role = part(actual, desired)
    if role.move is Move.REFUSE:
        return (resolve(desired, role.why),)
    # A replica must announce the right address before it connects to its master.
    settings = (*plan_priority(actual, desired), *server_drift(actual.here, desired), *_own_login(actual, desired))
    watcher = tuple(_watcher(actual, desired))
    server = tuple(_server(actual, desired))
    # A Sentinel takes any group of this name that it hears for its own. So where the group may not replace this node's data, the server
    # starts and shows that data before the Sentinel starts.
    late = not desired.related and actual.disk.has_data and bool(actual.masters())
    begin = (*server, *settings, *_join(role, actual, desired)) if late else (*watcher, *server, *settings, *_join(role, actual, desired))
    steps = (
        *provision.plan(actual, desired),
        *begin,
        *(watcher if late else ()),
        *_watch(role, actual, desired),
        *_sentinel_settings(actual, desired),
        *bound_users(actual, desired),
    )
    if not steps and not unready(actual, desired):
        return ()
    lacking = missing(actual, desired)
    why = "wait until a failover would work" + (f": {lacking[0]}" if lacking else "")
    wait = replace(group_step("wait-ready", desired.config.group, why, desired), patience=desired.config.ready_timeout)
    # Whichever step is refused has to know what this start has launched.
    return tuple(replace(step, context=desired) for step in (*steps, wait))


def _describe_taken_port(actual: Actual, desired: Desired) -> str:
    config = desired.config
    strange = actual.strangers(desired.config)
    for what, program, port, process in (
        ("server", "redis-server", config.port, actual.here),
        ("sentinel", "Sentinel", config.sentinel_port, actual.watcher),
    ):
        if what in strange:
            free = process.holder.partition("; ")[2] or f"stop that {program}"
            return (
                f"port {port} on {actual.local} is used by a {program} that does not belong to {config.path}: its configuration is "
                f"{strange[what]}, not a file in {config.directory}; choose another port, set launch=false if something else starts Redis "
                f"for this service, or {free}"
            )
    return ""


def _watcher(actual: Actual, desired: Desired) -> Iterator[Step]:
    if actual.watcher.health is Health.ABSENT:
        yield _run("sentinel", actual, desired)


def _server(actual: Actual, desired: Desired) -> Iterator[Step]:
    node = actual.local
    if actual.here.health is Health.ABSENT:
        if _reborn(actual, desired):
            why = f"{node} has lost its data; wait until the Sentinels have made another node the master"
            yield group_step("wait-deposed", node, why, desired)
        yield _run("server", actual, desired)


def _run(what: str, actual: Actual, desired: Desired) -> Step:
    node = actual.local
    at = at_server(desired, node) if what == "server" else at_sentinel(desired, node)
    program = "redis-server" if what == "server" else "Sentinel"
    if desired.config.launch:
        at += desired.at_start if what == "server" else ()
        return Step(f"launch-{what}", node, f"{program} is not running on {node}" + (PARKED if what == "server" else ""), at)
    return Step(f"wait-{what}", node, f"wait for {program} on {node}, which OpenSVC or a container starts", at)


def _reborn(actual: Actual, desired: Desired) -> bool:
    """The Sentinels report this node as the master, but its disk is empty and a peer has data: starting it now would stop the failover."""
    holders = [server for server in actual.servers.values() if server.answers and server.keys > 0]
    return bool(holders) and not actual.disk.has_data and named_master(actual, desired) == actual.local


def _join(role: Part, actual: Actual, desired: Desired) -> Iterator[Step]:
    here = actual.here
    right = here.answers and (here.role == "master" if role.move is Move.LEAD else here.master == role.master)
    if role.move is Move.WAIT and here.answers and here.role == "slave":
        right = here.master in actual.masters()
    elif role.move is Move.WAIT and here.answers and len(actual.masters()) > 1:
        right = False
    if not right:
        does = "waits for" if role.move is Move.WAIT else "takes"
        yield group_step("join", actual.local, f"{actual.local} {does} its role: {role.why}", desired)


def _watch(role: Part, actual: Actual, desired: Desired) -> Iterator[Step]:
    sentinel = actual.watcher
    master = actual.local if role.move is Move.LEAD else role.master
    if not sentinel.monitors and not (sentinel.health is Health.ABSENT and actual.disk.remembers):
        yield monitor_step(sentinel, desired, f"the Sentinel on {actual.local} does not monitor {desired.config.group}")
    elif master and sentinel.speaks and sentinel.master != master:
        yield monitor_step(sentinel, desired, f"the Sentinel on {actual.local} reports {sentinel.master} as the master, not {master}")


def _sentinel_settings(actual: Actual, desired: Desired) -> Iterator[Step]:
    if actual.watcher.speaks:
        yield from sentinel_drift(actual.watcher, desired, bound_quorum(actual.watcher, desired))
    yield from sentinel_logins(actual, desired)


def _own_login(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Always for a server that starts from an existing configuration: a person may have written it."""
    unknown = actual.here.health is Health.ABSENT and actual.disk.server_config and bool(desired.config.password_file)
    yield from server_login(replace(actual.here, logs_in=actual.here.logs_in and not unknown), desired)
