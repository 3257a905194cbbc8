"""Undoes the freeze that this node's agent has made at its rejoin, when cluster/freezes.py allows it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Dict, FrozenSet, NamedTuple, Tuple

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.om import Om
from osvc_ha.agents.sockets import find_agent
from osvc_ha.cluster.freezes import (
    AFTER,
    LABEL,
    NODE,
    Flag,
    Report,
    by_the_agent,
    find_peer_ahead,
    find_safe_wait,
    hindrance,
    is_ordered,
    label_of,
    list_movable,
)
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError

POLL = 0.3
# A hook may run before its daemon answers, and the daemon reports a thaw a moment after `om` has ended.
SILENT_SECONDS = 60.0
REPORT_SECONDS = 4.0
# A peer may never thaw: its hook may be missing.
TURN_SECONDS = 30.0
JOINING = ("", "init", "rejoin")


class Look(NamedTuple):
    """The cluster, the agents' reports, and the flags that this node's agent has made."""

    cluster: Cluster
    reports: Dict[str, Report]
    own: FrozenSet[str]

    @property
    def here(self) -> Report:
        """This node's report."""
        return self.reports[self.cluster.local]


class Agent(NamedTuple):
    """What a thaw needs of the agent. timeout: after this silence a node without quorum begins to crash itself.

    grace: how much longer it waits for a peer in maintenance. ends_alone: it also ends its services when its peers have shut down.
    """

    om: Om
    timeout: float
    grace: float
    ends_alone: bool


