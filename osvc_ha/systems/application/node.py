"""What the node process does for applications. agents/jobs/hosting.py describes this file."""

from __future__ import annotations

from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.machine.threads import Thread
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.client.review import Review
from osvc_ha.systems.application.client.standby import Standbys
from osvc_ha.systems.application.client.stops import forget_stops_of_last_boot
from osvc_ha.systems.application.client.watcher import Retried, Watcher
from osvc_ha.systems.application.config import Config


def run_job(job: jobs.Job, hosting: Hosting) -> None:
    """Watch the containers of one application."""
    may_end = [Retried(rid, name, limit) for rid, (name, limit) in job.order.get("retried", {}).items()]
    config = Config(**job.order["config"])
    review = Review(SYSTEM, config, hosting)
    Thread(target=review.run, name=f"review {config.path}", daemon=True).start()
    try:
        Watcher(config, job.order["containers"], hosting, may_end, job.order.get("resolvers", {})).run(review.wake)
    finally:
        review.end()


# What it does for all applications of the node.
TASKS = {
    "standbys": lambda hosting: Standbys(SYSTEM, hosting).run(),
    "stops": forget_stops_of_last_boot,
}
