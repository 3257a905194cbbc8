"""Runs ``om`` on any node. Apart from om_calls.py, so that a status check does not import the way to the peers."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.agents.om_calls import attempt_action, reason_of
from osvc_ha.cluster.agent_words import WORDS, spell_words
from osvc_ha.host import Completed, Host
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ApplyError

# When we stop waiting for another node, its action goes on: one that is cut short leaves the instance half done.
OVERTIME_SECONDS = 3600.0


def attempt_om_on(peer: Peer, words: Sequence[str]) -> Completed:
    """Run ``om`` on a node, and return how it has ended. Unreached if the node does not answer."""
    seconds = peer.seconds if peer.is_local else peer.seconds + OVERTIME_SECONDS
    return peer.ask(attempt_om_here, list(words), seconds)


def run_om_on(peer: Peer, words: Sequence[str]) -> None:
    """Run ``om`` on a node. ApplyError has the node and the agent's reason."""
    done = attempt_om_on(peer, words)
    if done.code:
        raise ApplyError(f"{peer.node}: {spell_words(words)}: {reason_of(done)}")


def freeze_instance_on(peer: Peer, path: str, agent: str) -> None:
    """Freeze a node's instance of a service."""
    run_om_on(peer, (path, *WORDS[agent]["freeze_instance"]))


@answerable
def attempt_om_here(host: Host, words: list[str], seconds: float) -> Completed:
    """Run ``om`` for the node that asks."""
    return attempt_action(words, host, seconds)
