"""Runs each job in a thread of its own, as long as its file says so."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Collection
from contextlib import ExitStack, suppress
from pathlib import Path

from osvc_ha.agents.jobs.files import Job, list_jobs, read_job
from osvc_ha.agents.jobs.hosting import Ended, Feed, Hosting
from osvc_ha.agents.jobs.process import LOG_FILE
from osvc_ha.host import Host
from osvc_ha.node.hosts import JobHost
from osvc_ha.node.logs import logging_to_file
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.node.workers")
END_SECONDS = 15.0
LAST_SECONDS = 5.0
FIRST_BACK_OFF = 1.0
LONGEST_BACK_OFF = 30.0
Work = Callable[[Hosting], None]


class Locks:
    """Has one lock for each name."""

    def __init__(self) -> None:
        self._locks: dict[str, threading.Lock] = {}

    def find_lock(self, name: str) -> threading.Lock:
        """Return the lock of a name."""
        return self._locks.setdefault(name, threading.Lock())


class Worker:
    """One thread. Its work begins again after an error, and ends with ``end``. log: None for the log of the process."""

    def __init__(self, name: str, work: Work, feed: Feed, turns: Locks, log: Path | None, job: Job | None = None) -> None:
        self.job = job
        self._log = log
        self._name = name
        self._work = work
        self._host = JobHost(job.environ if job else None)
        self._hosting = Hosting(feed, self._host, Ended(), turns.find_lock)
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def end(self) -> None:
        """Ask the work to end."""
        self._host.stopping = True
        self._hosting.ended.set()

    def await_end(self, until: float) -> bool:
        """Return whether the work has ended by then (time.monotonic)."""
        self._thread.join(max(0.0, until - time.monotonic()))
        return not self._thread.is_alive()

    def _run(self) -> None:
        with ExitStack() as stack:
            if self._log:
                # A job without its log is better than none.
                with suppress(OSError):
                    stack.enter_context(logging_to_file(self._log))
            self._work_until_ended()

    def _work_until_ended(self) -> None:
        pause = FIRST_BACK_OFF
        while not self._hosting.ended.is_set():
            try:
                self._work(self._hosting)
            except HaError as error:
                LOG.warning("%s: %s; it begins again in %g s", self._name, error, pause)
            except Exception:
                LOG.exception("%s: internal error; it begins again in %g s", self._name, pause)
            self._hosting.ended.wait(pause)
            pause = min(LONGEST_BACK_OFF, 2 * pause)


class Workers:
    """All workers of the node process. turns: the locks of the services."""

    def __init__(self, run_job: Callable[[Job, Hosting], None], feed: Feed, host: Host) -> None:
        self.turns = Locks()
        self._run_job = run_job
        self._feed = feed
        self._host = host
        self._workers: dict[str, Worker] = {}
        self._syncing = Locks()

    def add_work(self, name: str, work: Work) -> None:
        """Run work that belongs to no resource, until the process ends."""
        self._workers[name] = Worker(name, work, self._feed, self.turns, LOG_FILE)

    def sync_jobs(self) -> None:
        """Begin every job that has a file."""
        for name in list_jobs(self._host):
            self.sync_job(name)

    def sync_job(self, name: str) -> bool:
        """Begin, replace or end a job, as its file says. False if the earlier job does not end."""
        with self._syncing.find_lock(name):
            job = read_job(name, self._host)
            worker = self._workers.get(name)
            if worker and worker.job == job:
                return True
            if worker:
                worker.end()
                if not worker.await_end(time.monotonic() + END_SECONDS):
                    LOG.warning("%s has not ended within %g s", name, END_SECONDS)
                    return False
                del self._workers[name]
            if job:
                self._workers[name] = Worker(name, lambda hosting: self._run_job(job, hosting), self._feed, self.turns, Path(job.log), job)
            return True

    def end_all(self) -> None:
        """End all workers. The files of the jobs stay."""
        end_workers(tuple(self._workers.values()))


def end_workers(workers: Collection[Worker]) -> None:
    """End workers side by side, before their process ends. One that hangs is left behind."""
    until = time.monotonic() + LAST_SECONDS
    for worker in workers:
        worker.end()
    for worker in workers:
        worker.await_end(until)
