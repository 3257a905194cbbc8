"""The demo's scenes. Each does one thing to the cluster under load, and reports what the clients saw."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from osvc_ha.admin.audit.findings import make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.knowledge import from_configs
from osvc_ha.admin.audit.profiles import Profile
from osvc_ha.admin.drill.ledger import Ledger, Outcome, Summary, summarise
from osvc_ha.agents.sources.surroundings import read_snapshot_file
from osvc_ha.cli.audit import lines_of
from osvc_ha.planner.errors import ApplyError

from .events import Event, Findings, Logs, Way, follower, stop_step
from .load import Client, collect, start_client, survivors, wait_flowing
from .processes import listening, wait_until
from .redis_lab import DOWN_AFTER, Lab
from .report import SceneResult
from .shells import via

RATE = 100.0
READ_RATE = 25.0
# How long a scene waits for what has to happen. A busy machine needs many seconds just to start twelve clients.
SETTLE_SECONDS = 60.0
# Half of HAProxy's check_timeout. A machine that delays a write for so long may also fail a check.
STALL_SECONDS = 0.25
PAUSE_SECONDS = DOWN_AFTER / 1000 + 3.0
BAD_LABEL = "demo/svc/typo"
MANY = 1000


@dataclass(frozen=True)
class Limits:
    """What clients see of a scene on an idle machine, at most. More gets a remark.

    outage: seconds. failed, failed_reads: failed operations per writer and reader. unnoticed: a failed write fails the scene.
    A reader loses its persistent connection when the instance ends or changes its role.
    """

    outage: float = 0.5
    failed: int = 0
    failed_reads: int = 0
    unnoticed: bool = False


@dataclass(frozen=True)
class Scene[LabT: Lab]:
    """A scene: its name, its action, its usual figures, and the way it has to go."""

    name: str
    act: Callable[[LabT], None]
    limits: Limits
    way: Way = Way()


def play(lab: Lab, scene: Scene[Lab], number: int) -> SceneResult:
    """Run a scene under load on every node's ports, and judge it."""
    clients = list(_clients(lab, number))
    ledgers, found = perform(lab, scene, clients)
    held = survivors(clients, lab.addresses[lab.await_master()], lab.redis_port)
    writers = summarise([ledger for ledger in ledgers if ledger.writes], held)
    return judge(scene.name, scene.limits, writers, summarise([ledger for ledger in ledgers if not ledger.writes]), found)


def perform[LabT: Lab](lab: LabT, scene: Scene[LabT], clients: Sequence[Client]) -> tuple[list[Ledger], Findings]:
    """Run a scene of a replicated service. Returns the clients' ledgers, and what the logs and the servers' roles show."""
    logs = Logs(lab.run.directory, scene.way)
    ledgers = run_under(clients, lambda: scene.act(lab))
    return ledgers, logs.findings() + one_leader(lab)


def one_leader(lab: Lab, seconds: float = SETTLE_SECONDS) -> Findings:
    """Return a fault when several servers go on calling themselves the leader.

    A replaced leader may do so for a moment. Any write that it acknowledges meanwhile counts as lost.
    """
    with contextlib.suppress(ApplyError):
        wait_until("one leader", lambda: len(lab.leaders()) < 2, seconds)
        return Findings()
    return Findings(faults=(f"more than one leader: {' and '.join(lab.leaders())}",))


def run_under(clients: Sequence[Client], act: Callable[[], None]) -> list[Ledger]:
    """Run the action while the clients work. Returns each client's ledger."""
    wait_flowing(clients, seconds=SETTLE_SECONDS)
    act()
    # Wait until all clients work again, so that the end of an outage is counted in its own scene.
    acted = time.time()
    wait_flowing(clients, since=acted, seconds=SETTLE_SECONDS)
    wait_until("a second of calm", lambda: time.time() > acted + 1.0)
    return collect(clients, SETTLE_SECONDS)


def _clients(lab: Lab, number: int) -> Iterator[Client]:
    for node, address in lab.addresses.items():
        for persistent in (False, True):
            sort = "persistent" if persistent else "reconnecting"
            name = f"{number}-{node}-{sort}"
            yield start_client(lab.run, f"{name}-writer", address, lab.write_port, persistent=persistent, rate=RATE)
            yield start_client(lab.run, f"{name}-reader", address, lab.read_port, writes=False, persistent=persistent, rate=READ_RATE)


