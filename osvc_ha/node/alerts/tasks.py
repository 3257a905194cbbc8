"""The work of the node process for alerts: one task for the cluster's events, one that acts as a client, and one for what may take long."""

from __future__ import annotations

import logging
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.monitors import reports_in
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import clean
from osvc_ha.machine.parallel import of_each
from osvc_ha.node.alerts import stored
from osvc_ha.node.alerts.disks import find_full_disks, measure_disks
from osvc_ha.node.alerts.findings import Clients, Ending, Finding, Observer, find_ending
from osvc_ha.node.alerts.ledger import Ledger, Timers, Turn, add_changes, find_turn, format_ledger, list_changes, parse_ledger
from osvc_ha.node.alerts.messages import compose_message, defuse_text
from osvc_ha.node.alerts.sending import name_url, send_message, send_ping
from osvc_ha.node.alerts.stored import Settings, StoredText, is_ledger_behind, parse_settings
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.alerts")
# The seconds between two checks: at least, while something is pending, at rest, and for the chores.
PAUSE = 0.5
PENDING_SECONDS = 1.0
RESTING_SECONDS = 10.0
CHORE_SECONDS = 60.0
# The seconds between two rounds of a client's questions: at rest, and while a service does not serve.
ASK_SECONDS = 30.0
ASK_AGAIN_SECONDS = 10.0
# A node that has been away sends nothing for this long, while its agent fetches the ledger.
SETTLE_SECONDS = 20.0
# After so long without a reading, this node may have been away.
BLIND_SECONDS = 60.0
# Services that take pings limit their rate.
MOST_PINGING = 3
Reading = tuple[Cluster, Mapping[str, Any]]
ListWarnings = Callable[[Cluster, Host], Mapping[str, Sequence[str]]]
AskClients = Callable[[Cluster, Host], Clients]


class Teller:
    """Tells people the differences between findings and one ledger. is_pending: something waits to be told, sent or stored."""

    def __init__(self, store: StoredText, host: Host) -> None:
        self.is_pending = False
        self._store = store
        self._host = host
        self._ledger = Ledger()
        self._timers = Timers()
        self._write_at: float | None = None

    def read_ledger(self, fresh: bool = False) -> Ledger:
        """Return the stored ledger, or our own while that could not be stored."""
        found = parse_ledger(self._store.read_text(fresh))
        if found.serial >= self._ledger.serial:
            self._ledger = found
            self._write_at = None
        return self._ledger

    def forget_times(self) -> None:
        """Let each change last its whole time again."""
        self._timers = Timers()

    def tell_changes(
        self,
        findings: Mapping[str, Finding],
        end: Callable[[str, str], Ending | None],
        turn_in: Callable[[Ledger], Turn],
        cluster: Cluster,
        settings: Settings,
        not_before: float = -math.inf,
    ) -> None:
        """Send what is due at this node's turn. not_before: by the monotonic clock."""
        ledger = self.read_ledger()
        now = self._host.monotonic()
        changes = list_changes(ledger, findings, end, set(cluster.alive()) - {cluster.local})
        turn = turn_in(ledger)
        due = self._timers.select_due(changes, ledger, turn, now, not_before)
        self.is_pending = bool(changes or ledger.unsent)
        if (due or self._timers.is_retry_due(ledger, turn, now)) and self.read_ledger(fresh=True) == ledger:
            self._timers.note_try(now)
            defused = [change._replace(text=defuse_text(clean(change.text))) for change in due]
            changed = add_changes(ledger, defused, settings.mark_urls(), cluster.local, self._host.now())
            after = self._send_unsent(changed, cluster, settings)
            if after != ledger:
                self._ledger = after._replace(serial=ledger.serial + 1, sender=cluster.local)
                self._write_at = now
        if self._write_at is not None and now >= self._write_at:
            self._write_ledger()

    def _send_unsent(self, ledger: Ledger, cluster: Cluster, settings: Settings) -> Ledger:
        urls = settings.mark_urls()

        def send_to(mark: str) -> str:
            message = compose_message(cluster.name, ledger.unsent[mark], self._host.now())
            if error := send_message(urls[mark], message, self._host):
                LOG.warning("not sent to %s (%s): %s; it is tried again", name_url(urls[mark]), message.title, error)
            else:
                LOG.info("sent to %s: %s", name_url(urls[mark]), message.title)
            return error

        return ledger._replace(unsent={mark: ledger.unsent[mark] for mark, error in of_each(send_to, ledger.unsent).items() if error})

    def _write_ledger(self) -> None:
        self._write_at = self._host.monotonic() + RESTING_SECONDS
        self._store.write_text(format_ledger(self._ledger))


