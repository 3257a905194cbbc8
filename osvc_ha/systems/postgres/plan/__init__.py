"""Plans for one PostgreSQL server on a volume that fails over.

What the plans rest on:

1. *One postmaster in a data directory, whatever its files say.* postmaster.pid moves with the volume: here, its pid may belong to another
   program or another server. So the processes decide (state/processes.py): a postmaster runs when a process named postgres works in this
   directory. PostgreSQL's own lock stays in force: the file is removed only where PostgreSQL would refuse by mistake, because another
   process has that pid now, and never while any process works in the directory.
2. *Nothing is created or started on an empty mount point.* Where the keyword ``mount`` names the volume, the mount proves that this node
   has it (a DRBD Secondary cannot be mounted). START never creates a data directory: a volume that is unexpectedly empty means lost data,
   not a new database. PROVISION creates it under another name, and renames it when it is complete.
3. *Up means: PostgreSQL answers queries and accepts writes.* A server in recovery is a warning with its progress. A server that would
   become a standby (standby.signal) would stay one, so it is not started.
4. *STOP always ends the server*, because the volume is unmounted next: a fast stop (sessions are cut, all data is written), then an
   immediate one (the next start recovers), then SIGKILL, each after the time of the one before. It needs neither the disk nor an answer of
   the server.
5. *What only a person can decide is refused with the command to run.* What a dead server left behind never blocks a start.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state import Actual, Desired, Folder, Kind

from .refusals import missing, refused
from .status import facts, locale_words, notes, waiting

# STOP: the server always ends, because the volume is unmounted next.


def plan_stop(actual: Actual, desired: Desired) -> Plan:
    """End the postmaster, or what a dead one left running."""
    where = desired.config.directory
    if actual.postmaster:
        words = f"stop PostgreSQL on {actual.node}: a fast stop, and after {desired.config.stop_timeout:g} s an immediate one"
        return (Step("stop", where, words),)
    if actual.orphans:
        return (end_orphans(actual, desired),)
    return ()


def end_orphans(actual: Actual, desired: Desired) -> Step:
    """End the processes that a dead postmaster left running."""
    pids = " ".join(map(str, actual.orphans))
    return Step("end-orphans", desired.config.directory, f"the postmaster is dead, but its processes {pids} still run")


# START: remove what a dead server left behind, and start PostgreSQL.


def plan_start(actual: Actual, desired: Desired) -> Plan:
    """Start the server, or wait for the one that runs; empty when it accepts writes."""
    where = desired.config.directory
    if actual.postmaster:
        return _running(actual, desired)
    lacks = missing(actual, desired)
    if lacks:
        # No refusal: the volume's own resource may be about to start.
        return (Step("missing", where, lacks),)
    why = refused(actual, desired)
    if why:
        return (Step("resolve", where, why),)
    return (*_clear(actual, desired), Step("launch", where, _launch_words(actual)))


def _running(actual: Actual, desired: Desired) -> Plan:
    where = desired.config.directory
    port = actual.noted.port
    if port not in (0, desired.config.port):
        words = f"PostgreSQL runs on port {port}, but the keyword port is {desired.config.port}; stop and start the service to change it"
        return (Step("resolve", where, words),)
    if actual.serves:
        return ()
    if actual.elsewhere:
        return (Step("resolve", where, _elsewhere_words(actual, desired)),)
    if actual.answer.kind is Kind.LOCALE:
        return (Step("resolve", where, locale_words(actual.answer.words, desired.config.database, actual.node)),)
    if actual.directory.standby:
        return (Step("resolve", where, refused(actual, desired)),)
    if actual.noted.phase == "stopping":
        return (
            Step("await-end", where, f"PostgreSQL (process {actual.postmaster}) is shutting down"),
            Step("launch", where, _launch_words(actual)),
        )
    # After this time a start succeeds while the recovery goes on: if it failed, the agent would stop the server, and the recovery begin
    # again.
    patient = actual.recovers and actual.age >= desired.config.longest_wait
    return (Step("wait", where, waiting(actual), theirs=patient),)


def _elsewhere_words(actual: Actual, desired: Desired) -> str:
    return (
        f"PostgreSQL (process {actual.postmaster}) serves {actual.elsewhere}, not {desired.config.directory}, so new data stays on "
        f"{actual.node} when the volume moves; stop the service, copy the newer data to the volume, and comment out data_directory in "
        "postgresql.conf"
    )


def _clear(actual: Actual, desired: Desired) -> Plan:
    steps = []
    config = desired.config
    machine = actual.machine
    if actual.orphans:
        steps.append(end_orphans(actual, desired))
    noted = actual.directory.pid_file
    if noted is not None and (machine.taken or not noted.pid):
        pid = str(noted.pid)
        named = f"names process {pid}, which is {machine.taken} here" if noted.pid else "names no process"
        words = f"remove postmaster.pid, which a crash or another node left behind: it {named}"
        steps.append(Step("remove-pid-file", f"{config.directory}/postmaster.pid", words, (("pid", pid),)))
    if machine.lock:
        steps.append(
            Step(
                "remove-lock", f"{config.socket}.lock", f"remove the lock file of the socket, which a crash left behind: it {machine.lock}"
            )
        )
    return tuple(steps)


def _launch_words(actual: Actual) -> str:
    after = "; it was not shut down cleanly and recovers first" if actual.directory.pid_file is not None else ""
    return f"start PostgreSQL {actual.directory.major} on {actual.node}{after}"


def asks_machine(actual: Actual) -> bool:
    """Does the plan depend on programs, ports and locks? Not while a server runs, nor without data to start one on."""
    return actual.answer.kind is Kind.NOBODY and actual.directory.mounted and actual.directory.folder is not Folder.UNKNOWN


# PROVISION creates the data directory; UNPROVISION stops the server, and removes the data with remove_data=true.


def plan_provision(actual: Actual, desired: Desired) -> Plan:
    """Return a new data directory, if the volume is mounted and has none."""
    found = actual.directory
    config = desired.config
    # Another node has the volume: there is nothing to provision here.
    if not found.mounted or found.folder is Folder.CLUSTER or actual.postmaster:
        return ()
    if found.folder in (Folder.FOREIGN, Folder.UNKNOWN):
        return (Step("resolve", config.directory, missing(actual, desired)),)
    if actual.machine.trouble or actual.machine.uid < 0:
        return (Step("resolve", config.directory, actual.machine.trouble or f"{actual.node} has no account {config.user}; create it"),)
    if actual.secret:
        return (Step("resolve", config.directory, actual.secret),)
    words = f"create a data directory of PostgreSQL {actual.machine.major}, with checksums and SCRAM passwords"
    return (Step("initdb", config.directory, words),)


def unprovision(actual: Actual, desired: Desired) -> Plan:
    """Plan STOP, then remove the data with remove_data=true."""
    return (*plan_stop(actual, desired), *_remove(actual, desired))


def _remove(actual: Actual, desired: Desired) -> Plan:
    found = actual.directory
    if not desired.config.remove_data or not found.mounted or found.folder is not Folder.CLUSTER:
        return ()
    return (
        Step("remove-data", desired.config.directory, "remove the data, because OpenSVC unprovisions the service and remove_data=true"),
    )


__all__ = ["asks_machine", "desired", "facts", "guard", "notes", "plan"]

PLANS: Mapping[Verb, Callable[[Actual, Desired], Plan]] = {
    Verb.START: plan_start,
    Verb.STOP: plan_stop,
    # Nothing acts between a start and a stop.
    Verb.FOLLOW: lambda actual, desired: (),
    Verb.TAKEOVER: lambda actual, desired: (),
    Verb.PROVISION: plan_provision,
    Verb.UNPROVISION: unprovision,
}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the verb and the keywords, since OpenSVC decides on the node. The cluster only says whether there is another node."""
    found = cluster.objects.get(config.path)
    return Desired(verb, config, found is None or len(found.scope) > 1)


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps for the verb; empty when there is nothing to do."""
    return PLANS[desired.verb](actual, desired)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for what only a person can decide, with the sentence that says how."""
    refuse_unresolved("postgres", plan)