def judge(name: str, limits: Limits, writers: Summary, readers: Summary | None = None, found: Findings | None = None) -> SceneResult:
    """A scene fails for a lost write, and for the faults that were found. Figures above the limits are remarks."""
    found = found or Findings()
    faults = list(found.faults)
    remarks = list(found.remarks)
    if writers.lost:
        faults.insert(0, f"{writers.lost} acknowledged writes are lost")
    stalled = writers.stall >= STALL_SECONDS or Outcome.TIMEOUT.value in writers.outcomes
    if limits.unnoticed and writers.failed and not stalled:
        faults.append(f"{writers.failed} writes of one client failed, although no writer should notice this scene")
    for who, seen, failed in (("writer", writers, limits.failed), ("reader", readers, limits.failed_reads)):
        if seen is not None and seen.outage > limits.outage:
            remarks.append(f"a {who} waited {seen.outage:.2f} s (usual: up to {limits.outage:g} s)")
        if seen is not None and seen.failed > failed:
            remarks.append(f"errors of a {who}: {seen.failed} (usual: up to {failed})")
    return SceneResult(name, writers, not faults, "; ".join(faults), found.events, tuple(remarks))


def calm(lab: Lab) -> None:
    """Nothing happens."""
    wait_until("two seconds", _after(2.0))


def stop_replica(lab: Lab) -> None:
    """OpenSVC stops a replica's instance, and starts it again."""
    master = lab.await_master()
    replica = next(node for node in reversed(lab.nodes) if node != master)
    lab.stop(replica)
    lab.start(replica)


def move_master(lab: Lab) -> None:
    """OpenSVC stops the master's instance, which hands over first. Then OpenSVC starts it again, as a replica."""
    master = lab.await_master()
    lab.stop(master)
    lab.start(master)


def kill_master(lab: Lab) -> None:
    """The master's process is killed, and nobody asks the Sentinels: they wait for their time-out."""
    master = lab.await_master()
    lab.server(master).kill()
    lab.await_master(other_than=master)


def kill_followed(lab: Lab) -> None:
    """Do the same where the Redis service has its followers, as in the template: that of the dead master asks a Sentinel at once."""
    for node in lab.nodes:
        lab.start_member_watch(node)
    lab.await_followed()
    lab.await_settled()
    kill_master(lab)
    return_killed(lab)


def return_killed(lab: Lab) -> None:
    """OpenSVC starts the killed instance."""
    lab.start(*(node for node in lab.nodes if not listening(lab.addresses[node], lab.redis_port)))


def pause_master(lab: Lab) -> None:
    """The master is paused for longer than Sentinel's time-out. When it resumes, it still considers itself the master."""
    master = lab.await_master()
    server = lab.server(master)
    server.pause()
    try:
        wait_until("the end of the pause", _after(PAUSE_SECONDS))
        lab.await_master(other_than=master)
    finally:
        server.resume()
    wait_until(f"{master} to follow", lambda: lab.role(master) == "slave", SETTLE_SECONDS)


def bad_label(lab: Lab) -> None:
    """Two faulty services appear: one with an invalid label, one with a port that is in use. Others must not be affected."""
    env = {"osvc.l4.enable": "true", "osvc.l4.port": "70000\n    bind :1", "osvc.l4.twice.port": str(lab.write_port)}
    instances = {node: {"avail": "up"} for node in lab.nodes}
    lab.others[BAD_LABEL] = {"scope": list(lab.nodes), "topology": "flex", "config": {"env": env}, "instances": instances}
    lab.publish()
    wait_until("the followers to say so", lambda: all(BAD_LABEL in _said(lab, node) for node in lab.nodes), SETTLE_SECONDS)
    del lab.others[BAD_LABEL]
    lab.publish()


def _said(lab: Lab, node: str) -> str:
    log = lab.watchers[node].log
    return log.read_text(errors="replace") if log else ""


def drill(lab: Lab) -> None:
    """Run the command that an operator has for this, with clients of its own. Its words stay in the file ``verdict``."""
    command = lab.run.start("drill", [*lab.program("n1"), "drill", lab.path, "--yes", via(lab), *lab.source("n1")])
    lab.finish([command])
    assert command.log
    lab.host.move(command.log, lab.run.directory / "verdict")


