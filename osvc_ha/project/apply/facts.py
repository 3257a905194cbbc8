"""What a node tells the planner about itself."""

from __future__ import annotations

import os
from typing import NamedTuple

from osvc_ha.cluster.containers import VERSION_LABEL
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import RestartPolicy
from osvc_ha.machine.peers import answerable
from osvc_ha.project.ledger import files
from osvc_ha.project.plan.head import Head
from osvc_ha.project.plan.observed import NodeFacts
from osvc_ha.project.plan.votes import Vote


class Report(NamedTuple):
    """Holds a node's answer to the status."""

    vote: Vote
    facts: NodeFacts


@answerable
def read_facts(host: Host, project: str, head: Head, node: str) -> NodeFacts:
    """Return what the planner has to know of this node, whose name is ``node``."""
    docker = Docker(host)
    running = {
        name: labels.get(VERSION_LABEL, "") for name, labels in docker.list_running_labels().items() if name.startswith(f"{project}.")
    }
    changed = []
    for old in (old for old in head.found.containers if old.node == node):
        now = docker.find_container(old.id)
        if now and ((old.is_running and not now.is_running) or now.restart_policy != RestartPolicy(old.policy, old.retries)):
            changed.append(old.id)
    staged = [placing.staged for placing in head.placings if placing.node == node and os.path.lexists(placing.staged)]
    return NodeFacts(files.read_prepared(project, host), running, changed, staged)


@answerable
def read_report(host: Host, project: str, head: Head, node: str) -> Report:
    """Return the same, with this node's own head."""
    return Report(files.read_vote(project, host), read_facts(host, project, head, node))
