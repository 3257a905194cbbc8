"""Moves the follower of an earlier version into the node process. agents/jobs/hosting.py describes this file."""

from __future__ import annotations

from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.process import ensure_node_process
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.systems.follow import client
from osvc_ha.systems.follow.config import Config


def find_old_process(config: Config, host: Host) -> int:
    """Return the pid of a follower that runs with these keywords, and would be a job after its next start."""
    pid = client.find_own_process(config, host) if config.is_job else 0
    return pid if pid and client.read_command(pid, host) == config.argv else 0


def adopt_process(config: Config, host: Host) -> None:
    """Replace the process by a job. The job's file is written first, so that no check finds the resource down."""
    variables = processes.text_of(find_old_process(config, host), "environ", host).split("\0")
    environ = {name: value for name, equals, value in (variable.partition("=") for variable in variables) if equals}
    name = client.name_job(config)
    job = client.describe_job(config, environ)
    ensure_node_process(host)
    jobs.write_job(name, job, host)
    client.end_own_process(config, host)
    jobs.begin_job(name, job, host)
