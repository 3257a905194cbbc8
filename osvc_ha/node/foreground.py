"""A node process with one job, in the foreground. It takes no lock and answers no calls, so it can run beside the node's own."""

from __future__ import annotations

import signal
from concurrent.futures import ThreadPoolExecutor

from osvc_ha.agents.jobs.hosting import Ended, Hosting
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.hosts import JobHost
from osvc_ha.node.shared_work import list_shared_work
from osvc_ha.node.signals import Signals
from osvc_ha.node.workers import Locks, Work, Worker, end_workers


def run_one_job(job: Work, feed: NodeFeed) -> None:
    """Run the job until SIGTERM or SIGINT. An error of the job ends the process too, and is raised."""
    signals = Signals()
    turns = Locks()
    host = JobHost(None)
    hosting = Hosting(feed, host, Ended(), turns.find_lock)
    with feed.following(), ThreadPoolExecutor(1) as thread:
        workers = [Worker(name, work, feed, turns, log=None) for name, work in list_shared_work(feed.wake_all).items()]
        running = thread.submit(job, hosting)
        running.add_done_callback(lambda _: signal.raise_signal(signal.SIGTERM))
        while signals.await_signal() == signal.SIGHUP:
            feed.wake_all()
        host.stopping = True
        hosting.ended.set()
        end_workers(workers)
    running.result()
