"""Starts a store's own container beside the project, so that its image makes new data or opens restored data.

It has a Compose project of its own, with no port and none of the project's volumes. The import then takes it for the old server.
"""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.stores import KINDS
from osvc_ha.host import Host
from osvc_ha.machine.connect import reach
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.planner.errors import ApplyError, NotConverged
from osvc_ha.project.logs import clean_line
from osvc_ha.project.translate.own_image import AdoptedStore
from osvc_ha.project.translate.project import Project

from . import reading

# What would tie it to the project, or keep it from ending.
DROPPED = "build container_name depends_on deploy labels links mac_address networks ports profiles pull_policy restart scale volumes_from"
LAST_LINES = 5


def name_scratch(project: str) -> str:
    """Return the name of that Compose project."""
    return f"osvc-ha-scratch-{project}"


def describe_server(store: AdoptedStore, project: Project, image: str, data: Mapping[str, str], locate: Callable[[str], str]) -> Any:
    """Return the Compose document. data: a path in the container -> the folder with restored data. locate: finds a file of the project."""
    fields = {key: value for key, value in store.container.fields.items() if key not in DROPPED.split()}
    volumes: list[dict[str, Any]] = [{"type": "bind", "source": source, "target": target} for target, source in data.items()]
    for mount in store.container.mounts:
        is_script = "initdb" in mount.target
        if mount.target.rstrip("/") in data or (is_script and data):
            continue
        if mount.kind == "bind" and (is_script or not mount.writable or mount.source in project.files):
            volumes.append({"type": "bind", "source": locate(mount.source) or mount.source, "target": mount.target, "read_only": True})
        elif mount.kind in ("bind", "volume"):
            volumes.append({"type": "volume", "target": mount.target})
    document = {"services": {store.container.name: {**fields, "image": image, "volumes": volumes}}}
    for kind in ("configs", "secrets"):
        sources = project.document.get(kind, {})
        document[kind] = {entry["source"]: _locate_source(sources[entry["source"]], project, locate) for entry in fields.get(kind, ())}
    return {**document, "networks": {"default": {"internal": True}}}


def _locate_source(source: Mapping[str, str], project: Project, locate: Callable[[str], str]) -> dict[str, str]:
    if "file" in source:
        return {"file": locate(source["file"]) or source["file"]}
    return {key: value for key, value in source.items() if key != "name"}


def start_server(project: str, store: AdoptedStore, document: Any, variables: Mapping[str, str], orders: Orders) -> ContainerDetails:
    """Start the container, and return it when it takes connections. variables: those that its configs and secrets may name."""
    name = store.container.name
    host = orders.host
    docker = Docker(host, orders.seconds)
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "compose.json")
        file.write_text(json.dumps({**document, "name": name_scratch(project)}).replace("$", "$$"), encoding="utf-8")
        reading.start_document(file, name_scratch(project), variables, orders.seconds, host)
    labels = f"com.docker.compose.project={name_scratch(project)}", f"com.docker.compose.service={name}"

    def listens() -> bool:
        (server,) = docker.list_containers(*labels)
        if not server.is_running or server.address is None:
            lines = " / ".join(clean_line(line)[:200] for line in docker.read_log(server.id, LAST_LINES).splitlines())
            raise ApplyError(f"{name} has ended while it made or opened its data (its last lines: {lines})")
        with suppress(OSError), reach(server.address.ip, KINDS[store.kind].clients.port, 1.0):
            return True
        return False

    if not host.wait(listens, orders.seconds, 0.5):
        raise NotConverged(f"{name} takes no connection after {orders.seconds:g} s; raise --within if its start takes longer")
    return docker.list_containers(*labels)[0]


def remove_servers(project: str, host: Host) -> None:
    """Remove the containers, with their volumes and their network."""
    docker = Docker(host)
    for server in docker.list_containers(f"com.docker.compose.project={name_scratch(project)}"):
        docker.remove_container(server.id, force=True)
    with suppress(EngineError):
        if docker.find_network(f"{name_scratch(project)}_default"):
            docker.remove_network(f"{name_scratch(project)}_default")