def audit(lab: Lab) -> None:
    """Audit the cluster with two declared applications, of which one keeps files on its node. The words stay in the file ``verdict``."""
    instances = {node: {"avail": "up" if node == "n1" else "down"} for node in lab.nodes}
    for name, mounts in (("shop", ""), ("wiki", "/srv/uploads:/uploads")):
        config = {"container#1": {"volume_mounts": mounts}, "app#1": {"type": "haapplication"}, "env": {"osvc.bind.redis": lab.path}}
        lab.others[f"demo/svc/{name}"] = {"scope": list(lab.nodes), "orchestrate": "ha", "config": config, "instances": instances}
    lab.publish()
    cluster, _ = read_snapshot_file(lab.snapshot, lab.host)
    known = from_configs(cluster)
    # The lab runs the driver itself, so the service's config does not name it.
    known = known._replace(profiles={**known.profiles, lab.path: Profile((lab.system,))}, leaders={lab.path: lab.await_master()})
    report = make_report(Forecast(cluster, known))
    if report.harmed != ["demo/svc/wiki"]:
        raise ApplyError(f"the audit names {report.harmed}, and should name only demo/svc/wiki")
    lab.host.replace(lab.run.directory / "verdict", "\n".join(lines_of(report)))
    calm(lab)


def _after(seconds: float) -> Callable[[], bool]:
    end = time.monotonic() + seconds
    return lambda: time.monotonic() >= end


SENTINELS = "n*/redis/sentinel/sentinel.log"
# Not +switch-master: the last Sentinel may log that when the next scene has begun.
PROMOTED = Event("a Sentinel promoted a replica", SENTINELS, r"\+promoted-slave")
REQUESTED = Event("a Sentinel began a failover on request", SENTINELS, "user requested FAILOVER")
TIMED_OUT = Event("the Sentinels' time-out declared the master dead", SENTINELS, r"\+odown master")
NO_FAILOVER = Way(bars=(PROMOTED,))
HANDOVER = Way((stop_step("the old master became a replica before it stopped", "redis", "demote"), REQUESTED, PROMOTED), slow=(TIMED_OUT,))
TIME_OUT = Way((TIMED_OUT, PROMOTED))
TAKEOVER = Way((follower("the follower asked a Sentinel", "redis", "ask the Sentinel"), REQUESTED, PROMOTED), slow=(TIMED_OUT,))
UNNOTICED = Limits(unnoticed=True)

SCENES: tuple[Scene[Lab], ...] = (
    Scene("calm: nothing happens", calm, UNNOTICED, NO_FAILOVER),
    Scene("OpenSVC stops and starts a replica's instance", stop_replica, Limits(failed_reads=2, unnoticed=True), NO_FAILOVER),
    Scene("OpenSVC moves the master (planned)", move_master, Limits(outage=0.6, failed=1, failed_reads=4), HANDOVER),
    Scene("the master is killed (SIGKILL), and nobody asks", kill_master, Limits(DOWN_AFTER / 1000 + 2.0, MANY, MANY), TIME_OUT),
    Scene("the killed one returns", return_killed, UNNOTICED, NO_FAILOVER),
    Scene("the master is killed, and its follower asks at once", kill_followed, Limits(0.8, MANY, MANY), TAKEOVER),
    # 0.5 s more: Sentinel pings once a second, and its time-out starts with the first unanswered ping.
    Scene(
        f"the master is paused {PAUSE_SECONDS:g} s (SIGSTOP), and returns",
        pause_master,
        Limits(DOWN_AFTER / 1000 + 2.5, MANY, MANY),
        Way((PROMOTED,)),
    ),
    Scene("a bad label and a port clash appear", bad_label, UNNOTICED, NO_FAILOVER),
)
DRILL_SCENES = (Scene("`osvc-ha drill` moves a Redis master", drill, Limits(1.5, MANY, MANY), Way((REQUESTED, PROMOTED))),)


AUDIT_SCENES = (Scene("`osvc-ha audit` names a single point of failure", audit, UNNOTICED, NO_FAILOVER),)
