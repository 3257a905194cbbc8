"""A planned change of the leader, after which the old leader's instance runs on as a replica."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from osvc_ha.agents import holds
from osvc_ha.agents.om_calls import is_queued
from osvc_ha.agents.om_commands import switch_service
from osvc_ha.agents.om_on_nodes import freeze_instance_on
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, NotConverged, UnsafePlan
from osvc_ha.planner.reconcile import one_by_one
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.plugins.operations import offering, operations_of
from osvc_ha.plugins.target import OM_SECONDS, Target

# Agent 2.1 refuses an order while it restarts a resource, which it also does for a passing warning.
BUSY = re.compile(r"instance on node \S+ in restarting state")


def hands_over(target: Target) -> bool:
    """Does the service's system move the role? Otherwise OpenSVC moves the whole service."""
    return bool(target.system and operations_of(target.system.name).switchover)


def find_leader(target: Target, to: str) -> str:
    """Return the leader's node. HaError when there is no leader to move, or when ``to`` is no living node of the service."""
    cluster = target.read()
    service = cluster.object(target.path)
    if service.topology == "flex" and not hands_over(target):
        raise ConfigError(f"{target.path} has no leader to move; name a failover service, or one of {', '.join(offering('switchover'))}")
    if to and to not in service.scope:
        raise ConfigError(f"--to {to}: is no node of {target.path}; choose one of {' '.join(service.scope)}")
    if to and not cluster.node(to).alive:
        raise UnsafePlan(f"--to {to}: that node is down; start it, or choose another")
    leader, lacks = target.state()
    if leader not in service.scope:
        why = f" ({lacks})" if lacks else ""
        raise UnsafePlan(f"{target.path} has no leader on its nodes{why}; see `osvc-ha status {target.path}`")
    return leader


def plan_switchover(target: Target, leader: str, to: str) -> Plan:
    """Return the steps. A system's plan is made on the leader's node. UnsafePlan when nobody can take over."""
    system = target.system
    cluster = target.read()
    planner = operations_of(system.name).switchover if system else None
    if not (system and planner):
        if target.living() == [leader]:
            raise UnsafePlan(f"{target.path} has no other living node; start one")
        return (Step("switch", target.path, f"OpenSVC stops the service on {leader}, and starts it on {to or 'its next node'}"),)
    steps = planner(system.observe(target.config, cluster, target.host), system.desired(target.config, cluster, Verb.STOP), to)
    if not steps:
        raise UnsafePlan(f"{cluster.local} does not lead {target.path} now; repeat this command")
    return steps


def carry_out(target: Target, steps: Plan, leader: str, to: str, seconds: int, say: Callable[[str], None]) -> str:
    """Do the steps, and return the new leader. NotConverged when that is not the wanted one."""
    if not (target.system and hands_over(target)):
        say(steps[0].why)
        with _keeping_freezes(target):
            switch(target, to, seconds)
            await_end_of_order(target, seconds)
    else:
        failure = one_by_one(target.system, target.config, steps, target.host, lambda step: say(step.why))
        if failure:
            raise failure
    give_up = target.host.monotonic() + seconds
    heir, _ = target.state()
    while heir in ("", leader) and target.host.monotonic() < give_up:
        target.host.sleep(0.2)
        heir, _ = target.state()
    if heir in ("", leader) or to not in ("", heir):
        raise NotConverged(f"{heir or 'nobody'} leads {target.path} after the switchover; see `osvc-ha status {target.path}`")
    return heir


@contextmanager
def _keeping_freezes(target: Target) -> Iterator[None]:
    """Put a person's freezes of a service back afterwards. The agents thaw each instance for a move."""
    cluster = target.read()
    frozen = [node for node, instance in cluster.object(target.path).instances.items() if instance.frozen]
    with ExitStack() as later:
        for peer in map(target.reach, frozen):
            if not peer.ask(_is_held, target.path):
                later.callback(freeze_instance_on, peer, target.path, cluster.agent)
        yield


@answerable
def _is_held(host: Host, path: str) -> bool:
    return holds.is_held(path)


def switch(target: Target, to: str, seconds: int) -> None:
    """Have OpenSVC move a failover service."""
    before = target.read().object(target.path).placed()
    give_up = target.host.monotonic() + seconds
    while True:
        try:
            return switch_service(target.path, to, target.host, seconds, OM_SECONDS)
        except ApplyError as error:
            # A second order would move the service twice.
            if is_queued(str(error)):
                return _await_move(target, before, to, seconds)
            if not BUSY.search(str(error)) or target.host.monotonic() >= give_up:
                raise
        target.host.sleep(1.0)


def await_end_of_order(target: Target, seconds: int) -> None:
    """Wait until the agents take the next order. `om switch --wait` returns before each node has ended this one."""
    if not target.host.wait(lambda: not target.read().object(target.path).is_ordered, seconds, 0.2):
        raise NotConverged(f"{target.path}: the agents have not ended the move within {seconds} s; see `om mon`")


def _await_move(target: Target, before: Sequence[str], to: str, seconds: int) -> None:
    def has_moved() -> bool:
        service = target.read().object(target.path)
        heirs = {to} if to else set(service.placed()) - set(before)
        return any(service.instances[node].state == "idle" for node in service.placed() if node in heirs)

    if not target.host.wait(has_moved, seconds, 0.5):
        raise NotConverged(f"{target.path} has not moved within {seconds} s; the agent was busy, and may still move it; see `om mon`")
