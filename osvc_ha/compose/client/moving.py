"""Copies the data of a store. A trial makes the same copy while the application runs, and deletes it again."""

from __future__ import annotations

import importlib
import json
import secrets
from collections.abc import Iterator
from dataclasses import asdict, replace
from typing import List, cast

from osvc_ha.cluster.bindings import Access, access_of, bindings_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.machine.output import note
from osvc_ha.operations.filling import Mark
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.application import SYSTEM as APPLICATION
from osvc_ha.systems.application.client import logins
from osvc_ha.systems.application.plan import config_in

from .copying import Copying, Mover
from .deploying import DOCKER, Deployment


def clear_store(deployment: Deployment, path: str) -> None:
    """Make a store ready for the real copy. The logins of a run that was taken back have to be made again in the new database."""
    host = deployment.orders.host
    _open_target(_describe_copy(deployment, path, False), Mark(path, "store", host))
    for binding in (access.binding for access in _accesses(deployment, path)):
        if (login := logins.read(binding, host)) and login.granted:
            deployment.orders.store(binding.sec, {logins.RECORD: json.dumps(asdict(replace(login, granted="")))})


def make_logins(deployment: Deployment, path: str) -> None:
    """Do now what a service's first start would do while its clients wait: make its logins, its network and its files."""
    cluster = _plan_cluster(deployment)
    deployment.orders.say(f"{path}: making its logins and its network")
    reconcile(APPLICATION, config_in(cluster.object(path)), cluster, Verb.PROVISION, deployment.orders.host)


def try_store(deployment: Deployment, path: str) -> List[str]:
    """Copy a store as a trial, and return what a person should know."""
    deployment.orders.say(f"{path}: trying to copy the data of {deployment.stores[path].container.name}")
    return copy(_describe_copy(deployment, path, True), Mark(path, "store", deployment.orders.host))


def copy_store(deployment: Deployment, path: str) -> None:
    """Copy a store after ``clear_store``."""
    deployment.orders.say(f"{path}: copying the data of {deployment.stores[path].container.name}")
    copying = _describe_copy(deployment, path, False)
    login = logins.read(copying.access.binding, copying.host)
    if login and login.granted == copying.access.digest:
        _find_mover(copying).copy(copying, copying.access.binding.user(login.generation), login.password)
    else:
        _copy_with_new_login(copying)


def _describe_copy(deployment: Deployment, path: str, trial: bool) -> Copying:
    store, host = deployment.stores[path], deployment.orders.host
    name, server = store.container.name, deployment.server_of(store.container)
    if "com.opensvc.path" in server.get("Config", {}).get("Labels", {}):
        owner = server["Config"]["Labels"]["com.opensvc.path"]
        raise UnsafePlan(f"{owner} still writes to the old server; stop that service, and run `docker compose up -d {name}`")
    if not server or not server["State"]["Running"]:
        raise ApplyError(f"the old server does not run; start it with `docker compose up -d {name}`")
    address = next(iter(server["NetworkSettings"]["Networks"].values()))["IPAddress"]
    access = next(_accesses(deployment, path))
    note(store.password)
    return Copying(store, (DOCKER, "exec", "-i", server["Id"]), address, access, logins.admin_password(access.store, host), trial, host)


def copy(copying: Copying, mark: Mark) -> List[str]:
    """Copy one store into an empty target, and return what a person should know."""
    _open_target(copying, mark)
    try:
        return _copy_with_new_login(copying)
    finally:
        if copying.trial:
            _discard(copying, mark)


def _find_mover(copying: Copying) -> Mover:
    return cast(Mover, importlib.import_module(f"{__package__}.{copying.access.store.kind.scheme}_data"))


def _open_target(copying: Copying, mark: Mark) -> None:
    if mark.read():
        _discard(copying, mark)
    if _find_mover(copying).has_data(copying):
        raise UnsafePlan("it has data already, which may be newer; delete that data, or remove the old container and its volume")
    mark.write()


def _copy_with_new_login(copying: Copying) -> List[str]:
    access, password = copying.access, secrets.token_hex(20)
    note(password)
    logins.dialect(access.store).grant(access, access.binding.user(0), password, copying.admin, copying.host)
    return _find_mover(copying).copy(copying, access.binding.user(0), password)


def _discard(copying: Copying, mark: Mark) -> None:
    access, dialect = copying.access, logins.dialect(copying.access.store)
    dialect.revoke(access, access.binding.user(0), copying.admin, copying.host)
    dialect.drop(access, copying.admin, copying.host)
    mark.remove()


def _plan_cluster(deployment: Deployment) -> Cluster:
    """Return the cluster with the import's services. One that exists keeps its id, from which its first password is computed."""
    cluster, planned = deployment.orders.read(), {}
    for path, config in ((service.group.path, service.config) for service in deployment.result.services):
        found = cluster.objects.get(path, Object(path, (), {}))
        planned[path] = replace(found, config={**config, "DEFAULT": {**found.config.get("DEFAULT", {}), **config["DEFAULT"]}})
    return replace(cluster, objects={**cluster.objects, **planned})


def _accesses(deployment: Deployment, path: str) -> Iterator[Access]:
    """The owner of the database comes first."""
    cluster = _plan_cluster(deployment)
    listeners = store_listeners(discover(cluster).listeners)
    for service in (cluster.objects[service.group.path] for service in deployment.result.services):
        yield from (access_of(binding, cluster, listeners) for binding in bindings_of(service)[0] if binding.store == path)
