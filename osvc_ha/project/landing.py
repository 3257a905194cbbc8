"""Gives a project that a person's own machine has sent for its import a lasting directory on this node."""

from __future__ import annotations

import shlex
import shutil
import time
from pathlib import Path

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.guests import COMPOSE_PROJECT
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.projects import list_projects
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.records import find_record

HOMES = Path("/opt/osvc-ha-projects")
DIRECTORY = f"{COMPOSE_PROJECT}.working_dir"


@answerable
def refuse_known_project(host: Host, name: str) -> None:
    """Raise UnsafePlan if the cluster or a node has a Compose project of this name. Its data is there, and not in what is sent."""
    cluster = Source(None, "", host).read()
    for project in list_projects(cluster):
        record = find_record(project, host)
        if project == name or (record and record.name == name):
            raise UnsafePlan(f"has imported {name} already; `osvc-ha update {project}` deploys this directory")
    found = of_each(lambda node: Peer(node, node == cluster.local, host).ask(find_directory, name), cluster.alive())
    for node, directory in found.items():
        if directory:
            remedy = f"cd {shlex.quote(directory)} && osvc-ha import compose"
            raise UnsafePlan(f"{node} has containers of {name}, whose data is there; log in to {node}, and run: {remedy}")


@answerable
def find_directory(host: Host, name: str) -> str | None:
    """Return the directory of a project that has containers on this node."""
    containers = open_engine("docker", host).list_containers(f"{COMPOSE_PROJECT}={name}")
    return next((container.labels.get(DIRECTORY, ".") for container in containers), None)


def land_project(sent: Path, host: Host) -> Path:
    """Move a project's directory out of its parcel, and return it. That of an earlier try is renamed, because it may have data."""
    home = HOMES / sent.name
    host.make_directory(HOMES, 0o700)
    if home.exists():
        host.move(home, home.with_name(f"{home.name}.before-{time.strftime('%Y%m%dT%H%M%S')}"))
    shutil.move(sent, home)
    return home
