"""Plans for PgBouncer. It knows no leader: it connects to its node's listener, and that follows the leader. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Step, Verb

from .config import LOG, Config
from .state import MARK, PREPARED, PREPARES, Actual, Desired, files, pooling


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the desired state: PgBouncer listens at this node's address."""
    return Desired(verb, config, address_of(cluster.node(cluster.local), cluster.resolved) if cluster.objects else "")


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps of each verb."""
    if desired.verb is Verb.START or (desired.verb is Verb.FOLLOW and actual.pid):
        return tuple(_run(actual, desired))
    if desired.verb not in (Verb.STOP, Verb.UNPROVISION):
        return ()
    end = (Step("end", "pgbouncer", "OpenSVC stops PgBouncer on this node"),) if actual.pid else ()
    ours = [name for name, text in actual.files.items() if text.startswith(MARK) and desired.verb is Verb.UNPROVISION]
    return (*end, *(Step("remove", name, "the service is unprovisioned") for name in ours))


def _run(actual: Actual, desired: Desired) -> Iterator[Step]:
    if actual.unfit and not actual.pid:
        yield Step("resolve", "password_file", actual.unfit)
    for name, text in files(actual, desired).items() if not actual.unfit else ():
        file = desired.config.file(name)
        there = actual.files.get(name, MARK)
        if not there.startswith(MARK):
            yield Step("resolve", name, f"{file} was not written by osvc_ha, so it stays; move it, or set the keyword directory")
        elif there != text:
            yield Step("write", name, f"{file} differs from the keywords", payload=text)
    if not actual.pid:
        yield Step("launch", "pgbouncer", "PgBouncer does not run", context=desired)
    elif actual.silent and desired.verb is Verb.START:
        yield Step("await", "pgbouncer", f"PgBouncer does not answer: {actual.silent}", context=desired)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan without a password, or over files of somebody else."""
    refuse_unresolved("pgbouncer", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the warnings. A database that is down is its own service's trouble, so here it is a warning only."""
    behind = actual.no_server and f"PostgreSQL does not answer at server_port={desired.config.server_port}: {actual.no_server}"
    found = (actual.unfit, behind, _unprepared(actual, desired.config), *_not_in_force(actual, desired.config))
    return tuple(filter(None, found)) if actual.pid else ()


def _not_in_force(actual: Actual, config: Config) -> Iterator[str]:
    """A reload skips the settings that need a restart, and ends at one that PgBouncer does not know."""
    for name, value in pooling(actual.version, config).items() if actual.in_force else ():
        if name not in actual.in_force:
            yield f"options: PgBouncer has no setting {name}, so its next start would fail; correct the name"
        elif not _is_same(str(value), actual.in_force[name]):
            yield (
                f"PgBouncer runs with {name}={actual.in_force[name]} instead of {value}; "
                f"if {config.file(LOG)} names no mistake, stop and start this instance"
            )


def _is_same(written: str, shown: str) -> bool:
    """The console respells numbers, and shows the octal mode of a file in decimal."""
    try:
        return float(shown) == float(written) or (written.startswith("0") and int(shown) == int(written, 8))
    except ValueError:
        return written.lower() == shown.lower()


def _unprepared(actual: Actual, config: Config) -> str:
    """Most drivers prepare statements without being asked to."""
    mode = pooling(actual.version, config)["pool_mode"]
    if not () < actual.version < PREPARES or mode == "session" or f"{PREPARED}=0" in config.options:
        return ""
    return (
        f"PgBouncer {'.'.join(map(str, actual.version))} with pool_mode={mode} fails clients that use prepared statements; "
        f"install 1.21 or later, or set pool_mode=auto; if no client uses them, add {PREPARED}=0 to options"
    )
