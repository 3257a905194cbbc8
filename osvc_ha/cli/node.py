"""osvc-ha node: the node process, with the jobs of the followers."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from pathlib import Path

import click

from osvc_ha.admin.operations.image_keeper import ImageKeeper
from osvc_ha.agents import drained
from osvc_ha.agents.jobs.files import Job
from osvc_ha.agents.jobs.hosting import PART, Hosting
from osvc_ha.cli import watch
from osvc_ha.cli.node_calls import plan_task
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.node.alerts.findings import Clients
from osvc_ha.node.alerts.tasks import Alerts
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.follower.assembly import Follower
from osvc_ha.node.follower.log_lines import Fields, make_handlers
from osvc_ha.node.log_limits import limit_logs
from osvc_ha.node.logs import begin_log, logging_to, open_log
from osvc_ha.node.process import NodeProcess
from osvc_ha.node.sickness.checkup import Checkup
from osvc_ha.node.sickness.handover import Giver
from osvc_ha.node.workers import Work
from osvc_ha.planner.registry import load_part
from osvc_ha.project.backup.warnings import list_backup_warnings
from osvc_ha.project.ledger.watching import Watcher


@click.command()
@click.option("--snapshot", type=click.Path(path_type=Path), help="Read the cluster from this file, not from the agent.")
def command(snapshot: Path | None) -> None:
    """Run this node's followers and application watchers, and answer the agent's status checks, until SIGTERM.

    \b
    osvc-ha node

    The first resource that needs this process starts it, as the unit osvc-ha-node where there is systemd. A second one ends
    at once. SIGHUP causes a check of all followers. docs/node.md describes it.
    """
    begin_log()
    NodeProcess(snapshot, _run_job, plan_task, partial(_list_work, snapshot)).run()


def _list_work(snapshot: Path | None, feed: NodeFeed) -> Mapping[str, Work]:
    alerts = Alerts(feed.read_with_status, list_backup_warnings, partial(_find_unserved, feed), Host())
    checkup = Checkup()
    # A snapshot describes other machines.
    of_machine: Mapping[str, Work] = {
        "checkup": checkup.run,
        "handover": lambda hosting: Giver(checkup, hosting).run(),
        "projects": lambda hosting: Watcher(hosting).run(),
    }
    return {
        **({} if snapshot else of_machine),
        "logs": limit_logs,
        "alerts": alerts.watch_events,
        "alerts chores": alerts.repeat_chores,
        "alerts questions": alerts.repeat_questions,
        "images": lambda hosting: ImageKeeper(hosting).run(),
    }


def _find_unserved(feed: NodeFeed, cluster: Cluster, host: Host) -> Clients:
    # Not at the top: a node that sends no messages does not need the status in its memory.
    from osvc_ha.cli.serving import find_unserved

    return find_unserved(feed.evaluated, cluster, host)


def _run_job(job: Job, hosting: Hosting) -> None:
    if job.system == "follow":
        _run_follower(job, hosting)
    elif job.system == drained.JOB:
        drained.run_job(job, hosting)
    else:
        load_part(job.system, PART).run_job(job, hosting)


def _run_follower(job: Job, hosting: Hosting) -> None:
    """Run a follower. Its job has the command line of `osvc-ha watch`."""
    given = watch.command.make_context("watch", list(job.order["argv"][2:])).params
    order = watch.read_order(given, hosting.host)
    fields = Fields(order.service)
    with open_log(Path(job.log)) as sink, logging_to(make_handlers(given["log_format"] or "text", fields, sink), sharing=True):
        Follower(order, fields, hosting).run()
