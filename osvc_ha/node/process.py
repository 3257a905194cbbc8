"""The life of the node process: it takes its lock, goes on with the jobs, and answers calls until a signal ends it."""

from __future__ import annotations

import ctypes
import fcntl
import gc
import logging
import os
import select
import signal
import socket
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.jobs.files import SYNC, Job
from osvc_ha.agents.jobs.hosting import PART, Hosting
from osvc_ha.agents.jobs.process import DIRECTORY, PID_FILE
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.guard.tasks import list_guard_work
from osvc_ha.node.server import Call, Server, Task, listen
from osvc_ha.node.shared_work import list_shared_work
from osvc_ha.node.signals import Signals
from osvc_ha.node.workers import END_SECONDS, Locks, Work, Workers
from osvc_ha.planner.registry import find_systems, load_part

LOG = logging.getLogger("osvc_ha.node")
WATCHDOG_EVERY = 5.0
# A thread that acts on a death waits this long for each other thread that computes. Python's default is five times as long.
SWITCH_SECONDS = 0.001
# Each reading of the cluster makes thousands of objects, and frees them without the collector.
YOUNG_OBJECTS = 50_000
# For glibc's mallopt: M_ARENA_MAX, and M_MMAP_THRESHOLD.
ALLOCATOR = {-8: 1, -3: 256 * 1024}
PlanTask = Callable[[Call, NodeFeed, Locks], Task | None]
RunJob = Callable[[Job, Hosting], None]
ListWork = Callable[[NodeFeed], Mapping[str, Work]]


class NodeProcess:
    """Holds the parts of the process. run_job: does a job of any system. plan_task: says how a driver's command is run here.

    list_work: returns the tasks of the layers above, by name.
    """

    def __init__(self, snapshot: Path | None, run_job: RunJob, plan_task: PlanTask, list_work: ListWork) -> None:
        self._host = Host()
        self._feed = NodeFeed(snapshot, self._host)
        self._follows_agent = snapshot is None
        self._workers = Workers(run_job, self._feed, self._host)
        self._plan_driver_task = plan_task
        self._list_work = list_work
        # The programs that this process starts must not answer systemd in its name.
        self._systemd = os.environ.pop("NOTIFY_SOCKET", "")

    def run(self) -> None:
        """Run until SIGTERM or SIGINT. Returns at once if another node process runs."""
        own_folder(DIRECTORY, "")
        with open(DIRECTORY / "running.lock", "a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                LOG.info("another node process runs")
                return
            sys.setswitchinterval(SWITCH_SECONDS)
            gc.set_threshold(YOUNG_OBJECTS)
            _tune_allocator()
            self._host.replace(PID_FILE, f"{os.getpid()}\n")
            with listen() as listener, self._feed.following():
                self._begin_work()
                LOG.info("process %d has begun", os.getpid())
                self._serve_calls(listener)
                listener.close()
                self._workers.end_all()
            # The lock goes with the process, because a thread that has not ended may work until then.
            logging.shutdown()
            os._exit(0)

    def _begin_work(self) -> None:
        # The guard comes first: a node process that has been restarted may be late already.
        for task, work in list_guard_work(self._feed, self._host).items() if self._follows_agent else ():
            self._workers.add_work(task, work)
        self._workers.sync_jobs()
        for task, work in list_shared_work(self._feed.wake_all).items():
            self._workers.add_work(task, work)
        for name in find_systems(PART):
            for task, work in getattr(load_part(name, PART), "TASKS", {}).items():
                self._workers.add_work(f"{name} {task}", work)
        for task, work in self._list_work(self._feed).items():
            self._workers.add_work(task, work)

    def _serve_calls(self, listener: socket.socket) -> None:
        server = Server(self._plan_task)
        signals = Signals()
        while True:
            self._tell_systemd()
            ready, _, _ = select.select([listener, signals.source], [], [], WATCHDOG_EVERY)
            if signals.source in ready:
                if signals.await_signal() != signal.SIGHUP:
                    return
                self._feed.wake_all()
            if listener in ready:
                server.accept_call(listener)

    def _plan_task(self, call: Call) -> Task | None:
        if call.words[0] != SYNC:
            return self._plan_driver_task(call, self._feed, self._workers.turns)
        return Task(lambda *_: 0 if self._workers.sync_job(call.words[-1]) else 1, END_SECONDS, END_SECONDS, lambda _: 1)

    def _tell_systemd(self) -> None:
        if self._systemd:
            with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sender:
                sender.sendto(b"WATCHDOG=1", self._systemd.replace("@", "\0", 1))


def _tune_allocator() -> None:
    """Each thread's own arena would keep the room of the largest status that it has read, which doubles the memory with sixty services."""
    # Another C library has no such function.
    with suppress(AttributeError):
        for option, value in ALLOCATOR.items():
            ctypes.CDLL(None).mallopt(option, value)
