"""Reads when the agent runs the schedules of our services next."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from osvc_ha.admin.doctor.facts import Run
from osvc_ha.agents.moments import moment
from osvc_ha.agents.om_commands import read_schedules
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError

OURS = re.compile(r"status_schedule|task#.*\.schedule")


def read_runs(cluster: Cluster, host: Host) -> tuple[Run, ...] | None:
    """Return the next runs on this node; None if the agent does not tell them."""
    paths = [path for path, service in cluster.objects_here().items() if list_resources(service.config)]
    if not paths:
        return ()
    with suppress(HaError, ValueError, LookupError, TypeError, AttributeError):
        listed = json.loads(read_schedules(paths, cluster.agent, host))
        runs = (run for run in _parse_runs(listed, paths[0], cluster.local) if OURS.fullmatch(run.keyword) and run.path in paths)
        return tuple(_name_value(run, cluster) for run in runs)
    return None


def _parse_runs(listed: Any, only: str, local: str) -> Iterator[Run]:
    """Yield the runs in either agent's list. only: the service, if agent 2.1 leaves its path out because it is the only one."""
    if "items" in listed:
        for item in listed["items"]:
            if item["meta"]["node"] == local:
                entry = item["data"]
                yield Run(full_path(item["meta"]["object"]), entry["key"], entry["schedule"], moment(entry["next_run_at"] or "") or 0)
        return
    by_path = listed if isinstance(listed, dict) else {only: listed}
    for path, entries in by_path.items():
        for entry in entries:
            keyword = entry["config_parameter"].removeprefix("DEFAULT.")
            yield Run(full_path(path), keyword, entry["schedule_definition"], entry["next_run"] or 0)


def _name_value(run: Run, cluster: Cluster) -> Run:
    """Return a run with the keyword that really has its schedule. The templates have a task's schedule in [env]."""
    section, _, keyword = run.keyword.rpartition(".")
    value = re.fullmatch(r"\{(env\.\w+)\}", cluster.objects[run.path].config.get(section, {}).get(keyword, ""))
    return Run(run.path, value[1], run.schedule, run.at) if value else run
