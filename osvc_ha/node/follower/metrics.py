"""The follower's metrics, on a loopback port and in a file for the node exporter.

A reconcile only leaves what it saw. The numbers are computed when they are read, in another thread, and no server is asked for them.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any
lazy from http.server import BaseHTTPRequestHandler
lazy from socketserver import TCPServer

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.expiry import Certificate, measure_expiry
from osvc_ha.planner.measures import Measure, Measures, render
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Followed, Status, Verb

LOG = logging.getLogger("osvc_ha.follower.metrics")
WRITE_EVERY = 5.0
CLIENT_SECONDS = 2.0
# Where each port has the metrics of all followers of its process.
ALL_ROUTE = "/all"
_EXPORTED: list[Meter] = []


class Meter:
    """Collects and exports the follower's metrics.

    port, directory: where to export; 0 and None for nowhere. A failure there is a warning, and the follower goes on.
    """

    def __init__(self, service: str, port: int, directory: Path | None, host: Host) -> None:
        self._service = service
        self._port = port
        self._directory = directory
        self._host = host
        self._looks: dict[str, tuple[Followed, Cluster, Any]] = {}
        self._counts: dict[str, Mapping[str, float]] = {}
        self._certificates: dict[str, tuple[Certificate, ...]] = {}
        # By system: since when it has no leader and when that became known; how long it last had none.
        self._leaderless: dict[str, tuple[float, float]] = {}
        self._outages: dict[str, float] = {}

    def note_lost_leader(self, name: str, since: float) -> None:
        """Note that a group had no leader just now. since: when the leader was lost (time.monotonic)."""
        self._leaderless[name] = min(since, self._leaderless.get(name, (since,))[0]), time.monotonic()

    def look(self, resource: Followed, cluster: Cluster, actual: Any, began: float) -> None:
        """Keep a system's state."""
        if not (self._directory or self._port or any(meter._port for meter in tuple(_EXPORTED))):
            return
        name = resource.system.name
        self._looks[name] = resource, cluster, actual
        had_no_leader = name in self._leaderless and began >= self._leaderless[name][1]
        if had_no_leader and Measure("has_leader", 1) in _compute_measures(resource, cluster, actual):
            self._outages[name] = began - self._leaderless.pop(name)[0]

    def count(self, name: str, seconds: float, failed: bool, health: Health | None) -> None:
        """Count a reconcile that has ended."""
        more = {"reconciles_total": 1, "reconcile_failures_total": failed, "reconcile_seconds_total": seconds}
        counts = {key: self._counts.get(name, {}).get(key, 0) + value for key, value in more.items()}
        status = {"up": health.status is Status.UP, "warnings": len(health.lines)} if health else {}
        self._certificates[name] = health.certificates if health else ()
        self._counts[name] = {**counts, **status, "last_look_timestamp_seconds": time.time()}
        if health and health.status is Status.UNDEF:
            self._looks.pop(name, None)
        # A group without a leader has a warning, so the usual reconcile computes nothing.
        elif health and health.lines and name in self._looks and Measure("has_leader", 0) in _compute_measures(*self._looks[name]):
            self.note_lost_leader(name, time.monotonic() - seconds)

    def page(self) -> str:
        """Return this follower's metrics, as text."""
        return render(self._list_measures())

    def _choose_page(self, route: str) -> str:
        meters = tuple(_EXPORTED) if route == ALL_ROUTE else (self,)
        return render(measure for meter in meters for measure in meter._list_measures())

    def _list_measures(self) -> list[Measure]:
        found = {name: [Measure(*pair) for pair in counts.items()] for name, counts in self._counts.copy().items()}
        for name, seen in self._looks.copy().items():
            found.setdefault(name, []).extend(_compute_measures(*seen))
            resource, cluster, actual = seen
            backups = history.judge_backups(resource.system, resource.config, cluster, actual, self._host)
            if backups:
                found[name].extend(backups.measures())
        for name, certificates in self._certificates.copy().items():
            found.setdefault(name, []).extend(measure_expiry(certificates))
        for name, seconds in self._outages.copy().items():
            found.setdefault(name, []).append(Measure("last_outage_seconds", seconds))
        return [each._replace(labels={"path": self._service, "system": name, **each.labels}) for name in found for each in found[name]]

    @contextmanager
    def exported(self) -> Iterator[None]:
        """Export the metrics for as long as the context lasts."""
        with ExitStack() as stack:
            _EXPORTED.append(self)
            stack.callback(_EXPORTED.remove, self)
            if self._port:
                _serve_metrics(self._port, self._choose_page, stack)
            if self._directory:
                ended = threading.Event()
                name = short_name(self._service or "watch")
                thread = Thread(target=self._write_file, args=(self._directory / f"osvc_ha.{name}.prom", ended), name="metrics file")
                thread.start()
                stack.callback(thread.join)
                stack.callback(ended.set)
            yield

    def _write_file(self, file: Path, ended: threading.Event) -> None:
        """Keep the file current. A follower that is stopped removes its file. One that dies leaves it, and its age raises an alert."""
        written = None
        said = ""
        while not ended.wait(WRITE_EVERY):
            counts = self._counts.copy()
            if counts != written:
                try:
                    self._host.replace(file, self.page(), 0o644)
                    written = counts
                    said = ""
                except HaError as error:
                    if str(error) != said:
                        said = str(error)
                        LOG.warning("metrics: %s", said)
        with suppress(HaError):
            self._host.remove(file)


def _compute_measures(resource: Followed, cluster: Cluster, actual: Any) -> Measures:
    with suppress(HaError):
        if resource.system.reporting.measures:
            return resource.system.reporting.measures(actual, resource.system.desired(resource.config, cluster, Verb.FOLLOW))
    return ()


def _serve_metrics(port: int, page: Callable[[str], str], stack: ExitStack) -> None:
    class Handler(BaseHTTPRequestHandler):
        timeout = CLIENT_SECONDS

        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
            self.end_headers()
            self.wfile.write(page(self.path).encode())

        def handle(self) -> None:
            with suppress(ConnectionError):
                super().handle()

        def log_message(self, *_: Any) -> None:
            """Log nothing: a scrape is no news."""

    class Server(TCPServer):
        allow_reuse_address = True

    try:
        server = stack.enter_context(Server(("127.0.0.1", port), Handler))
    except OSError as error:
        LOG.warning("metrics_port=%d: %s; give each follower a port of its own", port, error.strerror)
        return
    Thread(target=server.serve_forever, name="metrics port").start()
    stack.callback(server.shutdown)