class Thaw:
    """Removes the freezes that an agent has set by itself.

    agent: costs a second of CPU on 2.1, and most runs do not need it, because each returning heartbeat starts one.
    say: gets a sentence for each change and each wait.
    """

    def __init__(self, agent: Callable[[], Agent], host: Host, say: Callable[[str], None]) -> None:
        self._agent = cache(agent)
        self._host = host
        self._say = say
        self._feed = Feed(host)
        self._steady: Tuple[Tuple[str, ...], float] = ((), 0.0)
        # The peer that thaws first, and since when this node waits for nothing else.
        self._ahead = "", 0.0
        # The label as it should be. The agent reports it later, and a full disk may refuse it.
        self._label: Dict[str, str] = {}
        self._waits = ""

    def look(self) -> Look:
        """Raise HaError when the agent does not answer."""
        cluster = self._feed.read()
        reports = reports_in(cluster.agent, self._feed.status, cluster.local)
        here = reports.get(cluster.local, Report())
        node = cluster.node(cluster.local)
        # The files count: agent 3 calls its node frozen until it has looked, and reports a change late.
        times = {key: _frozen_at(key) for key in (NODE, *cluster.objects_here())}
        reports[node.name] = here._replace(flags={key: Flag(at, here.flags.get(key, Flag(at)).ordered) for key, at in times.items() if at})
        cluster = replace(cluster, nodes={**cluster.nodes, node.name: replace(node, labels={**node.labels, **self._label})})
        return Look(cluster, reports, by_the_agent(cluster, reports, node.name))

    def run(self, seconds: float) -> str:
        """Run until the rejoin is over and no such freeze is left. Returns why one is left after these seconds, else ""."""
        host = self._host
        give_up = host.monotonic() + seconds
        heard = host.monotonic()
        joined = host.monotonic()
        has_agent = False
        while True:
            try:
                look = self.look()
                heard = host.monotonic()
                joined = heard if look.here.state in JOINING else joined
                if (look.own or look.here.state in JOINING) and not has_agent:
                    # That takes a while, so the reading is old afterwards, and the rejoin may just have ended.
                    self._agent()
                    has_agent = True
                    joined = host.monotonic()
                    continue
                why = self._act(look)
                if not look.own and heard - joined > AFTER:
                    return ""
            except HaError as error:
                why = str(error)
                if host.monotonic() - heard > SILENT_SECONDS:
                    raise
            if why and why != self._waits:
                self._say(f"this node stays frozen: {why}")
            self._waits = why
            if host.monotonic() > give_up:
                return why
            host.sleep(POLL)

    def _act(self, look: Look) -> str:
        why = self._why_wait(look)
        ahead = find_peer_ahead(look.cluster, look.reports) if look.own and not why else ""
        why = self._why_yield(ahead) or why
        due = [] if why else sorted(key for key in look.own if not is_ordered(look.cluster, look.reports, key))
        # The node comes last, because its thaw lets the agent start services.
        for key in reversed(due):
            self._thaw(key, look)
        if not due:
            self.write_label(look, label_of(look.here, look.own))
        return (why or "a person has frozen the same on all other living nodes") if look.own and not due else ""

    def _why_wait(self, look: Look) -> str:
        cluster = look.cluster
        now = self._host.monotonic()
        why = hindrance(cluster, look.reports)
        if look.own and not why:
            why = hindrance(
                cluster, {**look.reports, **{node: self._ask(node) for node in cluster.alive() if look.reports[node].sees is None}}
            )
        together = () if why else cluster.alive()
        if together != self._steady[0]:
            self._steady = together, now
        missing = " and ".join(sorted(set(cluster.nodes) - set(together)))
        if look.own and not why and missing:
            agent = self._agent()
            if not agent.ends_alone and (movable := list_movable(cluster)):
                return f"{missing} may still run {movable[0]}, because the hook is missing or old; if that node is off, unfreeze this one"
            if now - self._steady[1] < (seconds := find_safe_wait(cluster, agent.timeout, agent.grace)):
                return f"{missing} may be cut off, and needs up to {seconds:g} s to notice that"
        return why or ("the agent has not joined yet" if look.here.state in JOINING else "")

    def _why_yield(self, peer: str) -> str:
        now = self._host.monotonic()
        if peer != self._ahead[0]:
            self._ahead = peer, now
        if peer and now - self._ahead[1] < TURN_SECONDS:
            return f"{peer} unfreezes first, so that no service starts on both nodes"
        return ""

    def _ask(self, node: str) -> Report:
        """Return a peer of agent 2.1. One that does not answer hears nobody."""
        try:
            return reports_in("2.1", self._agent().om.status(node), node).get(node, Report())
        except HaError:
            return Report()

    def _thaw(self, key: str, look: Look) -> None:
        om = self._agent().om
        if _frozen_at(key) != look.here.flags[key].at:
            return
        om.thaw(key)
        self._say(f"unfroze {key or 'this node'}, which the agent had frozen at its rejoin; {' '.join(look.cluster.alive())} are up")
        if key == NODE:
            self._host.wait(lambda: not self._feed.read().node(look.cluster.local).frozen, REPORT_SECONDS, POLL)
            # A frozen node does not crash when it loses its majority, and the agent asks that question only once.
            if not self._feed.read().has_majority():
                om.freeze_node()
                self.write_label(look, Flag(_frozen_at(NODE)).mark)
                self._say("froze this node again, because the majority was lost at that moment")

    def write_label(self, look: Look, label: str) -> None:
        """Record which freezes a thaw may undo."""
        if label == look.cluster.node(look.cluster.local).labels.get(LABEL, ""):
            return
        om = self._agent().om
        self._label = {LABEL: label}
        with contextlib.suppress(HaError):
            om.set_node({f"labels.{LABEL}": label}) if label else om.unset_node(f"labels.{LABEL}")
            self._host.run(["sync", "--file-system", "/etc"])


def _frozen_at(key: str) -> float:
    """Return the time of a flag file; 0 without one. Both agents keep them in the same places."""
    folder = "node" if key == NODE else key.removeprefix("root/") if key.startswith("root/") else f"namespaces/{key}"
    try:
        return Path(find_agent().socket.parents[1], folder, "frozen").stat().st_mtime
    except FileNotFoundError:
        return 0.0
