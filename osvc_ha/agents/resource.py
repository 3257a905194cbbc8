"""Runs a system as a resource of an OpenSVC service, for both agents.

Keywords in and messages out differ between the agents, and are handled in v2_program.py and v3.py.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

from osvc_ha.agents import servers, steps
from osvc_ha.agents.health import add_certificates, report_health
from osvc_ha.agents.last_keywords import Memory, without_mistakes
from osvc_ha.agents.sockets import local_name
from osvc_ha.cluster.agent_words import FAILED_START, without_secrets
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.machine.output import clean
from osvc_ha.machine.processes import identity
from osvc_ha.planner.errors import ConfigError, HaError, NotConverged, ObserveError
from osvc_ha.planner.reconcile import Health, Report, judge, look, reconcile, silent
from osvc_ha.planner.types import Plan, Status, Step, System, Verb

# How the last START of a resource has ended since this node's boot. The agents keep only that it has failed, not why.

LONGEST = 600


class LastStart(NamedTuple):
    """One resource. rid: its section; "" for a command by hand, of which nothing is kept."""

    service: str
    rid: str
    host: Host

    def note(self, error: str) -> None:
        """Record how the start has ended. error: "" for a START that has ended well. A full disk is no error."""
        with contextlib.suppress(HaError):
            if self.rid:
                self.host.replace(self._folder / quote(self.rid, safe=""), f"{self._caller()}\n{error[:LONGEST]}", 0o600)

    def forget(self) -> None:
        """The service is unprovisioned. Agent 3's triggers do not name the resource, so all of the service's are forgotten."""
        with contextlib.suppress(HaError):
            self.host.remove_tree(self._folder)

    def error(self) -> str:
        """Return why it has failed; "" if it has not."""
        return self._text().partition("\n")[2]

    def has_ended_in_this_action(self) -> bool:
        """Has it ended well, in the same process of the agent that runs this command?"""
        return self._text() == f"{self._caller()}\n"

    @property
    def _folder(self) -> Path:
        return steps.find_folder(self.service)

    def _text(self) -> str:
        with contextlib.suppress(HaError):
            return (self.host.read(self._folder / quote(self.rid, safe=""), lossy=True) or "") if self.rid else ""
        return ""

    def _caller(self) -> str:
        parent = self.host.find_parent()
        return f"{parent} {identity(parent, self.host)}"


# How long another node may take to report that it has an order, and to stop its instance.
ORDER_SECONDS = 5.0
PEER_STOP_SECONDS = 120.0


@dataclass(frozen=True)
class Resource:
    """A system with its keywords, as part of a service.

    given: keywords as strings; empty ones get their defaults. path: the service's full path.
    read: returns the Cluster, or raises an HaError. rid: the resource's section, if it is known.
    """

    system: System[Any, Any, Any]
    given: Mapping[str, str]
    path: str
    read: Callable[[], Cluster]
    host: Host
    rid: str = ""

    def config(self) -> Any:
        """Return the parsed keywords.

        The keyword ``path``, if the system has it, defaults to this service. ConfigError names the keyword.
        """
        return self.system.parse(self._said())

    def _said(self) -> dict[str, str]:
        given = {name: value for name, value in self.given.items() if value != ""}
        if any(keyword.name == "path" for keyword in self.system.keywords):
            given.setdefault("path", self.path)
        return given

    @property
    def _memory(self) -> Memory:
        return Memory(self.system, self.path, self.rid, self.host)

    @property
    def last_start(self) -> LastStart:
        """How its last START has ended."""
        return LastStart(self.path, self.rid, self.host)

    def do(self, verb: Verb, report: Report = silent) -> None:
        """Run START, STOP, PROVISION or UNPROVISION. HaError when it fails."""
        try:
            self._do(verb, noting(self.path, report, self.host) if verb in (Verb.START, Verb.PROVISION) else report)
        except HaError as error:
            if verb is Verb.START:
                self.last_start.note(" ".join(without_secrets(clean(str(error))).split()))
            raise
        if verb is Verb.START:
            self.last_start.note("")
        if verb is Verb.UNPROVISION:
            self.last_start.forget()

    def _do(self, verb: Verb, report: Report) -> None:
        """A START that has not converged runs once more: the state in a server's own files can only be read after its start."""
        config, mistake = self._in_force(verb)
        if mistake:
            report(Step("keep", "keywords", mistake))
        if verb in (Verb.STOP, Verb.UNPROVISION):
            servers.forget(self.path, self.rid, self.host)
        cluster = self._cluster(verb)
        if verb in (Verb.START, Verb.PROVISION):
            self._close_ports(cluster)
        try:
            outcome = reconcile(self.system, config, cluster, verb, self.host, report)
        except HaError as error:
            if verb is Verb.START and isinstance(error, NotConverged):
                cluster = self.read()
            elif verb is Verb.UNPROVISION and (purged := self._await_purge(cluster)):
                cluster = purged
            else:
                raise
            outcome = reconcile(self.system, config, cluster, verb, self.host, report)
        if verb is Verb.START:
            servers.keep(self.system, self.path, self.rid, outcome.actual, self.host)
        if verb is Verb.UNPROVISION:
            self._open_ports()
            self._memory.forget()
            history.forget(self.system, config, self.host)
        if verb is Verb.START and not mistake:
            self._memory.keep(self._said())

    def _close_ports(self, cluster: Cluster) -> None:
        """No server starts before its firewall rules. The node process keeps them right later."""
        # Not at the top, because a status check closes nothing.
        from osvc_ha.agents.closing import close_before_start

        close_before_start(self.path, self.system.name, self._memory.in_force(self._said())[0], cluster, self.host)

    def _open_ports(self) -> None:
        from osvc_ha.agents.closing import open_after_unprovision

        open_after_unprovision(self.path, self.system.name, self._said(), self.host)

    def _await_purge(self, before: Cluster) -> Cluster | None:
        """Return the cluster if the other instances have turned out to go too; None otherwise.

        The nodes begin a purge at their own pace. So the first one may have refused to leave members that only seemed to stay.
        """
        cluster = before
        begun = self.host.monotonic()
        patience = ORDER_SECONDS
        while not cluster.is_last(self.path):
            if any(instance.leaving for instance in cluster.other_instances(self.path)):
                patience = PEER_STOP_SECONDS
            if self.host.monotonic() - begun > patience:
                return None
            self.host.sleep(0.5)
            cluster = self.read()
        return None if cluster is before else cluster

    def steps(self, verb: Verb) -> Plan:
        """Return the steps that ``do`` would take now. HaError when they would be refused, or the state cannot be read."""
        return look(self.system, self._in_force(verb)[0], self._cluster(verb), verb, self.host).steps

    def _in_force(self, verb: Verb) -> tuple[Any, str]:
        """Return the config to use for a verb, and a message about a mistake in the keywords, if there is one.

        If the keywords were never valid, the resource was never started here. A mistake then does not prevent a stop without steps, so a
        purge can proceed. If there would be steps, the error stays: what runs with the default keywords may belong to somebody else.
        """
        said = self._said()
        try:
            given, mistake = self._memory.in_force(said)
            return self.system.parse(given), mistake
        except ConfigError as error:
            if verb not in (Verb.STOP, Verb.UNPROVISION):
                raise
            config = self.system.parse(without_mistakes(self.system, said))
            if look(self.system, config, self._cluster(verb), verb, self.host).steps:
                raise
            return config, f"{error}; nothing to {verb.value}"

    def _cluster(self, verb: Verb) -> Cluster:
        """Return the cluster. While no agent answers, a STOP that needs no other node gets a cluster of this node alone."""
        try:
            return self.read()
        except HaError as error:
            if verb is not Verb.STOP:
                raise
            if not self.system.execution.stops_alone:
                name = self.system.name
                more = f"stopping {name} may hand over to another node, which needs the agent; start it (om daemon start), or"
                raise type(error)(f"{error}; {more} end the processes of {name} by hand if no handover is needed") from error
        return _alone()

    def refusal(self) -> str:
        """Return why a start would certainly be refused (a mistake in the keywords, or an unsafe plan); "" otherwise.

        An unknown state is no reason: it may be known when the start gets to this resource.
        """
        try:
            self.steps(Verb.START)
        except ObserveError:
            return ""
        except HaError as error:
            return str(error)
        return ""

    def provisioned(self) -> bool | None:
        """Would UNPROVISION do more than STOP? Then there is something provisioned. None when the state cannot be read."""
        try:
            ended = self.steps(Verb.STOP)
            return any(step not in ended for step in self.steps(Verb.UNPROVISION))
        except HaError:
            return None

    def health(self) -> Health:
        """Return the status; never raises an HaError.

        undef with the reason when it cannot be read, n/a when this node is not in the scope.
        """
        health = self._health()
        error = "" if health.status is Status.UP else self.last_start.error()
        return (replace(health, facts=(*health.facts, (FAILED_START, error))) if error else health).through(clean)

    def _health(self) -> Health:
        try:
            config, mistake = self._in_force(Verb.START)
            # An agent asks only on the service's nodes. Keywords that are not remembered yet need the cluster once.
            cluster = _alone() if self.system.execution.local and self._memory.has(self._said()) else self.read()
            found = cluster.objects.get(self.path)
            if found is not None and found.scope and cluster.local not in found.scope:
                return Health(Status.NA, (f"{cluster.local} is not in the scope of {self.path}",))
            # Only while an instance is up: a status during a purge must not leave a file behind.
            if not mistake and found is not None and any(instance.up and not instance.leaving for instance in found.instances.values()):
                # A made-up cluster, as that of `osvc-ha conformance`, does not know the other services of this node.
                self._memory.keep(self._said(), None if cluster.agent == "snapshot" else cluster.objects)
            health = self._judged(config, cluster)
            return replace(health, lines=(mistake, *health.lines)) if mistake else health
        except HaError as error:
            return Health(Status.UNDEF, (str(error),))

    def _observe_if_stopped(self, config: Any, cluster: Cluster) -> Any:
        """Return the state of a member that is down, without waiting for dead nodes; None for any other resource.

        Agent 3 asks five times between a boot and the start, and a dead node would cost its time-out each time.
        """
        system = self.system
        service = cluster.objects.get(self.path)
        dead = {name: replace(node, silent=True) for name, node in cluster.nodes.items() if not node.alive and name != cluster.local}
        instance = service.instances.get(cluster.local) if service else None
        if not (dead and system.reporting.group and system.failover.servers) or (instance and instance.up):
            return None
        actual = system.observe(config, replace(cluster, nodes={**cluster.nodes, **dead}), self.host)
        return actual if not any(system.failover.servers(actual)) and judge(system, config, cluster, actual).status is Status.DOWN else None

    def _judged(self, config: Any, cluster: Cluster) -> Health:
        try:
            actual = self._observe_if_stopped(config, cluster) or self.system.observe(config, cluster, self.host)
        except ObserveError as error:
            return add_certificates(Health(Status.UNDEF, (str(error),)), self.system, config, cluster, self.host)
        servers.keep(self.system, self.path, self.rid, actual, self.host)
        health = report_health(self.system, config, cluster, actual, self.host)
        if health.status is Status.WARN and self.rid:
            from osvc_ha.agents.catching_up import excuse_difference

            return excuse_difference(self.system, config, self.path, cluster, actual, self.host) or health
        return health


def noting(service: str, report: Report, host: Host) -> Report:
    """Return ``report``, which also keeps each step of an agent's action for the timeline."""

    def report_and_note(step: Step) -> None:
        report(step)
        steps.note_step(service, step.line, host)

    return report_and_note if steps.is_for_agent(host) else report


def _alone() -> Cluster:
    here = local_name()
    return Cluster("", "", here, {here: Node(here, True)}, {})
