"""Gives the containers with data their host names under Compose, after a restore or `leave`."""

from __future__ import annotations

import os
from pathlib import Path

import yaml

from osvc_ha.cluster.host_names import KEYWORD, is_from_docker, read_host_names
from osvc_ha.cluster.projects import list_imported
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.project.plan.record import Record

FILE = "compose.hostnames.yaml"
HEAD = "# Written by osvc-ha. These containers may keep their data under their host names, as RabbitMQ does.\n"


def add_host_names_file(project: str, record: Record, cluster: Cluster) -> Record:
    """Return a record with one more Compose file, which has the host names that the containers have now."""
    names = _read_names_of_writers(project, record, cluster)
    if not names:
        return record
    path = os.path.join(record.directory, FILE)
    # Without quotes, Compose takes some names for numbers.
    text = HEAD + yaml.safe_dump({"services": {container: {KEYWORD: name} for container, name in names.items()}}, default_style='"')
    others = [file for file in record.compose_files if file != path]
    return record._replace(compose_files=[*others, path], files={**record.files, path: (text, 0o644, "0:0")})


def _read_names_of_writers(project: str, record: Record, cluster: Cluster) -> dict[str, str]:
    """A place names only one of the containers that share it, so all containers of its service count."""
    writers = {place.container for place in record.places if place.is_written}
    found = {}
    for path in list_imported(project, cluster):
        own = {name.removeprefix(f"{project}."): keywords for name, keywords in read_host_names(cluster.object(path).config).items()}
        for container, keywords in own.items():
            name = keywords.get(f"{KEYWORD}@{record.home}", keywords[KEYWORD])
            if writers & own.keys() and container in record.containers and is_from_docker(name):
                found[container] = name
    return found


def install_host_names_file(record: Record, host: Host) -> str | None:
    """Write that file, and name it in .env, because a plain `docker compose up` would make the containers anew. Return a line about it."""
    path = os.path.join(record.directory, FILE)
    if path not in record.files:
        return None
    host.replace(Path(path), record.files[path][0], 0o644)
    files = ":".join(os.path.relpath(file, record.directory) for file in record.compose_files)
    variables = Path(record.directory, ".env")
    line = f"COMPOSE_FILE='{files}'\n"
    if not (host.read(variables) or "").endswith(line):
        # The last line counts, and the file keeps its owner and its mode.
        with variables.open("a", encoding="utf-8") as file:
            file.write(f"\n{line}")
    return f"the containers with data keep their host names by {FILE}, which .env now names"
