"""The resource under test: what a case can do with it, and what it can check."""

from __future__ import annotations

import contextlib
import fnmatch
import hashlib
import shutil
import stat
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from osvc_ha.agents import servers
from osvc_ha.agents.last_keywords import forget_service
from osvc_ha.host import Host
from osvc_ha.lab.conformance.command import Command, Ended
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.conformance.verdict import Failed
from osvc_ha.machine.processes import read_boot_id
from osvc_ha.planner.registry import SYSTEMS, load_system

# The driver's own deadline for a status is 20 s.
STATUS_SECONDS = 25.0
CALM_SECONDS = 5.0
# After a run that was killed, a program may still be starting. The next runs may fail for so long.
PATIENCE = 30.0
EVERY = 0.05
# A larger file counts as unchanged while its size and its time stay the same.
LARGEST_READ = 1 << 20


@dataclass(frozen=True)
class StatusReply:
    """A status: the agents' word for it, its messages, and how long the check took."""

    word: str
    said: str
    seconds: float

    def __str__(self) -> str:
        return f"status {self.word} ({self.said[-600:]})" if self.said else f"status {self.word}"


class Runner(Protocol):
    """How the driver is reached: as a process (executed.py), or inside an agent (inside.py).

    cannot: cases that cannot run this way, and why. slow: a verb takes a second, not a tenth of one.
    starts_what_it_provisions: provision also starts the resource. retry: exit codes after which a case may try again.
    """

    name: str
    slow: bool
    starts_what_it_provisions: bool
    cannot: Mapping[str, str]
    retry: tuple[int, ...]

    def give(self, keywords: Mapping[str, str]) -> None:
        """Set the keywords of the resource."""

    def begin(self, word: str) -> Command:
        """Begin start, stop, provision, unprovision, or another verb that the runner knows."""

    def kill(self, command: Command) -> None:
        """Kill the driver, and no program that it has started."""

    def status(self, seconds: float) -> StatusReply:
        """Evaluate the status now. Failed when there is no answer in time."""

    def find_breach(self, ended: Ended) -> str | None:
        """Return how this end of a run breaks the contract; None when it does not."""

    def close(self) -> None:
        """Remove everything that the runner has made."""


