"""Makes the changes that the checks advise, on this node."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from osvc_ha.agents.config_files import CLUSTER, superseding
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.om import daemon_pid
from osvc_ha.agents.om_calls import attempt_om
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.plugins.findings import Change, Finding

SECONDS = 120.0
Findings = Iterable[tuple[str, Finding]]


class Fix(NamedTuple):
    """The changes of one check. error: why they were not made."""

    check: str
    changes: tuple[Change, ...]
    error: str = ""


def fixes_in(findings: Findings, shared: bool) -> list[Fix]:
    """List the fixes of these findings. shared: with the changes that the agents copy to all nodes."""
    found = (Fix(name, tuple(change for change in finding.changes if shared or not change.shared)) for name, finding in findings)
    return [fix for fix in found if fix.changes]


def make(fix: Fix, host: Host, say: Callable[[Change], None]) -> Fix:
    """Make a fix, up to the first change that fails.

    It returns when the agent hears the same nodes as before, because a change may restart it.
    """
    feed = Feed(host)

    def is_back(nodes: set[str], former: int | None) -> bool:
        """former: the daemon that has to be replaced first."""
        with suppress(HaError):
            if former and daemon_pid(host) in (0, former):
                return False
            return nodes <= set(feed.read().alive())
        return False

    try:
        before = set(feed.read().alive())
        for change in fix.changes:
            say(change)
            # Under systemd, agent 3 only schedules its restart, and the old daemon answers for some seconds more.
            former = daemon_pid(host) if change.command == spelled("3", "restart") else None
            _make_change(change, host)
            if not host.wait(partial(is_back, before, former), SECONDS, 0.5):
                raise ApplyError(f"the agent does not hear {' '.join(sorted(before))} after `{change.command}`; see `om mon`")
    except HaError as error:
        return fix._replace(error=str(error))
    return fix


def _make_change(change: Change, host: Host) -> None:
    if change.file:
        host.replace(Path(change.file), change.text, 0o644)
    for _ in range(change.tries):
        with superseding(CLUSTER):
            done = _attempt_command(change, host)
        if not done.code:
            return
    raise ApplyError(f"{change.command}: {done.words}")


def _attempt_command(change: Change, host: Host) -> Completed:
    """Run a change's command, up to the first part that fails."""
    if not change.om:
        return host.run(["sh", "-c", change.command], SECONDS)
    done = attempt_om(change.om[0], host, SECONDS)
    for words in change.om[1:]:
        if done.code:
            break
        host.sleep(change.pause)
        done = attempt_om(words, host, SECONDS)
    return done
