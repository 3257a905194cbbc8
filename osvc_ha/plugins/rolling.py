"""Restarts the instances of a service one at a time, each when the service is whole again."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.holder import hold_change, holding
from osvc_ha.plugins.target import OM_SECONDS, Target, Whereabouts
from osvc_ha.plugins.terminal.targets import open_target


def order_nodes(target: Target) -> list[str]:
    """The leader comes last: a newer replica can follow an older leader, but not always the other way round."""
    service = target.read().object(target.path)
    if service.topology != "flex":
        raise ConfigError(f"{target.path} runs on one node at a time; use `osvc-ha switchover {target.path}`")
    return sorted(reversed(service.placed()), key=target.leader().__eq__)


def restart_instances(target: Target, node: str, seconds: int, say: Callable[[str], None] = lambda line: None) -> None:
    """The node starts its instance again even if this process is killed. ApplyError when the service stays degraded."""
    with holding(Dialogue(target.reach(node, OM_SECONDS), hold_stop, target.locate(node), seconds)) as go_on:
        go_on()
        go_on()
    trouble = ""

    def is_decided() -> bool:
        """A lost node may stay away for good."""
        nonlocal trouble
        before = trouble
        trouble = target.state()[1]
        if trouble and trouble != before:
            say(f"{target.path}: waiting, because {trouble}")
        cluster = target.read()
        return not trouble or not {*cluster.object(target.path).scope} <= {*cluster.alive()}

    target.host.wait(is_decided, seconds, 1.0)
    if trouble:
        raise ApplyError(f"{target.path} is degraded after the restart on {node}: {trouble}; fix that, and repeat this command")


@answerable
def hold_stop(host: Host, where: Whereabouts, seconds: int) -> None:
    """Stop this node's instance at the caller's word, and start it again."""
    target = open_target(where)
    hold_change(target, seconds, partial(stop_instance, target))


def stop_instance(target: Target, undo: ExitStack) -> None:
    """Stop this node's instance until ``undo`` ends."""
    agent = target.read().agent

    def act(what: str) -> None:
        act_on_instance(target.path, what, agent, target.host, OM_SECONDS)

    # A stop on one node freezes the instance.
    undo.callback(act, "thaw_instance")
    undo.callback(act, "start_instance")
    act("stop_instance")
