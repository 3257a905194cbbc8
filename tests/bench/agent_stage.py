"""What the benches on real agents share: which agents are here, a cluster of one of them, and its nodes' files from outside."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Iterator

from stage import Say

from osvc_ha.planner.errors import ApplyError
from tests.support.clients.writers import Writers
from tests.support.clusters import opensvc2, opensvc3
from tests.support.clusters.agent_lab import Agent
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import INGRESS, HaLab
from tests.support.clusters.uml_agents import AgentLab
from tests.support.clusters.uml_service import Service
from tests.support.nodes.node_looks import HAPROXY, LSNR, cpu_seconds, daemon_of, follower_of, inside, server_states

__all__ = [
    "AGENTS",
    "HAPROXY",
    "INGRESS",
    "LSNR",
    "Agent",
    "AgentLab",
    "HaLab",
    "Service",
    "Writers",
    "agents",
    "agree",
    "cpu_seconds",
    "daemon_of",
    "follower_of",
    "inside",
    "server_states",
    "serving",
]

AGENTS = {"2.1": ("OSVC2_AGENT", opensvc2.agent), "3": ("OSVC3_OM", opensvc3.agent)}


def agents(say: Say, versions: Iterable[str] = AGENTS) -> list[Agent]:
    """Those that can run here; why each other cannot is said."""
    found = []
    for version in versions:
        variable, make = AGENTS[version]
        where = os.environ.get(variable)
        if os.geteuid() != 0 or not where:
            say(f"agent {version}: {variable} not set, or not root: not measured")
        else:
            found.append(make(where))
    return found


@contextlib.contextmanager
def serving(agent: Agent, say: Say) -> Iterator[HaLab]:
    """Three nodes with osvc_ha installed and both services up. ApplyError when they do not come up."""
    try:
        lab = HaLab(agent)
    except AssertionError as error:
        raise ApplyError(f"agent {agent.version}: {error}") from error
    try:
        lab.bring_up()
        agree(lab)
        say(f"agent {agent.version}: cluster up, master {lab.master()}")
        yield lab
    except AssertionError as error:
        raise ApplyError(f"agent {agent.version}: {error}") from error
    finally:
        lab.close()
