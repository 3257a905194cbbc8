"""The settings of the agent that the guard needs (docs/install.md). Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from math import ceil
from typing import NamedTuple

from osvc_ha.admin.install.state import LABEL
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.timers import READY_SECONDS, Heartbeat, parse_seconds, read_heartbeat
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.planner.types import Step

# The steps that write this node's config, and the cluster's.
SET_NODE = "set-node"
SET_CLUSTER = "set-cluster"
# With fewer, the loss of one node would leave no majority.
LEAST_VOTES = 3
# The guard needs this long to pause or stop. Agent 2.1 waits as long before its reboot (daemon/shared.py, split_handler).
STOP_SECONDS = 2.0
# Agent 3 asks its arbitrators twice, and then waits. Each takes a third of this (daemon/nmon/main.go).
ARBITRATED_SECONDS = 5.0
# Agent 2.1 asks its arbitrators one after the other, each with this time-out (nodedict.py, arbitrator.timeout).
ARBITRATOR_SECONDS = 5.0


class Configs(NamedTuple):
    """Holds the agent's version, the cluster's config and this node's own. cluster: None while the daemon does not answer."""

    agent: str
    local: str
    shared: Sections
    own: Sections
    cluster: Cluster | None


def read_arbitrators(config: Sections) -> dict[str, float]:
    """Map each arbitrator to the seconds that its vote may take."""
    sections = {name.partition("#")[2]: keys for name, keys in config.items() if name.startswith("arbitrator#")}
    return {name: parse_seconds(keys.get("timeout", "")) or ARBITRATOR_SECONDS for name, keys in sections.items()}


def choose_split_action(agent: str, arbitrators: Collection[str]) -> str:
    """Return node.split_action for a node with the guard. Agent 2.1 has no `disabled`, and only an agent can ask arbitrators."""
    return "disabled" if agent == "3" and not arbitrators else "reboot"


def find_stop_delay(agent: str, arbitrators: Mapping[str, float]) -> float:
    """Return the seconds after which a node that has noticed a split has given up its services."""
    if agent == "2.1":
        return STOP_SECONDS + sum(arbitrators.values())
    return ARBITRATED_SECONDS if arbitrators else STOP_SECONDS


def spell_quorum(agent: str) -> str:
    """Return the command that turns quorum on. By the agents' default, a node without the guard would crash in a split."""
    return spelled(agent, "cluster_set", "cluster.quorum=true", "node.split_action=reboot")


def is_guarded(cluster: Cluster) -> bool:
    """Does the guard act on every living node? A node with another version may have none."""
    commits = {cluster.node(name).labels.get(LABEL, "").rpartition("+")[2] for name in cluster.alive()}
    return cluster.quorum_enabled and len(commits) == 1


def plan_settings(configs: Configs, gone: bool) -> Iterator[Step]:
    """Yield one step for each keyword to set. gone: for an uninstall."""
    split_action = configs.own.get("node", {}).get("split_action")
    if gone:
        if split_action == "disabled":
            yield _make_step(SET_NODE, "node.split_action", "reboot", "without the guard, only a reboot ends this node's services")
        return
    wanted = choose_split_action(configs.agent, _list_arbitrators(configs))
    if split_action != wanted:
        yield _make_step(SET_NODE, "node.split_action", wanted, "the guard stops the services of a node without a majority")
    if configs.shared.get("node", {}).get("split_action") != "reboot":
        why = "a node without the guard, such as one that has just joined, then reboots where it would crash"
        yield _make_step(SET_CLUSTER, "node.split_action", "reboot", why)
    yield from _plan_ready_period(configs)
    if _lacks_quorum(configs) and configs.cluster and configs.cluster.has_majority():
        yield _make_step(SET_CLUSTER, "cluster.quorum", "true", "without it, both sides of a split run every service")


def list_notes(configs: Configs) -> tuple[str, ...]:
    """Return why quorum stays off, if a later install would turn it on. Without a majority it would stop this node's services."""
    if _lacks_quorum(configs) and not (configs.cluster and configs.cluster.has_majority()):
        return ("cluster.quorum stays off, because this node does not hear a majority; run this again when it does",)
    return ()


def _lacks_quorum(configs: Configs) -> bool:
    """Has nobody decided about quorum, in a cluster that can afford it?"""
    keys = {**configs.shared.get("cluster", {}), **configs.own.get("cluster", {})}
    return "quorum" not in keys and len(keys.get("nodes", "").split()) + len(_list_arbitrators(configs)) >= LEAST_VOTES


def _list_arbitrators(configs: Configs) -> dict[str, float]:
    return read_arbitrators({**configs.shared, **configs.own})


def _plan_ready_period(configs: Configs) -> Iterator[Step]:
    """The other nodes' period gives this one its time. So the cluster's config has it, also for nodes that are down or come later."""
    beats = [read_heartbeat(keys, configs.local) for name, keys in configs.shared.items() if name.startswith("hb#")] or [Heartbeat()]
    least = ceil(max(beat.interval for beat in beats) + find_stop_delay(configs.agent, _list_arbitrators(configs)))
    for do, config, default in ((SET_NODE, configs.own, ""), (SET_CLUSTER, configs.shared, f"{READY_SECONDS:g}")):
        ready = parse_seconds(config.get("node", {}).get("ready_period", default))
        if ready is not None and ready < least:
            why = f"with {ready:g} s, a service could start before a node without a majority has given it up"
            yield _make_step(do, "node.ready_period", f"{least}s", why)


def _make_step(do: str, keyword: str, value: str, why: str) -> Step:
    return Step(do, keyword, f"becomes {value}: {why}", (("value", value),))
