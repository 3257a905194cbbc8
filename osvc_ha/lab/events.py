"""Whether a scene went the intended way, by what servers, drivers and followers have logged. No verdict here depends on seconds."""

from __future__ import annotations

import contextlib
import re
from dataclasses import dataclass
from pathlib import Path

from osvc_ha.planner.errors import ApplyError

from .processes import wait_until

# A follower logs a takeover when the takeover is over, which may be after the clients write again.
LOG_SECONDS = 15.0


@dataclass(frozen=True)
class Event:
    """Holds one event of the demo.

    what: the event, as a clause. files: a glob for the logs that tell it. pattern: a regular expression for its line.
    instead: a regular expression for the lines that tell what happened in its place.
    """

    what: str
    files: str
    pattern: str
    instead: str = ""


@dataclass(frozen=True)
class Way:
    """How a scene is meant to go. needs: events that have to happen. bars: events that must not happen. slow: events that get a remark."""

    needs: tuple[Event, ...] = ()
    bars: tuple[Event, ...] = ()
    slow: tuple[Event, ...] = ()


@dataclass(frozen=True)
class Findings:
    """Collects the results of the demo.

    events: what happened as intended. faults: why a scene fails. remarks: what was slower than usual.
    """

    events: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()

    def __add__(self, other: Findings) -> Findings:
        return Findings(self.events + other.events, self.faults + other.faults, self.remarks + other.remarks)


class Logs:
    """What the logs below a directory gain from now on, as far as they matter for a way."""

    def __init__(self, directory: Path, way: Way) -> None:
        self._directory = directory
        self._way = way
        files = (file for event in (*way.needs, *way.bars, *way.slow) for file in directory.glob(event.files))
        self._sizes: dict[Path, int] = {file: file.stat().st_size for file in files}

    def findings(self, seconds: float = LOG_SECONDS) -> Findings:
        """Compare the logs with the way. Waits so long for the events that have to happen."""
        way = self._way
        with contextlib.suppress(ApplyError):
            wait_until("the events of the scene", lambda: all(map(self._happened, way.needs)), seconds, 0.1)
        seen = [event for event in way.needs if self._happened(event)]
        faults = [self._missing(event) for event in way.needs if event not in seen]
        faults += [f"not intended: {event.what}" for event in way.bars if self._happened(event)]
        return Findings(
            tuple(event.what for event in seen), tuple(faults), tuple(event.what for event in way.slow if self._happened(event))
        )

    def _happened(self, event: Event) -> bool:
        return bool(self._matches(event.files, event.pattern))

    def _missing(self, event: Event) -> str:
        instead = self._matches(event.files, event.instead) if event.instead else []
        return f"no log shows that {event.what}" + (f' (logged instead: "{instead[-1]}")' if instead else "")

    def _matches(self, files: str, pattern: str) -> list[str]:
        found = []
        for file in sorted(self._directory.glob(files)):
            with open(file, "rb") as log:
                log.seek(self._sizes.get(file, 0))
                found += [match[0] for match in re.finditer(pattern, log.read().decode(errors="replace"))]
        return found


def follower(what: str, system: str, words: str) -> Event:
    """Return a takeover in the log of a system's follower, with these words."""
    takeover = rf"{system}: process \d+ has ended"
    return Event(what, f"*-watch-{system}.log", f"{takeover}.*{words}", f"{takeover}.*")


def stop_step(what: str, system: str, step: str) -> Event:
    """Return a step in the output of a system's STOP."""
    return Event(what, f"*-{system}-stop.log", f"(?m)^{step} ")
