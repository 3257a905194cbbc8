"""Which containers may have a schedule. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from osvc_ha.cluster.cron import parse_cron
from osvc_ha.cluster.one_shots import SCHEDULE
from osvc_ha.planner.errors import ConfigError

from .containers import Container


def refuse_wrong_schedules(containers: Iterable[Container]) -> None:
    """Raise ConfigError for a schedule that cannot be read, or that contradicts the rest of the project."""
    everybody = list(containers)
    for job in everybody:
        if job.schedule is None:
            continue
        try:
            parse_cron(job.schedule)
            _refuse_contradiction(job, everybody)
        except ConfigError as error:
            raise ConfigError(f"services.{job.name}.labels.{SCHEDULE}: {error}") from None


def _refuse_contradiction(job: Container, containers: Iterable[Container]) -> None:
    if not job.may_end:
        raise ConfigError(f'a scheduled job has to end, and this one has `restart: {job.restart}`; write `restart: "no"`')
    if job.everywhere:
        raise ConfigError(f"a scheduled job runs on one node; remove the label, or `--everywhere {job.name}`")
    for other in containers:
        if job.name in other.joins or other.conditions.get(job.name, "service_started") != "service_started":
            raise ConfigError(f"{other.name} needs this job at its start, and a scheduled job does not run then; make two services of it")
