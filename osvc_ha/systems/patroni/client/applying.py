"""Restarts PostgreSQL on the members, each in its role, until the values that need a restart are in force."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.patroni.config import LOG, Config
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.plan.differences import RESTART, Difference, differences, is_of_a_node, wanted_parameters
from osvc_ha.systems.patroni.state import Actual

from . import apply, members, observe

SAME = "check that its follower runs, that all nodes have the same settings, and that the value is valid"


class Survey(NamedTuple):
    """Describes which members need a restart.

    due: each running member's values that need a restart. trouble: why none may restart now. behind: who lacks a value in its files.
    """

    actual: Actual
    due: dict[str, list[Difference]]
    trouble: str = ""
    behind: str = ""


def survey(config: Config, cluster: Cluster, host: Host) -> Survey:
    """Return one check of all members."""
    actual = observe(config, cluster, host)
    wanted = desired(config, cluster, Verb.START)
    leader = actual.answers.get(actual.stored.leader)
    if actual.given.trouble or actual.paused or leader is None or not leader.primary:
        return Survey(actual, {}, actual.given.trouble or ("Patroni is paused" if actual.paused else "no member leads"))
    own = wanted_parameters(actual, wanted)
    found = Survey(actual, {})
    shared = {name: value for name, value in own.items() if not is_of_a_node(name)}
    for node, server in of_each(lambda node: members.ask_server(wanted, node, host), {*actual.answers, *wanted.staying}).items():
        answer = actual.answers.get(node)
        there = server.in_force.parameters
        if answer is None or not there or not (answer.primary or answer.bystander or node in leader.streaming):
            return Survey(actual, {}, f"{node} does not follow the leader")
        values = own if node == wanted.local else shared
        found.due[node] = [difference for difference in differences(values, server.in_force) if difference.cause == RESTART]
        for change in found.due[node]:
            # Patroni writes the leader's higher value into the files of a replica that it starts.
            kept = change.lowered and not answer.primary and answer.pending_restart
            if change.name in values and not kept and not there[change.name].equal(change.wants, there[change.name].filed):
                found = found._replace(behind=f"Patroni on {node} has not taken the new {change.name}")
    return found


def restart(config: Config, cluster: Cluster, nodes: list[str], host: Host, report: Callable[[str], None]) -> None:
    """Restart the members in turn. ApplyError at the first member that does not come back, and when a value is not in force at the end."""
    wanted = desired(config, cluster, Verb.START)
    leader = _await(config, cluster, host).actual.stored.leader
    for node in nodes:
        report(f"restarting PostgreSQL on {node}")
        pauses = node == leader and config.pooler_port
        try:
            if pauses:
                apply(config, Step("pause", "poolers", "their clients wait", context=wanted), host)
            members.restart(wanted, node, host)
        finally:
            if pauses:
                apply(config, Step("resume", "poolers", "the restart is over", context=wanted), host)
        found = _await(config, cluster, host)
        if found.actual.stored.leader != leader:
            raise ApplyError(f"{found.actual.stored.leader} has taken over from {leader}; repeat this command")
    left = [f"on {node} {difference}" for node, due in sorted(_await(config, cluster, host).due.items()) for difference in due]
    if left:
        raise ApplyError(f"after the restarts, {'; '.join(left)}; {config.file(LOG)} there says why")


def _await(config: Config, cluster: Cluster, host: Host) -> Survey:
    """Wait until all follow the leader, and have replayed its start: from its WAL a replica learns that it may have less."""
    looks: list[Survey] = []
    reached: list[int] = []

    def trouble() -> str:
        found = survey(config, cluster, host)
        looks[:] = [found]
        if found.trouble or found.behind:
            return f"{found.trouble}; see the status of {config.path}" if found.trouble else f"{found.behind}; {SAME}"
        reached.append(found.actual.answers[found.actual.stored.leader].lsn)
        slow = [
            node for node, answer in found.actual.answers.items() if answer.lsn < reached[0] and any(due.lowered for due in found.due[node])
        ]
        return f"{slow[0]} lags behind the leader; repeat this command later" if slow else ""

    if not host.wait(lambda: not trouble(), config.ready_timeout, 0.2) and (why := trouble()):
        raise ApplyError(f"after {config.ready_timeout:g} s, {why}")
    return looks[0]
