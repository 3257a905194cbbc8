"""Copies the data of a store. A trial makes the same copy while the application runs, and deletes it again."""

from __future__ import annotations

import importlib
import json
import secrets
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Any, List, Optional, cast

from osvc_ha.admin.operations.filling import Mark
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.bindings import Binding, Login, access_of, bindings_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins import logins

from .adopting import StoreAdoption, escape_controls
from .copying import Copied, Copying, Mover
from .deploying import DOCKER, Deployment


class StoreMove:
    """Moves the data of one store. bindings: all that lead to it."""

    def __init__(self, copying: Copying, bindings: Sequence[Binding], orders: Orders) -> None:
        store = copying.access.store
        self._copying = copying
        self._bindings = bindings
        self._orders = orders
        self._mark = Mark(store.path, "store", copying.host)
        self._dialect = logins.load_dialect(store)
        self._mover = cast(Mover, importlib.import_module(f"{__package__}.{store.kind.clients.scheme}_data"))

    def clear(self) -> None:
        """Delete what an unfinished import has left in the target. UnsafePlan if it has other data."""
        if self._mark.read():
            self._discard()
        if self._mover.has_data(self._copying):
            raise UnsafePlan("it has data already, which may be newer; delete that data, or remove the old container and its volume")
        self._mark.write()
        # The logins of a run that was taken back have to be made again in the new database.
        for binding in self._bindings:
            if (login := self._read_login(binding)) and login.granted:
                self._orders.store(binding.sec, {logins.RECORD: json.dumps(asdict(replace(login, granted="")))})

    def copy(self) -> Copied:
        """Copy and compare the data, after ``clear``."""
        copying = self._copying
        name = self._copying.old.container.name
        self._orders.say(f"{copying.access.store.path}: {'trying to copy' if copying.trial else 'copying'} the data of {name}")
        user, password = self._supply_login()
        try:
            copied = self._mover.copy(copying, user, password)
        except ApplyError as error:
            raise ApplyError(escape_controls(str(error))) from error
        except (ValueError, TypeError, LookupError, AttributeError) as error:
            # A container may answer anything.
            raise ApplyError(f"an answer of {name} cannot be read ({escape_controls(str(error))}); {copying.keep}") from error
        return Copied(copied.amount, list(map(escape_controls, copied.notes)))

    def rehearse(self) -> Copied:
        """Do the steps of the real move, and delete the copy."""
        self.clear()
        try:
            return self.copy()
        finally:
            self._discard()

    def _read_login(self, binding: Binding) -> Optional[Login]:
        """Return the published login. A trial leaves it alone."""
        return None if self._copying.trial else logins.read_login(binding, self._copying.host)

    def _supply_login(self) -> tuple[str, str]:
        access = self._copying.access
        if (login := self._read_login(access.binding)) and login.granted == access.digest:
            return access.binding.user(login.generation), login.password
        user = access.binding.user(0)
        password = secrets.token_hex(20)
        note(password)
        self._dialect.grant_login(access, user, password, self._copying.admin, self._copying.host)
        return user, password

    def _discard(self) -> None:
        access = self._copying.access
        admin = self._copying.admin
        host = self._copying.host
        # In this order the administrator never enters a database that a dump has filled.
        self._dialect.drop_database(access, admin, host)
        self._dialect.revoke_login(access, access.binding.user(0), admin, host)
        self._mark.remove()


def plan_moves(deployment: Deployment) -> List[StoreMove]:
    """Return the real move of each store that gets the nodes' packages."""
    cluster = plan_cluster(deployment)
    return [plan_move(deployment, cluster, path, trial=False) for path, store in deployment.stores.items() if not store.adopted]


def plan_adoption(deployment: Deployment, path: str) -> StoreAdoption:
    """Find and ask the old server of a store that keeps its image."""
    return StoreAdoption(path, deployment.stores[path], _find_old_server(deployment, path), deployment.orders)


def _find_old_server(deployment: Deployment, path: str) -> Any:
    container = deployment.stores[path].container
    name = container.name
    server = deployment.server_of(container)
    if "com.opensvc.path" in server.get("Config", {}).get("Labels", {}):
        owner = server["Config"]["Labels"]["com.opensvc.path"]
        raise UnsafePlan(f"{owner} still writes to the old server; stop that service, and run `docker compose up -d {name}`")
    if not server or not server["State"]["Running"]:
        raise ApplyError(f"the old server does not run; start it with `docker compose up -d {name}`")
    return server


def plan_move(deployment: Deployment, cluster: Cluster, path: str, trial: bool) -> StoreMove:
    """Find the old server and the new store. cluster: from ``plan_cluster``."""
    store = deployment.stores[path]
    host = deployment.orders.host
    server = _find_old_server(deployment, path)
    address = next(iter(server["NetworkSettings"]["Networks"].values()))["IPAddress"]
    services = (cluster.objects[service.group.path] for service in deployment.result.services)
    bindings = [binding for service in services for binding in bindings_of(service)[0] if binding.store == path]
    # The first binding owns the database.
    access = access_of(bindings[0], cluster, store_listeners(discover(cluster).listeners))
    note(store.password)
    copying = Copying(
        store, (DOCKER, "exec", "-i", server["Id"]), address, access, logins.read_admin_password(access.store, host), trial, host
    )
    return StoreMove(copying, bindings, deployment.orders)


def plan_cluster(deployment: Deployment) -> Cluster:
    """Return the cluster with the import's services. One that exists keeps its id, from which its first password is computed."""
    cluster = deployment.orders.read()
    planned = {}
    for path, config in ((service.group.path, service.config) for service in deployment.result.services):
        found = cluster.objects.get(path, Object(path, (), {}))
        planned[path] = replace(found, config={**config, "DEFAULT": {**found.config.get("DEFAULT", {}), **config["DEFAULT"]}})
    return replace(cluster, objects={**cluster.objects, **planned})


def make_logins(deployment: Deployment, paths: Sequence[str]) -> None:
    """Do now what each service's first start would do while its clients wait: make its logins, its network and its files."""
    cluster = plan_cluster(deployment)
    application = load_system("application")

    def provision(orders: Orders, path: str) -> None:
        orders.say(f"{path}: making its logins and its network")
        reconcile(application, read_config(application, cluster.object(path)), cluster, Verb.PROVISION, orders.host)

    # The owner of a shared database has to make it before another service gets a login there.
    sharing = [path for path in paths if any(binding.share for binding in bindings_of(cluster.object(path))[0])]
    for batch in (sharing, [path for path in paths if path not in sharing]):
        deployment.orders.for_each(provision, batch, "making logins and networks")
