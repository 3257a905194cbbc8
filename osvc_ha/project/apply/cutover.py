"""The step that moves data into the cluster, and lets the services take the place of Compose's containers.

All that takes time is done first, while the application serves. Until the new containers serve, their listeners stay closed, so an old
container can get its published port back. Nothing is undone here: after a failure the planner leads back to the revision that counts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from osvc_ha.admin.operations.asking import Answer, ask_all
from osvc_ha.admin.operations.filling import Filling
from osvc_ha.admin.operations.folders import SENT, way_of
from osvc_ha.agents.orders import AT_ONCE, WAITING_AT_ONCE, Orders
from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.one_shots import list_resting
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.reasons import has_containers
from osvc_ha.cluster.spreading import ALL_NODES
from osvc_ha.cluster.stores import KINDS
from osvc_ha.cluster.types import Cluster, Object, Sections
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails, RestartPolicy
from osvc_ha.machine.parallel import of_each, run_together
from osvc_ha.planner.errors import NotConverged
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.adoption import load_adoption
from osvc_ha.project.containers import find_container_on
from osvc_ha.project.plan.revision import Revision
from osvc_ha.project.plan.scopes import fit_config, list_scope
from osvc_ha.project.plan.swaps import can_swap
from osvc_ha.project.translate.proxy import CONTAINER
from osvc_ha.project.translate.resource import mounts_any

from . import adopting, handover, networking
from .adopting import StoreAdoption
from .deploying import Deployment
from .pausing import start_frozen, stop_own_containers, stop_replicas, stop_store

EVERY = 0.5
ENDED = "not running"


class Cutover:
    """Does one run. orders: with an InterruptibleHost."""

    def __init__(self, deployment: Deployment, goal: Revision, adoptions: Sequence[StoreAdoption], orders: Orders) -> None:
        self._deployment = deployment
        self._orders = orders
        self._adoptions = adoptions
        self._proxy = deployment.result.proxy
        self._services = {service.group.path: service for service in deployment.result.services}
        self._network = deployment.result.network.path
        cluster = orders.read()
        # One whose nodes are all down gets its version when they return.
        services = {path: one for path, one in goal.services.items() if {*list_scope(one, cluster)} & {*cluster.alive()}}
        self._configs = {path: fit_config(service, self._network, cluster) for path, service in services.items()}
        self._fillings = [Filling(one.path, one.folder, one.sources, orders) for one in deployment.fillings]
        known = deployment.current.services if deployment.current else {}
        self._earlier = {path: service for path, service in deployment.earlier.items() if path in known and has_containers(service.config)}
        changed = (
            path for path, one in services.items() if path not in self._earlier or self._earlier[path].env.get(DIGEST) != one.version
        )
        self._changed = {path: self._configs[path] for path in (*changed, *deployment.folders) if path != self._network}
        # Restored data does not change, so an active folder takes all of it ahead. Only the containers have to stop.
        earlier = self._earlier.items() if deployment.is_restore else ()
        swappable = [path for path, service in earlier if path in self._services and can_swap(service, self._configs[path])]
        # The other services start before the paused ones, so none of them may need one.
        last = max((one.group.rank for path, one in self._services.items() if path not in swappable), default=-1)
        self._paused = [path for path in swappable if self._services[path].group.rank > last]
        # No container may go on from the old data to the restored data.
        self._changed = {path: self._configs[path] for path in (*self._changed, *swappable) if path not in self._paused}
        self._gone = sorted(deployment.earlier.keys() - goal.services.keys())
        self._ran = {path for path, service in self._earlier.items() if service.placed()}
        self._new_proxy = self._proxy.path if self._proxy and (deployment.running_proxy() or self._proxy.path not in self._ran) else ""
        # The services that are frozen, and run no container yet.
        self._held: set[str] = set()
        self._launched: dict[str, str] = {}
        self._starts: list[Future[object]] = []
        self._released = False
        self._served: list[Answer] = []

    def run(self) -> None:
        """Return when the new containers are as well as the old ones were."""
        self._prepare()
        self._stop_earlier_services()
        self._replace_containers()
        self._await_serving()

    def await_standbys(self) -> None:
        """Wait until the other nodes have the folders. Call this when the ports are open."""
        for filling in self._fillings:
            filling.await_standbys()

    def _prepare(self) -> None:
        orders = self._orders
        new = [path for path in self._changed if path in self._services and path not in self._earlier]
        networking.start_network(self._network, self._configs[self._network], orders)
        run_together(partial(orders.for_each, self._hold, new, "creating", WAITING_AT_ONCE), self._prepare_proxy)
        orders.for_each(self._provision_ahead, new, "making their files")
        # Last, so that little changes between this copy and the stop.
        run_together(self._copy_folders_ahead, self._copy_stores_ahead)
        self._copy_stores([one for one in self._adoptions if one.server in self._deployment.servers.values()])
        orders.for_each(self._thin_out, [one.path for one in self._adoptions if one.is_beside], "preparing the stores' stop")

    def _copy_folders_ahead(self) -> None:
        for filling in self._fillings:
            filling.copy_ahead()

    def _copy_stores_ahead(self) -> None:
        for adoption in self._adoptions:
            adoption.obey(self._orders)
            adoption.clear()
            adoption.copy_ahead()

    def _thin_out(self, orders: Orders, path: str) -> None:
        """Do as much of a store's stop as no client notices."""
        orders.freeze(path)
        if load_adoption(KINDS[self._deployment.result.stores[path].kind].system).outlasts_replicas:
            stop_replicas(path, orders)

    def _provision_ahead(self, orders: Orders, path: str) -> None:
        """Write a new service's files on this node, which its first start would do while its clients wait."""
        cluster = orders.read()
        found = cluster.objects.get(path, Object(path, (), {}))
        config = self._configs[path]
        service = replace(found, config={**config, "DEFAULT": {**found.config.get("DEFAULT", {}), **config["DEFAULT"]}})
        planned = replace(cluster, objects={**cluster.objects, path: service})
        application = load_system("application")
        reconcile(application, read_config(application, service), planned, Verb.PROVISION, orders.host)

    def _replace_containers(self) -> None:
        """Stop the old containers, move the data, and start the new ones. Traefik needs no data, so it is replaced meanwhile."""
        held = set(self._held)

        def start_proxy() -> None:
            stopped.result()
            self._start_proxy(held)

        with ThreadPoolExecutor(1) as beside, ExitStack() as awaited:
            members = awaited.enter_context(ThreadPoolExecutor())
            stopped = beside.submit(self._stop_containers, self._deployment.running_proxy())
            started = beside.submit(start_proxy)
            self._move_data(members)
            stopped.result()
            self._retire_old_containers()
            self._start_services()
            started.result()
            if self._paused:
                # Their clients wait, and the stores take writes. The planner sees to a member whose start fails.
                awaited.pop_all()
                return
            for start in self._starts:
                start.result()

    def _write_waiting_config(self, path: str) -> Sections:
        """Return a service with its folder and nothing else."""
        config = self._configs[path]
        own = {key: config["env"][key] for key in ("nodes", PROJECT)}
        waiting = self._services[path].folder or {"DEFAULT": config["DEFAULT"], "env": {}}
        return {**waiting, "env": {**waiting["env"], **own}}

    def _hold(self, orders: Orders, path: str) -> None:
        """Bring a service's folder up. The agents start nothing of a frozen service, whatever its config gains."""
        service = self._services[path]
        found = orders.read().objects.get(path)
        if found is None and service.group.moves and not service.folder:
            # The agents start no new service, so it can have its containers before the old ones stop.
            orders.stop_and_configure(path, _close_listeners(self._changed.pop(path)))
        elif not found or has_containers(found.config) or not service.folder or way_of(found.config) != service.group.way:
            orders.stop_and_configure(path, self._write_waiting_config(path))
        if service.folder and found is None and service.group.way in SENT:
            first = _choose_node(orders.read(), path) if service.group.way == MIRROR else orders.local
            start_frozen(path, [first], orders)
        elif service.folder:
            orders.start(path)
        orders.freeze(path)
        self._held.add(path)

    def _prepare_proxy(self) -> None:
        if not (proxy := self._proxy):
            return
        deployment = self._deployment
        orders = self._orders
        served = handover.ask_old_proxy(proxy, deployment)
        # Paused services start only after this step, and their health is awaited then.
        self._served = [] if self._paused else served
        if self._new_proxy:
            config = self._changed.pop(proxy.path, None)
            if config:
                orders.stop_and_configure(proxy.path, config)
            orders.freeze(proxy.path)
            cluster = orders.read()
            others = [node for node in cluster.alive() if node != orders.local]
            of_each(lambda node: orders.act(proxy.path, "provision_leader", node), others)
            for node in others:
                handover.refuse_other_certificates(proxy, served, node, address_of(cluster.node(node), cluster.resolved), deployment)

    def _stop_earlier_services(self) -> None:
        """A container may pass from one service to another, and each has to know the bindings of the others."""
        deployment = self._deployment
        groups = (self._services[filling.path].group for filling in deployment.fillings)
        originals = [source for group in groups for source, name in group.folders.items() if name in deployment.folders[group.path]]
        mounting = (path for path, service in deployment.earlier.items() if mounts_any(service.config, originals))
        stopped = {*self._gone, *self._changed, *mounting} - {*self._paused}
        paths = sorted(path for path in stopped if path in deployment.earlier and has_containers(deployment.earlier[path].config))
        paths = [path for path in paths if path not in self._held]
        stop_services = partial(self._orders.for_each, Orders.stop, paths, "stopping")
        run_together(stop_services, partial(stop_own_containers, self._paused, self._orders))

    def _move_data(self, members: Executor) -> None:
        orders = self._orders
        self._stop_containers(self._deployment.running(False))
        fillings = [filling for filling in self._fillings if filling.path not in self._paused]
        orders.for_each(self._hold, [filling.path for filling in fillings if filling.path not in self._held], "creating")
        run_together(partial(self._adopt_stores, members), *(filling.copy_rest for filling in fillings))

    def _copy_stores(self, adoptions: Sequence[StoreAdoption]) -> None:
        run_together(*(adoption.flush for adoption in adoptions))
        self._stop_containers([adoption.server for adoption in adoptions])
        run_together(*(adoption.copy for adoption in adoptions))

    def _adopt_stores(self, members: Executor) -> None:
        deployment = self._deployment
        stores = deployment.result.stores
        self._copy_stores([one for one in self._adoptions if one.server not in deployment.servers.values()])
        self._stop_containers([old for old in deployment.running(True) if old not in (one.server for one in self._adoptions)])
        adoptions = {adoption.path: adoption for adoption in self._adoptions}

        def start(orders: Orders, path: str) -> None:
            if adoptions[path].is_beside:
                stop_store(path, orders)
                adopting.change_values(path, adoptions[path].values, orders)
            self._starts.append(adopting.start_members(path, stores[path], orders, members))
            config = adopting.read_store_config(path, stores[path], orders)
            load_adoption(KINDS[stores[path].kind].system).resume(config, orders.read(), orders.host)

        self._orders.for_each(start, adoptions, "starting the stores")

    def _start_proxy(self, held: set[str]) -> None:
        """Traefik finds this node's containers by itself. Unless one starts elsewhere, the other resources would only slow their start."""
        if path := self._new_proxy:
            orders = self._orders
            cluster = orders.read()
            elsewhere = any(_choose_node(cluster, service) != orders.local for service in held)
            alone = not elsewhere and held == self._services.keys()
            orders.act(path, "provision_leader", "", *(["--rid", CONTAINER] if alone else []))

    def _stop_containers(self, containers: Sequence[ContainerDetails]) -> None:
        """Their restart policy stays for now, so they come back at a boot that interrupts the copy."""
        if containers:
            self._orders.say(f"stopping {', '.join(old.name for old in containers)}")
            self._orders.host.sleep(0)
            _open_docker(self._orders.patiently()).stop_containers(*(old.id for old in containers))

    def _retire_old_containers(self) -> None:
        """With `restart: always` the engine starts even a stopped container at the next boot."""
        for old in self._deployment.list_replaced():
            if old.restart_policy != RestartPolicy():
                _open_docker(self._orders).set_restart_policy(old.id, RestartPolicy())

    def _start_services(self) -> None:
        orders = self._orders
        configure = partial(orders.for_each, self._install, self._changed, "configuring")
        run_together(configure, partial(networking.update_network, self._network, self._configs[self._network], orders))
        # Those that were stopped for an update come first, because their clients wait.
        # A start that waits for another service keeps its turn, so that service has to come before it.
        ranks = {path: service.group.rank for path, service in self._services.items()}
        others = self._configs.keys() - {self._new_proxy, self._network, *self._paused}
        paths = sorted(others, key=lambda path: (ranks.get(path, -1), path not in self._ran, path))
        orders.for_each(self._start, paths, "starting", AT_ONCE if self._held else WAITING_AT_ONCE)

    def _start(self, orders: Orders, path: str) -> None:
        """The agents need seconds to agree on a node. So a new service starts at once, where its folder is or else on its first node."""
        if path not in self._held:
            return orders.start(path)
        if self._services[path].group.everywhere:
            self._launched[path] = orders.local
            of_each(lambda node: orders.act(path, "provision_leader", node), orders.read().alive())
            return None
        self._launched[path] = _choose_node(orders.read(), path)
        return orders.act(path, "provision_leader", self._launched[path])

    def _release(self) -> None:
        """Give the new services their standbys, and leave them to the agents."""

        def release(orders: Orders, path: str) -> None:
            service = orders.read().object(path)
            standbys = {*service.scope} & {*orders.read().alive()} - {self._launched[path]} if service.topology != "flex" else ()
            if path == self._new_proxy:
                orders.act(path, "provision_leader")
            of_each(lambda node: orders.act(path, "provision_standby", node), standbys)
            orders.await_up(path)
            orders.thaw(path)

        if not self._released:
            self._released = True
            paths = (*self._launched, *([self._proxy.path] if self._proxy else ()))
            self._orders.for_each(release, paths, "preparing the standbys")

    def _install(self, orders: Orders, path: str) -> None:
        config = self._changed[path]
        if path in self._held:
            orders.extend(path, _close_listeners(config))
        else:
            orders.stop_and_configure(path, config)

    def _await_serving(self) -> None:
        """Wait until the new containers are as well as the old ones were, and until this node serves the same routes."""
        orders = self._orders
        shown = [""]

        def serves() -> bool:
            lacks = [lack for path, node in self._launched.items() for lack in self._find_unwell(path, node)]
            if any(lack.endswith((ENDED, "unhealthy")) for lack in lacks):
                # Compose restarts a container that fails at first, and only the agents do that now.
                self._release()
                for path, node in self._launched.items():
                    orders.refuse_failure(path, node)
            lacks += (f"{one.question.what}: {one.refusal}" for one in ask_all(old.question for old in self._served) if one.refusal)
            if lacks and (line := "; ".join(lacks)) != shown[0]:
                orders.say(f"waiting: {line}")
                shown[0] = line
            return not lacks

        if not orders.host.wait(serves, orders.seconds, EVERY):
            raise NotConverged(f"not serving after {orders.seconds:g} s: {shown[0]}; raise --within if the start takes longer")

    def _find_unwell(self, path: str, node: str) -> Iterator[str]:
        for container in self._services[path].group.containers:
            name = f"{self._deployment.result.choices.namespace}.{container.name}"
            if name in list_resting(self._orders.read().object(path)).values():
                continue
            if wanted := next((_describe(old) for old in self._deployment.old.get(container.name, ())), ""):
                new = find_container_on(node, DOCKER, name, self._orders)
                found = _describe(new)
                done = container.may_end and new is not None and new.has_succeeded
                if wanted in ("healthy", "running") and found not in ("healthy", wanted) and not done:
                    yield f"{name} is {found}"


def _close_listeners(config: Sections) -> Sections:
    """Return the config that a new service has until the revision counts."""
    return {**config, "env": {key: "false" if key == ENABLE else value for key, value in config["env"].items() if key != DIGEST}}


def _choose_node(cluster: Cluster, path: str) -> str:
    """The order of all nodes says nothing about this service, so it starts where its containers have run."""
    service = cluster.object(path)
    is_ordered = service.env.get("nodes", ALL_NODES) != ALL_NODES
    living = [node for node in service.scope if node in cluster.alive() and is_ordered]
    return next(iter(service.placed() or living), cluster.local)


def _describe(container: ContainerDetails | None) -> str:
    return (container.health or container.status) if container and container.is_running else ENDED


def _open_docker(orders: Orders) -> Docker:
    return Docker(orders.host, orders.seconds)
