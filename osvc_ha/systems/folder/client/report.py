"""What a sender tells the status about one standby, in a file."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.records import Format
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Record, Standby

LOG = LazyLog("osvc_ha.folder")
WINDOW_SECONDS = 60.0
LONGEST_PAUSE = 15.0


class Sent(NamedTuple):
    """A report in its file. current: by time.monotonic, when the standby last had every write. worst: its longest lag within a minute."""

    current: float | None = None
    worst: float = 0.0
    error: str = ""
    failures: int = 0
    aside: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


SENT_FORMAT = Format(Sent, 1, in_status=True)


def _read_sent(file: Path, host: Host) -> Sent:
    return SENT_FORMAT.load(host.read(file) or "{}", file)


def read_report(config: Config, node: str, host: Host) -> Standby:
    """Read a sender's report."""
    sent = _read_sent(config.report(node), host)
    if sent.current is None:
        return Standby(None, sent.error, sent.aside, sent.warnings)
    age = host.monotonic() - sent.current
    return Standby(max(sent.worst, age), sent.error, sent.aside, sent.warnings, age)


class Report:
    """Writes the report, and goes on from that of a sender that has died. theirs: the standby's last answer. failures: in a row."""

    def __init__(self, config: Config, node: str, host: Host) -> None:
        self._file = config.report(node)
        self._node = node
        self._host = host
        self._path = config.path
        self.theirs = Record()
        self.failures = 0
        self._error = ""
        self._current: float | None = _read_sent(self._file, host).current
        self._lags: list[tuple[float, float]] = []
        self._write("")

    def note_copy(self, moment: float, pause: float, left_out: str = "") -> None:
        """Note that the standby has every write before a moment. pause: the seconds from its answer until the next copy begins."""
        now = self._host.monotonic()
        # The next copy will take about as long as this one.
        lag = max(2 * (now - moment) + pause, 0.0 if self._error else now - (self._current or moment))
        self._lags = [*(pair for pair in self._lags if now - pair[0] < WINDOW_SECONDS), (now, lag)]
        self._current = moment
        self.failures = 0
        self._write(left_out)

    def note_failure(self, error: Exception) -> float:
        """Note a failed copy, and return the seconds until the next try."""
        self.failures += 1
        self._write(str(error).removeprefix(f"{self._node}: "))
        return min(LONGEST_PAUSE, self.failures)

    def _write(self, error: str) -> None:
        if error != self._error:
            LOG.warning("%s on %s: %s", self._path, self._node, error or "all is well again")
        self._error = error
        worst = max((lag for _, lag in self._lags), default=0.0)
        report = Sent(self._current, worst, error, self.failures, self.theirs.aside, tuple(self.theirs.warnings))
        with suppress(HaError):
            self._host.replace(self._file, SENT_FORMAT.dump(report))
