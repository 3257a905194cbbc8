"""Moves a project's data in. The dry run makes the same copy of each store while the old server runs, and deletes it again."""

from __future__ import annotations

import importlib
import re
import secrets
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any, List, Tuple

from osvc_ha.cluster.bindings import Access, access_of, bindings_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Object
from osvc_ha.machine.output import note
from osvc_ha.operations import filling
from osvc_ha.operations.filling import Mark
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.systems.application.client import logins

from .copying import Copying, Mover
from .deploying import DOCKER, MOVED, Deployment


def rehearse(deployment: Deployment) -> Tuple[List[str], List[str]]:
    """Return what a move would do, and its obstacles."""
    lines, obstacles = [], list(_anonymous_data(deployment))
    for path in deployment.stores:
        try:
            lines += _copy_store(deployment, path, trial=True)
        except HaError as error:
            obstacles.append(f"{path}: {error}")
    for service in deployment.result.services:
        if sources := deployment.folders.get(path := service.group.path):
            obstacles += filling.obstacles(path, service.folder, sources, deployment.orders)
            for source in filter(None, sources.values()):
                lines += (f"{path} gets a copy of {source}", *filling.links_leaving(source))
    lines += (f"the container {old['Name'][1:]} is stopped" for stores in (False, True) for old in deployment.running(stores))
    return lines, obstacles


def _anonymous_data(deployment: Deployment) -> Iterator[str]:
    """An image may ask for a volume that the Compose file does not name. Compose keeps such a volume, and the agents do not."""
    for container in (container for service in deployment.result.services for container in service.group.containers):
        named = {entry["target"] for entry in container.fields.get("volumes", ()) if entry.get("source") or entry["type"] == "tmpfs"}
        for old in (old for old in deployment.old.get(container.name, ()) if old["State"]["Running"]):
            for mount in (mount for mount in old["Mounts"] if re.fullmatch("[0-9a-f]{64}", mount.get("Name", ""))):
                if mount["Destination"] not in named and deployment.orders.host.names(Path(mount["Source"])):
                    remedy = f"mount the external volume {mount['Name']} there, or a new one if that data is not needed"
                    yield f"{container.name} has data in {mount['Destination']}, which would not move; {remedy}"


def move(deployment: Deployment) -> None:
    """Stop the old containers, and copy everything. After a failure they run again."""
    orders = deployment.orders
    deployment.open_folders([path for path in deployment.folders if path not in deployment.earlier])
    with ExitStack() as undo:
        _stop(deployment, deployment.running(False), undo)
        for path in deployment.stores:
            _copy_store(deployment, path, trial=False)
        deployment.fill_folders()
        _stop(deployment, deployment.running(True), undo)
        undo.pop_all()
    folders = ((path, f"folder.{name}") for path, sources in deployment.folders.items() for name in sources)
    for path, part in (*folders, *((path, "store") for path in deployment.stores)):
        Mark(path, part, orders.host).write(MOVED)


def _stop(deployment: Deployment, containers: List[Any], undo: ExitStack) -> None:
    """With `restart: always` the engine would start them again at the next boot."""
    orders, ids = deployment.orders, [old["Id"] for old in containers]
    for old in containers:
        undo.callback(orders.attempt, [DOCKER, "start", old["Id"]])
        undo.callback(orders.attempt, [DOCKER, "update", f"--restart={old['HostConfig']['RestartPolicy']['Name'] or 'no'}", old["Id"]])
    if ids:
        orders.say(f"stopping {', '.join(old['Name'][1:] for old in containers)}")
        orders.run([DOCKER, "update", "--restart=no", *ids])
        orders.run([DOCKER, "stop", *ids])


def _copy_store(deployment: Deployment, path: str, trial: bool) -> List[str]:
    store, host = deployment.stores[path], deployment.orders.host
    name, server = store.container.name, deployment.server_of(store.container)
    if "com.opensvc.path" in server.get("Config", {}).get("Labels", {}):
        owner = server["Config"]["Labels"]["com.opensvc.path"]
        raise UnsafePlan(f"{owner} still writes to the old server; stop that service, and run `docker compose up -d {name}`")
    if not server or not server["State"]["Running"]:
        raise ApplyError(f"the old server does not run; start it with `docker compose up -d {name}`")
    deployment.orders.say(f"{path}: {'trying to copy' if trial else 'copying'} the data of {name}")
    address = next(iter(server["NetworkSettings"]["Networks"].values()))["IPAddress"]
    access = next(_accesses(deployment, path))
    copying = Copying(store, (DOCKER, "exec", "-i", server["Id"]), address, access, logins.admin_password(access.store, host), trial, host)
    return [f"{path}: {line}" for line in copy(copying, Mark(path, "store", host))]


def copy(copying: Copying, mark: Mark) -> List[str]:
    """Copy one store into an empty target, and return what a person should know."""
    access, admin, host, dialect = copying.access, copying.admin, copying.host, logins.dialect(copying.access.store)
    mover: Mover = importlib.import_module(f"{__package__}.{access.store.kind.scheme}_data")
    user, password = access.binding.user(0), secrets.token_hex(20)
    note(password, copying.old.password)

    def discard() -> None:
        dialect.revoke(access, user, admin, host)
        dialect.drop(access, admin, host)
        mark.remove()

    if mark.read():
        discard()
    if mover.has_data(copying):
        raise UnsafePlan("it has data already, which may be newer; delete that data, or remove the old container and its volume")
    mark.write()
    try:
        dialect.grant(access, user, password, admin, host)
        return mover.copy(copying, user, password)
    finally:
        if copying.trial:
            discard()


def _accesses(deployment: Deployment, path: str) -> Iterator[Access]:
    """The owner of the database comes first."""
    cluster = deployment.orders.read()
    planned = {service.group.path: Object(service.group.path, (), {}, config=service.config) for service in deployment.result.services}
    listeners, whole = store_listeners(discover(cluster).listeners), replace(cluster, objects={**cluster.objects, **planned})
    for service in planned.values():
        yield from (access_of(binding, whole, listeners) for binding in bindings_of(service)[0] if binding.store == path)
