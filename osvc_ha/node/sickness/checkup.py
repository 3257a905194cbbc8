"""The task that checks this node. It needs no agent, and waits for no other node."""

from __future__ import annotations

import logging
import math
import threading
from pathlib import Path

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.holds import UNFIT
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.jobs.process import DIRECTORY
from osvc_ha.agents.sources.engine_rules import has_lost_rules
from osvc_ha.cluster.sickness import LOST_RULES, Condition, Fault, Kind, follow_condition
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.peers import answerable
from osvc_ha.node.sickness import reserve
from osvc_ha.node.sickness.disks import ALWAYS, find_disk_faults, list_directories
from osvc_ha.node.sickness.rules import keep_rules
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.sickness")
RULES_COPY = DIRECTORY / "docker.rules"
# The seconds between two checks: of a healthy node's disks, of a sick node's, of the rules, and of the list of directories.
RESTING_SECONDS = 2.0
ALERT_SECONDS = 0.5
# Between two such checks of a sick node, the reserve is asked this often.
RESERVE_SECONDS = 0.05
RULES_SECONDS = 4.0
LISTING_SECONDS = 30.0
# A Docker that starts has no rules yet.
NO_RULES_SECONDS = 20.0
ENGINE_SECONDS = 10.0


class Checkup:
    """Holds this node's condition, for other threads too. changed: is set when the node falls sick or recovers."""

    def __init__(self) -> None:
        # A new node process goes on with the verdict of the last one.
        self.condition = Condition(is_sick=UNFIT.exists())
        self.changed = threading.Event()
        self.directories = list(ALWAYS)
        self._listed_at = -math.inf
        self._rules_checked_at = -math.inf
        self._rules_lost_at: float | None = None
        self._rules_error: str | None = None

    def run(self, hosting: Hosting) -> None:
        """Check until the node process ends."""
        while not hosting.ended.is_set():
            self._list_directories(hosting)
            faults = find_disk_faults(self.directories, strictly=self.condition.is_sick)
            if not faults and not self.condition.is_sick:
                reserve.fill_reserve(reserve.DIRECTORY)
            if self._lacks_rules(hosting.host):
                faults.append(LOST_RULES)
            self._note_faults(faults, hosting.host)
            if any(fault.kind is Kind.EXHAUSTED for fault in faults):
                _feed_agent(hosting)
            else:
                hosting.ended.wait(ALERT_SECONDS if faults else RESTING_SECONDS)

    def _list_directories(self, hosting: Hosting) -> None:
        cluster = hosting.feed.last_settled
        if cluster and hosting.host.monotonic() - self._listed_at >= LISTING_SECONDS:
            self.directories = list_directories(cluster, hosting.host)
            self._listed_at = hosting.host.monotonic()

    def _note_faults(self, faults: list[Fault], host: Host) -> None:
        was_sick = self.condition.is_sick
        self.condition = follow_condition(self.condition, faults, host.monotonic())
        if self.condition.is_sick == was_sick:
            return
        self.changed.set()
        if was_sick:
            LOG.info("this node is healthy again")
        else:
            LOG.warning("this node is sick: %s", "; ".join(fault.why for fault in faults))

    def _lacks_rules(self, host: Host) -> bool:
        """Repair Docker's rules when that is due, and return whether they have been gone for a while."""
        now = host.monotonic()
        if now - self._rules_checked_at >= RULES_SECONDS:
            self._rules_checked_at = now
            if self._try_to_keep_rules(host):
                self._rules_lost_at = None
            elif self._rules_lost_at is None:
                self._rules_lost_at = now
        return self._rules_lost_at is not None and now - self._rules_lost_at >= NO_RULES_SECONDS

    def _try_to_keep_rules(self, host: Host) -> bool:
        """Return False only if the rules are known to be gone. Each new error is logged once."""
        try:
            return keep_rules(RULES_COPY, lambda: _list_addresses(host), host)
        except HaError as error:
            if str(error) != self._rules_error:
                LOG.warning("Docker's firewall rules are not kept: %s", error)
            self._rules_error = str(error)
        return not _find_lost_rules(host)


def _feed_agent(hosting: Hosting) -> None:
    """Keep a little room free until the next check."""
    until = hosting.host.monotonic() + ALERT_SECONDS
    while hosting.host.monotonic() < until and not hosting.ended.wait(RESERVE_SECONDS):
        reserve.spend_reserve(reserve.DIRECTORY)


def _list_addresses(host: Host) -> set[str]:
    containers = open_engine(DOCKER, host, ENGINE_SECONDS).list_containers()
    return {address.ip for container in containers for address in container.addresses.values()}


def _find_lost_rules(host: Host) -> list[Fault]:
    """Rules that cannot be read are not known to be gone."""
    try:
        return [LOST_RULES] if has_lost_rules(host) else []
    except HaError:
        return []


@answerable
def list_own_faults(host: Host, directories: list[Path]) -> list[str]:
    """Return why this node should take nothing over from a sick one."""
    faults = (*find_disk_faults(directories, strictly=True), *_find_lost_rules(host))
    return [fault.why for fault in faults] or (["it has just been sick"] if UNFIT.exists() else [])
