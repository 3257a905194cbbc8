"""Test a driver inside the real agent on this node: `om` drives a temporary service, which is purged at the end."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePath

import osvc_ha
from osvc_ha import PROGRAM
from osvc_ha.admin.install.places import list_site_drivers
from osvc_ha.agents.sockets import find_agent, local_name
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.addresses import address_of
from osvc_ha.host import Host
from osvc_ha.lab.conformance.bench import StatusReply
from osvc_ha.lab.conformance.command import Command, Ended
from osvc_ha.lab.conformance.dialects import DIALECTS, PURGE_SECONDS, render_service
from osvc_ha.lab.conformance.subject import Place, Subject
from osvc_ha.lab.conformance.verdict import Failed
from osvc_ha.planner.errors import ApplyError

OM_SECONDS = 60.0
KNOWN_SECONDS = 30.0
EVERY = 0.2
# What Python raises when a document has an unexpected form.
MALFORMED = (ValueError, KeyError, IndexError, TypeError, AttributeError)


def find_own_address() -> str:
    """Return this node's address in its cluster. HaError when there is no agent, or no address."""
    cluster = Source(None, "", Host()).read()
    return address_of(cluster.node(cluster.local), cluster.resolved)


def _find_driver_group(system: str) -> str:
    """Return the driver group of a system on agent 2.1: the folder of its driver."""
    drivers = map(PurePath, list_site_drivers(Path(osvc_ha.__file__).parent))
    return next(file.parent.name for file in drivers if file.stem == f"ha{system}")


class Inside:
    """One `om` command for each verb. ApplyError when the service cannot be created."""

    slow = True
    starts_what_it_provisions = True
    # The agent ends with 1 after every kind of error.
    retry: tuple[int, ...] = (1,)

    def __init__(self, subject: Subject, place: Place) -> None:
        agent = find_agent().agent
        self.name = f"agent {agent}"
        self._system = subject.system
        self._place = place
        self._dialect = DIALECTS[agent](_find_driver_group(subject.system))
        self.cannot = self._dialect.cannot
        self._program = PROGRAM if Path(PROGRAM).exists() else str(Path(sys.executable).with_name("osvc-ha"))
        self._options: Mapping[str, str] = {}
        self._standby = False
        self._created = False

    def give(self, keywords: Mapping[str, str]) -> None:
        """Write them as options of the resource. The first call creates the service."""
        if self._standby:
            self._run_om(*self._dialect.drop(("standby",)))
            self._standby = False
        options = self._dialect.section(self._system, self._program, keywords)
        if not self._options:
            self._create(options)
        changed = {name: value for name, value in options.items() if self._options.get(name) != value}
        gone = [name for name in self._options if name not in options]
        if gone:
            self._run_om(*self._dialect.drop(gone))
        if changed and self._options:
            self._run_om(*self._dialect.change(changed))
        self._options = options

    def begin(self, word: str) -> Command:
        """Run the verb in this node's instance alone."""
        if word == "standby on":
            self._standby = True
        return self._begin_om(word, *self._dialect.words[word])

    def kill(self, command: Command) -> None:
        """Kill `om`, and the driver that it runs as a separate process."""
        command.kill()
        for pid in tuple(self._list_drivers()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def status(self, seconds: float) -> StatusReply:
        """Have the agent evaluate it now."""
        ended = self._begin_om("status", *self._dialect.status).end(seconds)
        try:
            word, said = self._dialect.read(ended.out)
        except MALFORMED as error:
            raise Failed(f"a status of {self._dialect.rid} in JSON", f"{ended} ({type(error).__name__}: {error})") from error
        return StatusReply(word, said, ended.seconds)

    def find_breach(self, ended: Ended) -> str | None:
        """Look for the stack trace that the agent prints when a driver raises an unexpected exception."""
        traced = "Traceback" in ended.said or "this is a fault of osvc_ha" in ended.said
        return "an error is a sentence, not a stack trace" if traced else None

    def close(self) -> None:
        """Purge the service. ApplyError says how to do that by hand."""
        if not self._created:
            return
        try:
            ended = self._purge()
            why = str(ended) if ended.code else ""
        except Failed as failure:
            why = str(failure)
        if why:
            raise ApplyError(f"{self._place.path} may be left; remove it with `om {self._place.path} purge`: {why}")

    def _purge(self) -> Ended:
        return self._begin_om("purge", *self._dialect.purge).end(PURGE_SECONDS + OM_SECONDS)

    def _create(self, options: Mapping[str, str]) -> None:
        file = self._place.home.with_name("service.conf")
        file.write_text(render_service(self._dialect, local_name(), options), encoding="utf-8")
        # A killed run may have left its service behind. Without one the command fails, which does not matter.
        self._purge()
        self._run_om("create", "--config", str(file))
        self._created = True
        source = Source(None, "", Host())
        change = self._dialect.change({"type": options["type"]})
        give_up = time.monotonic() + KNOWN_SECONDS
        while not self._is_known(source, change):
            if time.monotonic() >= give_up:
                raise ApplyError(f"{self._place.path}: created, but the agent does not know it after {KNOWN_SECONDS:g} s")
            time.sleep(EVERY)

    def _is_known(self, source: Source, change: tuple[str, ...]) -> bool:
        """Can the service be changed, is it in the cluster, and has it a status? A daemon notices a new file after a while.

        Until then agent 3 answers with a status without resources.
        """
        if self._place.path not in source.read().objects or self._begin_om("change", *change).end(OM_SECONDS).code != 0:
            return False
        try:
            word, _ = self._dialect.read(self._begin_om("status", *self._dialect.status).end(OM_SECONDS).out)
        except MALFORMED:
            return False
        return word != ""

    def _run_om(self, *words: str) -> None:
        ended = self._begin_om(words[0], *words).end(OM_SECONDS)
        if ended.code != 0:
            raise ApplyError(f"om {self._place.path} {' '.join(words[:2])}: {ended.said[-600:]}")

    def _begin_om(self, word: str, *words: str) -> Command:
        env = {name: value for name, value in os.environ.items() if name in ("PATH", "HOME", "LANG", "OSVC_ROOT_PATH")}
        return Command(word, ("om", self._place.path, *words), env)

    def _list_drivers(self) -> Iterator[int]:
        """Yield the processes that drive the service: `om`, known by its command line, and `osvc-ha resource`, by its environment."""
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                words = Path(f"/proc/{pid}/cmdline").read_bytes().decode(errors="replace").split("\0")
                reported = Path(f"/proc/{pid}/environ").read_bytes().decode(errors="replace").split("\0")
                driver = ("resource", self._system) in zip(words, words[1:]) and f"OPENSVC_SVCPATH={self._place.path}" in reported
                if self._place.path in words or driver:
                    yield pid