class Bench:
    """One resource in its private directory. ``clear`` runs before each case."""

    def __init__(self, subject: Subject, runner: Runner, place: Place, given: Mapping[str, str], kills: int) -> None:
        self.subject = subject
        self.runner = runner
        self.place = place
        self.kills = kills
        self._given = given

    @property
    def home(self) -> Path:
        """The directory of all its files and processes."""
        return self.place.home

    @property
    def keywords(self) -> Keywords:
        """The keywords that the resource has unless a case changes them."""
        return {**self.subject.keywords(self.place), **self._given}

    def clear(self) -> None:
        """End all processes, remove all files, set the usual keywords, and forget those of earlier cases."""
        self._forget()
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir(parents=True)
        self.subject.prepare(self.place, self.keywords)
        self.give()

    def close(self) -> None:
        """Remove the resource, and what was made for it."""
        self._forget()
        self.subject.finish(self.place)

    def _forget(self) -> None:
        """End all processes, and forget what the drivers remember of them."""
        self.end()
        forget_service(self.place.path, Host())
        servers.forget_service(self.place.path, Host())

    def give(self, **changed: str) -> None:
        """Set the usual keywords, and these."""
        self.runner.give({**self.keywords, **changed})

    def run(self, word: str) -> Ended:
        """Run a verb. It may succeed or fail, within the contract."""
        # An agent's start that fails includes a stop.
        ended = self.runner.begin(word).end(self.subject.seconds * (2 if self.runner.slow else 1))
        breach = self.runner.find_breach(ended)
        if breach is not None:
            raise Failed(breach, str(ended))
        return ended

    def succeed(self, word: str, why: str = "") -> Ended:
        """Run a verb, which must succeed."""
        ended = self.run(word)
        if ended.code != 0:
            raise Failed(f"{word} succeeds {why}".rstrip(), str(ended))
        return ended

    def converge(self, word: str, why: str) -> None:
        """Run a verb until it succeeds, as long as its exit code allows another try."""
        give_up = time.monotonic() + PATIENCE
        while (ended := self.run(word)).code != 0:
            if ended.code not in self.runner.retry or time.monotonic() >= give_up:
                raise Failed(f"{word} succeeds {why}", str(ended))
            time.sleep(EVERY)

    def refuse(self, word: str, *names: str) -> Ended:
        """Run a verb, which must fail with a sentence that contains these names."""
        ended = self.run(word)
        if ended.code == 0 or not all(name in ended.said for name in names):
            raise Failed(f"{word} fails with a sentence that names {' and '.join(names)}", str(ended))
        return ended

    def status(self) -> StatusReply:
        """Evaluate the status now."""
        reported = self.runner.status(STATUS_SECONDS)
        if "Traceback" in reported.said:
            raise Failed("status reports an error as a sentence", str(reported))
        return reported

    def expect(self, *words: str, when: str) -> StatusReply:
        """Evaluate the status, which must be one of these."""
        reported = self.status()
        if reported.word not in words:
            raise Failed(f"status {' or '.join(words)} {when}", str(reported))
        return reported

    def bring_up(self) -> tuple[str, ...]:
        """Start it, check that it is up, and return what runs."""
        self.succeed("start")
        self.expect("up", when="after a start")
        return self.running()

    def running(self) -> tuple[str, ...]:
        """Return what runs now (bodies.py), without what comes and goes by itself."""
        return self.subject.body.lasting(self.home)

    def parts(self) -> tuple[str, ...]:
        """Return all that runs now."""
        return self.subject.body.parts(self.home)

    def end(self) -> None:
        """End all that runs, as a crash does."""
        self.subject.body.end(self.home)

    def cut_power(self) -> None:
        """Leave what the next boot finds. The places that the system has below /run by default are empty, and the boot has another id."""
        if not getattr(self.subject.body, "survives", False):
            self.end()
        servers.forget_service(self.place.path, Host())
        for place in (Path(self.keywords[name]) for name in list_volatile_keywords(self.subject.system) if name in self.keywords):
            if self.home in place.parents:
                shutil.rmtree(place, ignore_errors=True)
        boot = read_boot_id(Host()).encode()
        for file in self.home.rglob("*"):
            if not file.is_file() or file.stat().st_size > LARGEST_READ:
                continue
            content = file.read_bytes()
            if boot in content:
                file.write_bytes(content.replace(boot, str(uuid.uuid4()).encode()))

    def describe(self, parts: Iterable[str]) -> str:
        """Name these parts for a report."""
        return ", ".join(map(self.subject.body.describe, parts)) or "nothing"

    def expect_none(self, when: str) -> None:
        """Check that nothing runs. What a killed run has started gets a moment to end."""
        give_up = time.monotonic() + CALM_SECONDS
        while left := self.parts():
            if time.monotonic() >= give_up:
                raise Failed(f"nothing runs {when}", self.describe(left))
            time.sleep(EVERY)

    def expect_as_many(self, usual: Sequence[str], when: str) -> None:
        """Check that as many run as usual."""
        found = self.running()
        if len(found) != len(usual):
            raise Failed(f"{len(usual)} processes or mounts {when}", self.describe(found))

    def mark_files(self, without: tuple[str, ...] = ()) -> dict[str, str]:
        """Map path below home to a mark that changes with the file. without: patterns of names, or of paths below home, to leave out."""
        found = {}
        for path in sorted(self.home.rglob("*")):
            name = str(path.relative_to(self.home))
            if not any(fnmatch.fnmatch(name if "/" in pattern else path.name, pattern) for pattern in without):
                with contextlib.suppress(FileNotFoundError):
                    found[name] = _mark_file(path)
        return found

    @contextlib.contextmanager
    def hang_programs(self) -> Iterator[None]:
        """While it lasts, the programs hang, and have done so for long."""
        with self.subject.body.hang(self.home, self.place.beside):
            self.subject.age(self.place)
            yield

    def await_condition(self, condition: Callable[[], bool], expected: str) -> None:
        """Wait until the condition holds."""
        give_up = time.monotonic() + PATIENCE
        while not condition():
            if time.monotonic() >= give_up:
                raise Failed(expected, f"not reached within {PATIENCE:g} s; {self.status()}")
            time.sleep(EVERY)


def list_volatile_keywords(system: str) -> tuple[str, ...]:
    """Return the keywords of a system whose default is a place that a boot empties."""
    keywords = load_system(system).keywords if system in SYSTEMS else ()
    return tuple(keyword.name for keyword in keywords if keyword.default.startswith("/run/"))


def describe_changes(before: Mapping[str, str], after: Mapping[str, str]) -> str:
    """Return which files are new, gone or changed; "" when none is."""
    came = [f"new: {name}" for name in after if name not in before]
    went = [f"gone: {name}" for name in before if name not in after]
    changed = [f"changed: {name}" for name in before if name in after and before[name] != after[name]]
    return ", ".join((*came, *went, *changed))


def _mark_file(path: Path) -> str:
    found = path.lstat()
    if stat.S_ISREG(found.st_mode) and found.st_size > LARGEST_READ:
        return f"{found.st_ino} {found.st_mode:o} {found.st_size} {found.st_mtime_ns}"
    if stat.S_ISREG(found.st_mode):
        return f"{found.st_ino} {found.st_mode:o} {hashlib.sha256(path.read_bytes()).hexdigest()}"
    # A directory's time changes with its files, which have marks of their own.
    return f"{found.st_mode:o}" if stat.S_ISDIR(found.st_mode) else f"{found.st_ino} {found.st_mode:o}"
