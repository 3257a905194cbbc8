"""What the node process does for applications. agents/jobs/hosting.py describes this file."""

from __future__ import annotations

from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.machine.threads import Thread
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.client.finishing import Finishing
from osvc_ha.systems.application.client.review import Review
from osvc_ha.systems.application.client.scheduler import Scheduler
from osvc_ha.systems.application.client.standby import Standbys
from osvc_ha.systems.application.client.stops import forget_stops_of_last_boot
from osvc_ha.systems.application.client.watcher import Retried, Watcher
from osvc_ha.systems.application.config import Config


def run_job(job: jobs.Job, hosting: Hosting) -> None:
    """Watch the containers of one application."""
    config = Config(**job.order["config"])
    schedulers = {rid: Scheduler(config, rid, name, hosting) for rid, name in job.order.get("scheduled", {}).items()}
    may_end = [Retried(rid, name, limit, schedulers.get(rid)) for rid, (name, limit) in job.order.get("retried", {}).items()]
    watcher = Watcher(config, job.order["containers"], hosting, may_end, job.order.get("resolvers", {}))
    for rid, scheduler in schedulers.items():
        Thread(target=scheduler.run, args=(watcher.wake,), name=f"schedule {config.path} {rid}", daemon=True).start()
    review = Review(SYSTEM, config, hosting)
    Thread(target=review.run, name=f"review {config.path}", daemon=True).start()
    try:
        watcher.run(review.wake)
    finally:
        review.end()


# What it does for all applications of the node.
TASKS = {
    "standbys": lambda hosting: Standbys(SYSTEM, hosting).run(),
    "jobs": lambda hosting: Finishing(hosting).run(),
    "stops": forget_stops_of_last_boot,
}
