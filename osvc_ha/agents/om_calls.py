"""The one place that runs ``om``, and how to read its refusals. om_on_nodes.py reaches it on other nodes."""

from __future__ import annotations

import re
from collections.abc import Sequence

from osvc_ha.cluster.agent_words import spell_words
from osvc_ha.host import Completed, Host
from osvc_ha.machine.child import Redirection
from osvc_ha.planner.errors import ApplyError

OM = "om"
DAEMON_START_SECONDS = 660.0
# Agent 3 prints why it rejects an order in a table on standard output. Its standard error has only a count.
# The id of a rejected order is all zeros only in the release candidates.
REJECTED = re.compile(r"^\S+ +[0-9a-f-]{36} +error: (.*\S)", re.MULTILINE)
GOALS = {"provision": "provisioned", "start": "started", "stop": "stopped"}


def attempt_om(words: Sequence[str], host: Host, seconds: float, text: str = "", program: str = OM) -> Completed:
    """Run ``om`` with these words, and return how it has ended. text: its input."""
    return host.run([program, *words], seconds, text)


def attempt_action(words: Sequence[str], host: Host, seconds: float) -> Completed:
    """Run an action on an instance to its end, even if this process is killed.

    A broken pipe would end ``om`` half way, and the agent would call the instance starting for good.
    """
    return host.run([OM, *words], seconds, "", None, Redirection(is_spooled=True))


def run_om(words: Sequence[str], host: Host, seconds: float) -> str:
    """Run ``om`` with these words, and return its output. ApplyError has the agent's reason."""
    done = attempt_om(words, host, seconds)
    if done.code:
        raise ApplyError(f"{spell_words(words)}: {reason_of(done)}")
    return done.out


def start_daemon(host: Host) -> None:
    """Start this node's daemon, in a session of its own and without our output, which it would keep open."""
    # With LOGNAME, agent 2.1 asks systemd, even one that does not run.
    script = "test -d /run/systemd/system || unset LOGNAME; om daemon start >/dev/null 2>&1"
    done = host.run(["setsid", "--wait", "sh", "-c", script], DAEMON_START_SECONDS)
    if done.code:
        raise ApplyError(f"om daemon start: {done.words}")


def reason_of(done: Completed) -> str:
    """Return why a command has failed, which may be an order for a service."""
    rejected = REJECTED.search(done.out)
    return done._replace(err=rejected[1]).words if rejected else done.words


def is_queued(reason: str) -> bool:
    """Has agent 3 kept an order that it reports as rejected? It waits 0.3 s for a busy monitor, which takes the order later."""
    return "timeout publishing" in reason


def is_taken(order: str, done: Completed) -> bool:
    """Does the agent work on an order that may be repeated? Agent 3 rejects the repetition of a queued order."""
    return not done.code or (order in GOALS and f"(>{GOALS[order]}) already in progress" in reason_of(done))