class Alerts:
    """The alerts of one node. read: returns a settled reading with the agent's document. open_store: returns a sec object's StoredText."""

    def __init__(
        self,
        read: Callable[[], Reading],
        list_warnings: ListWarnings,
        ask_clients: AskClients,
        host: Host,
        open_store: Callable[[str], StoredText] | None = None,
    ) -> None:
        open_store = open_store or partial(stored.SharedStore, host=host)
        self._read = read
        self._list_warnings = list_warnings
        self._host = host
        self._settings = open_store(stored.SETTINGS)
        self._events = Teller(open_store(stored.LEDGER), host)
        self._disks = Teller(stored.LocalStore(stored.DISK_LEDGER, host), host)
        self._observer = Observer()
        self._projects: Mapping[str, Sequence[str]] = {}
        self._ask_clients = ask_clients
        self._clients: Clients = {}
        self._read_at = -math.inf
        self._settled_at = -math.inf
        self._errors: dict[str, str] = {}

    def watch_events(self, hosting: Hosting) -> None:
        """Check after each change of the cluster, until the node process ends."""
        changed = threading.Event()
        hosting.ended.then(changed.set)
        while not hosting.ended.is_set():
            if not self._is_set_up():
                hosting.ended.wait(RESTING_SECONDS)
                continue
            with hosting.feed.waking(changed.set):
                while not hosting.ended.is_set() and self._is_set_up():
                    changed.clear()
                    self._attempt_work("alerts", self.check_events)
                    hosting.ended.wait(PAUSE)
                    changed.wait(PENDING_SECONDS if self._events.is_pending else RESTING_SECONDS)

    def repeat_chores(self, hosting: Hosting) -> None:
        """Do the chores once a minute, until the node process ends."""
        while not hosting.ended.is_set():
            self.do_chores()
            hosting.ended.wait(CHORE_SECONDS)

    def repeat_questions(self, hosting: Hosting) -> None:
        """Ask the services as a client does, until the node process ends."""
        while not hosting.ended.is_set():
            hosting.ended.wait(self.ask_services())

    def ask_services(self) -> float:
        """Find out which services serve their clients, if anybody wants messages. Return the seconds until that is due again."""
        clients: Clients = {}
        # The task for the events logs these errors.
        with suppress(HaError):
            if self._read_settings().urls:
                clients = self._ask_clients(self._read()[0], self._host)
        self._clients = clients
        return ASK_AGAIN_SECONDS if any(clients.values()) else ASK_SECONDS

    def check_events(self) -> None:
        """Read the cluster, and tell what is new, if it is this node's turn. HaError when the agent does not answer."""
        settings = self._read_settings()
        cluster, status = self._read()
        now = self._host.monotonic()
        reports = reports_in(cluster.agent, status, cluster.local)
        if not cluster.has_majority() or reports.get(cluster.local, Report()).joining:
            self._read_at = -math.inf
            return
        if now - self._read_at > BLIND_SECONDS:
            # What it remembers is from before its absence, and the others have told what has happened since.
            self._observer = Observer()
            self._settled_at = now + SETTLE_SECONDS
            self._events.forget_times()
        self._read_at = now
        clients = self._clients
        findings = self._observer.list_findings(cluster, reports, self._projects, clients, self._events.read_ledger().told, now)
        end = partial(find_ending, cluster=cluster, reports=reports, clients=clients)
        turn_in = partial(find_turn, cluster=cluster, is_behind=is_ledger_behind(cluster, status))
        self._events.tell_changes(findings, end, turn_in, cluster, settings, self._settled_at)

    def do_chores(self) -> None:
        """Ping, check this node's disks, and fetch the warnings of the projects. The failure of one does not hold up the others."""
        # The other task logs these errors.
        with suppress(HaError):
            settings = self._read_settings()
            if settings == Settings():
                return
            cluster, _ = self._read()
            if not cluster.has_majority():
                return
            if settings.ping and cluster.local in cluster.alive()[:MOST_PINGING]:
                self._log_once("the ping", send_ping(settings.ping, self._host))
            if settings.urls:
                self._attempt_work("the check of the disks", partial(self._check_disks, cluster, settings))
                self._attempt_work("the check of the projects' backups", partial(self._fetch_warnings, cluster))

    def _check_disks(self, cluster: Cluster, settings: Settings) -> None:
        shares = measure_disks(self._host)

        def describe_room(key: str, _: str) -> Ending:
            point = key.partition(" ")[2]
            return Ending(f"the disk {point} of {cluster.local} has room again" if point in shares else "", 0.0)

        findings = find_full_disks(shares, self._disks.read_ledger().told, cluster.local)
        self._disks.tell_changes(findings, describe_room, lambda _: Turn(), cluster, settings)

    def _fetch_warnings(self, cluster: Cluster) -> None:
        self._projects = self._list_warnings(cluster, self._host)

    def _read_settings(self) -> Settings:
        return parse_settings(self._settings.read_text())

    def _is_set_up(self) -> bool:
        """Does anybody want messages? After an error the next check says what is wrong."""
        with suppress(HaError):
            return bool(self._read_settings().urls)
        return True

    def _attempt_work(self, what: str, work: Callable[[], None]) -> None:
        try:
            work()
            self._log_once(what, "")
        except HaError as error:
            self._log_once(what, str(error))

    def _log_once(self, what: str, error: str) -> None:
        if error and error != self._errors.get(what):
            LOG.warning("%s: %s", what, error)
        self._errors[what] = error
