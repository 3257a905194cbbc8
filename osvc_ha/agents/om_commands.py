"""Single commands of ``om`` that this node gives. orders.py has those that wait for the whole cluster."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.agents.config_files import superseding
from osvc_ha.agents.om_calls import attempt_action, attempt_om, is_queued, is_taken, reason_of, run_om
from osvc_ha.agents.raw import short
from osvc_ha.cluster.agent_words import CERTIFICATE, WORDS, list_words, spell_words
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError

READ_SECONDS = 15.0
ORDER_SECONDS = 60.0
# An agent refuses an order while it works on the one before.
BUSY_SECONDS = 60.0


def act_on_instance(path: str, what: str, agent: str, host: Host, seconds: float = ORDER_SECONDS) -> None:
    """Stop, start, freeze or thaw this node's instance of a service. what: a key of WORDS."""
    words = (short(path), *WORDS[agent][what])
    done = attempt_action(words, host, seconds)
    if done.code:
        raise ApplyError(f"{spell_words(words)}: {reason_of(done)}")


def set_keywords(path: str, values: Sequence[str], agent: str, host: Host, seconds: float = ORDER_SECONDS) -> None:
    """Change a service's config, which restarts nothing. values: ``section.keyword=value``."""
    with superseding(path):
        run_om(list_words(agent, "service_set", *values, path=path), host, seconds)


def set_node_label(name: str, value: str, agent: str, host: Host) -> None:
    """Change a label of this node."""
    run_om(list_words(agent, "node_set", f"labels.{name}={value}"), host, ORDER_SECONDS)


def order_switch(path: str, to: str, host: Host) -> str | None:
    """Order a service's move to a node, and do not wait for it. Return why the agent refuses; None if it has the order."""
    done = attempt_om((short(path), "switch", "--to", to), host, ORDER_SECONDS)
    if not done.code or is_queued(reason_of(done)):
        return None
    return reason_of(done)


def switch_service(path: str, to: str | None, host: Host, seconds: int, spare_seconds: float) -> None:
    """Move a service to a node, or to the one that the agents choose. `om` waits for ``seconds``, and we for ``spare_seconds`` more."""
    choice = ("--to", to) if to else ()
    run_om((short(path), "switch", *choice, "--wait", "--time", f"{seconds}s"), host, seconds + spare_seconds)


def repeat_failed_order(path: str, order: str, host: Host) -> list[str]:
    """End a service's failed order, clear the failure, and give `provision` or `start` again. Return the commands."""
    commands = [(path.removeprefix("root/"), word) for word in ("abort", "clear", order)]
    for words in commands:
        _repeat_until_taken(words, host)
    return [spell_words(words) for words in commands]


def _repeat_until_taken(words: Sequence[str], host: Host) -> None:
    give_up = host.monotonic() + BUSY_SECONDS
    while True:
        done = attempt_om(words, host, ORDER_SECONDS)
        is_needless = "already" in done.words.replace("already in progress", "")
        if is_taken(words[1], done) or is_needless:
            return
        if host.monotonic() > give_up:
            raise ApplyError(f"{spell_words(words)}: still refused after {BUSY_SECONDS:g} s: {reason_of(done)}; see `om mon`")
        host.sleep(1.0)


def read_schedules(paths: Sequence[str], agent: str, host: Host) -> str:
    """Return the agent's list of these services' schedules, as JSON in its own form."""
    return attempt_om(("svc", *WORDS[agent]["schedules"], "-s", ",".join(paths)), host, READ_SECONDS).out


def read_cluster_certificate(host: Host) -> str | None:
    """Return the certificate that agent 3 stores for the cluster; None if it cannot be read."""
    try:
        return run_om((CERTIFICATE, "key", "decode", "--name", "certificate"), host, READ_SECONDS)
    except HaError:
        return None
