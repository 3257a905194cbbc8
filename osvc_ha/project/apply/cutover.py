"""Replaces what runs by what an import has written, or leaves everything running as it was.

All that takes time is done first, while the application serves. Each step that stops something notes how it is undone. After any failure
these notes are worked off, the last one first. Until the new containers serve, the listeners stay closed, so an old container gets its
published port back.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from osvc_ha.admin.operations.asking import Answer, ask_all
from osvc_ha.admin.operations.filling import Mark, mark_begun
from osvc_ha.admin.operations.folders import way_of
from osvc_ha.admin.operations.undoing import Undoing
from osvc_ha.agents.orders import AT_ONCE, WAITING_AT_ONCE, Orders
from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.bindings import PREFIX
from osvc_ha.cluster.host_names import add_host_names
from osvc_ha.cluster.imported import DIGEST, FOLDERS, PROJECT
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
from osvc_ha.project.apply.updating import can_swap, put_back, replace_version, sort_by_dependencies
from osvc_ha.project.apply.versions import Version, keep_versions, restore_inputs
from osvc_ha.project.containers import find_container_on
from osvc_ha.project.translate.host_names import choose_host_names
from osvc_ha.project.translate.proxy import CONTAINER
from osvc_ha.project.translate.resource import mounts_any

from . import adopting, carrying, handover, networking
from .deploying import MOVED, Deployment

LISTENS = "osvc.l4.enable"
EVERY = 0.5
ENDED = "not running"


class Cutover:
    """Does one run. Its deployment has an InterruptibleHost. versions: what has run of the services that change."""

    def __init__(self, deployment: Deployment, undoing: Undoing, versions: Sequence[Version] = ()) -> None:
        self._deployment = deployment
        self._orders = deployment.orders
        self._undoing = undoing
        self._proxy = deployment.result.proxy
        self._services = {service.group.path: service for service in deployment.result.services}
        self._network = deployment.result.network
        self._host_names = choose_host_names(deployment.result, deployment.earlier.values(), deployment.list_host_names())
        self._changed = {path: add_host_names(config, self._host_names) for path, config in deployment.find_changed_configs().items()}
        self._versions = versions
        # The services of which only the containers are replaced, in the order of their dependencies.
        self._swapped = {version.path: self._changed.pop(version.path) for version in self._choose_swapped()}
        self._gone = sorted(deployment.earlier.keys() - deployment.result.configs.keys())
        self._ran = {path for path, service in deployment.earlier.items() if service.placed() and has_containers(service.config)}
        self._new_proxy = self._proxy.path if self._proxy and (deployment.running_proxy() or self._proxy.path not in self._ran) else ""
        # The services that are frozen, and have no container yet.
        self._held: set[str] = set()
        # The new services that wait for no data and no port. They get their whole config at once, and the agents start them.
        self._whole: set[str] = set()
        self._launched: dict[str, str] = {}
        self._adoptions: list[adopting.StoreAdoption] = []
        self._adopted: set[str] = set()
        self._starts: list[Future[object]] = []
        self._released = False
        self._served: list[Answer] = []

    def run(self) -> list[str]:
        """Return what is left for a person."""
        deployment = self._deployment
        orders = self._orders
        with self._undoing, ExitStack() as last:
            # The last note is worked off first, so each service that starts again has its own image and files.
            last.callback(self._undoing.note, self._restore_inputs)
            keep_versions(self._versions, orders, self._undoing)
            for version in reversed(sort_by_dependencies(self._versions)):
                if version.path in self._swapped:
                    self._undoing.note(partial(put_back, version))
            self._prepare()
            self._stop_earlier_services()
            self._replace_containers()
            self._await_serving()
            for path, config in self._swapped.items():
                deployment.make_pinned_folders(path)
                replace_version(path, config, orders)
        orders.for_each(self._open_listeners, sorted(self._held), "opening the listeners")
        unfinished = sorted({*self._adopted, *adopting.list_unfinished(deployment)})
        run_together(self._release, partial(orders.for_each, _add_members, unfinished, "adding members"))
        self._stop_containers([old for old in deployment.running(True) if old not in (one.server for one in self._adoptions)])
        for filling in deployment.fillings:
            filling.await_standbys()
        return [f"{path} is no longer in the project, and is stopped; `om {path} purge` removes it" for path in self._gone]

    def _choose_swapped(self) -> list[Version]:
        """While data moves, each service that mounts an original has to stop."""
        deployment = self._deployment
        own = (version for version in self._versions if version.path in self._services and version.path in self._changed)
        found = (one for one in own if can_swap(deployment.earlier[one.path], self._changed[one.path]))
        return [] if deployment.fillings or deployment.stores else sorted(found, key=lambda one: self._services[one.path].group.rank)

    def _restore_inputs(self, orders: Orders) -> None:
        for version in self._versions:
            restore_inputs(version, orders)

    def _prepare(self) -> None:
        deployment = self._deployment
        orders = self._orders
        for filling in deployment.fillings:
            self._changed.setdefault(filling.path, add_host_names(deployment.result.configs[filling.path], self._host_names))
        new = [path for path in self._changed if path in self._services and not self._has_containers(path)]
        if not (deployment.waits or self._proxy):
            self._whole = {path for path in new if self._can_start_at_once(path)}
        networking.start_network(self._network, orders)
        carrying.carry_mounts(deployment.result, orders)
        run_together(partial(orders.for_each, self._create, new, "creating", WAITING_AT_ONCE), self._prepare_proxy)
        self._adoptions = [adopting.plan_adoption(deployment, path) for path in deployment.stores]
        orders.for_each(self._provision_ahead, new, "making their files")
        # Last, so that little changes between this copy and the stop.
        for filling in deployment.fillings:
            filling.copy_ahead()
        for adoption in self._adoptions:
            adoption.clear()
            adoption.copy_ahead()

    def _can_start_at_once(self, path: str) -> bool:
        """Is this service new, with no folder? The agent would take a container that an earlier service still runs for its own."""
        service = self._services[path]
        earlier = self._deployment.earlier
        taken = {keys.get("name") for other in earlier.values() for keys in other.config.values()}
        is_passed = any(keys["name"] in taken for keys in service.config.values() if "name" in keys)
        return path not in earlier and not service.folder and not is_passed

    def _provision_ahead(self, orders: Orders, path: str) -> None:
        """Write a new service's files on this node, which its first start would do while its clients wait."""
        cluster = orders.read()
        found = cluster.objects.get(path, Object(path, (), {}))
        config = self._services[path].config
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

        with ThreadPoolExecutor(1) as beside, ThreadPoolExecutor() as members:
            stopped = beside.submit(self._stop_containers, self._deployment.running_proxy())
            started = beside.submit(start_proxy)
            self._move_data(members)
            stopped.result()
            self._retire_old_containers()
            self._start_services()
            started.result()
            for start in self._starts:
                start.result()

    def _has_containers(self, path: str) -> bool:
        return path in self._deployment.earlier and has_containers(self._deployment.earlier[path].config)

    def _write_waiting_config(self, path: str) -> Sections:
        """Return a service with its folder and nothing else. Its values tell the next run which stores and folders are in use."""
        service = self._services[path]
        earlier = self._deployment.earlier.get(path)
        own = {key: service.config["env"][key] for key in ("nodes", PROJECT)}
        config = service.folder or {"DEFAULT": service.config["DEFAULT"], "env": own}
        in_use = {key: value for key, value in (earlier.env if earlier else {}).items() if key.startswith(PREFIX) or key == FOLDERS}
        return {**config, "env": {**config["env"], **in_use}}

    def _create(self, orders: Orders, path: str) -> None:
        if path not in self._whole:
            return self._hold(orders, path)
        self._undoing.note(partial(self._take_containers_out, path))
        return orders.stop_and_configure(path, self._changed[path])

    def _take_containers_out(self, path: str, orders: Orders) -> None:
        """The next run then finds a new service again."""
        if path in orders.read().objects:
            orders.restore(path, self._write_waiting_config(path), start=False)

    def _hold(self, orders: Orders, path: str) -> None:
        """Bring a service's folder up. The agents start nothing of a frozen service, whatever its config gains."""
        service = self._services[path]
        found = orders.read().objects.get(path)
        if not found or has_containers(found.config) or not service.folder or way_of(found.config) != service.group.way:
            orders.stop_and_configure(path, self._write_waiting_config(path))
        if service.folder:
            orders.start(path)
        orders.freeze(path)
        self._held.add(path)

    def _prepare_proxy(self) -> None:
        if not (proxy := self._proxy):
            return
        deployment = self._deployment
        orders = self._orders
        handover.supply_files(proxy, deployment)
        self._served = handover.ask_old_proxy(proxy, deployment)
        if self._new_proxy:
            config = self._changed.pop(proxy.path, None)
            orders.stop_and_configure(proxy.path, config) if config else orders.freeze(proxy.path)
            self._undoing.note(lambda orders: orders.stop(proxy.path))
            cluster = orders.read()
            others = [node for node in cluster.alive() if node != orders.local]
            of_each(lambda node: orders.act(proxy.path, "provision_leader", node), others)
            for node in others:
                handover.refuse_other_certificates(proxy, self._served, node, address_of(cluster.node(node), cluster.resolved), deployment)

    def _stop_earlier_services(self) -> None:
        """A container may pass from one service to another, and each has to know the bindings of the others."""
        deployment = self._deployment
        groups = (self._services[filling.path].group for filling in deployment.fillings)
        originals = [source for group in groups for source, name in group.folders.items() if name in deployment.folders[group.path]]
        mounting = (path for path, service in deployment.earlier.items() if mounts_any(service.config, originals))
        paths = sorted(filter(self._has_containers, {*self._gone, *self._changed, *mounting}))
        for path in paths:
            self._undoing.note(partial(Orders.restore, path=path, config=deployment.earlier[path].config, start=path in self._ran))
        self._orders.for_each(Orders.stop, paths, "stopping")

    def _move_data(self, members: Executor) -> None:
        deployment = self._deployment
        orders = self._orders
        self._stop_containers(deployment.running(False))
        waiting = [filling.path for filling in deployment.fillings if filling.path not in self._held]
        orders.for_each(self._hold, waiting, "creating")
        adopt = partial(self._adopt_stores, members)
        run_together(adopt, *(filling.copy_rest for filling in deployment.fillings))
        for mark in self._list_marks():
            mark.write(MOVED)

    def _adopt_stores(self, members: Executor) -> None:
        stores = self._deployment.result.stores
        run_together(*(adoption.flush for adoption in self._adoptions))
        self._stop_containers([adoption.server for adoption in self._adoptions])
        run_together(*(adoption.copy for adoption in self._adoptions))
        self._adopted = {*adopting.list_resting(self._deployment), *(adoption.path for adoption in self._adoptions)}
        for path in self._adopted:
            self._undoing.note(partial(adopting.stop_members, path, stores[path]))

        def start(orders: Orders, path: str) -> None:
            self._starts.append(adopting.start_members(path, stores[path], orders, members))
            config = adopting.read_store_config(path, stores[path], orders)
            load_adoption(KINDS[stores[path].kind].system).resume(config, orders.read(), orders.host)

        self._orders.for_each(start, self._adopted, "starting the stores")

    def _list_marks(self) -> Iterator[Mark]:
        yield from (Mark(path, "store", self._orders.host) for path in self._deployment.stores)
        yield from (mark for filling in self._deployment.fillings for mark in filling.marks.values())

    def _start_proxy(self, held: set[str]) -> None:
        """Traefik finds this node's containers by itself. Unless one starts elsewhere, the other resources would only slow their start."""
        if path := self._new_proxy:
            orders = self._orders
            cluster = orders.read()
            elsewhere = any(_choose_node(cluster, service) != orders.local for service in held)
            self._undoing.note(lambda orders: orders.act(path, "stop_instance"))
            alone = not elsewhere and held == self._services.keys()
            orders.act(path, "provision_leader", "", *(["--rid", CONTAINER] if alone else []))

    def _stop_containers(self, containers: Sequence[ContainerDetails]) -> None:
        """Their restart policy stays for now, so they come back at a boot that interrupts the copy."""
        for old in reversed(containers):
            self._undoing.note(partial(_start_container, old))
        if containers:
            self._orders.say(f"stopping {', '.join(old.name for old in containers)}")
            self._orders.host.sleep(0)
            _open_docker(self._orders.patiently()).stop_containers(*(old.id for old in containers))

    def _retire_old_containers(self) -> None:
        """With `restart: always` the engine starts even a stopped container at the next boot."""
        for old in self._deployment.list_replaced():
            if old.restart_policy != RestartPolicy():
                self._undoing.note(partial(_restore_restart_policy, old))
                _open_docker(self._orders).set_restart_policy(old.id, RestartPolicy())

    def _start_services(self) -> None:
        deployment = self._deployment
        orders = self._orders
        self._undoing.note(partial(mark_begun, list(self._list_marks())))
        for path in (*self._services, *deployment.result.stores):
            Mark.remove_all(path, orders.host)
        for path in self._changed:
            deployment.make_pinned_folders(path)
            if not self._has_containers(path):
                self._undoing.note(partial(self._take_containers_out, path))
            self._undoing.note(partial(Orders.halt, path=path))
        configure = partial(orders.for_each, self._install, [path for path in self._changed if path not in self._whole], "configuring")
        run_together(configure, partial(networking.update_network, self._network, orders, self._undoing))
        # Those that were stopped for an update come first, because their clients wait.
        # A start that waits for another service keeps its turn, so that service has to come before it.
        ranks = {path: service.group.rank for path, service in self._services.items()}
        others = deployment.result.configs.keys() - {self._new_proxy, self._network.path, *self._swapped}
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
            standbys = set(service.scope) - {self._launched[path]} if service.topology != "flex" else ()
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
            env = {key: "false" if key == LISTENS else value for key, value in config["env"].items() if key != DIGEST}
            orders.extend(path, {**config, "env": env})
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
            if wanted := next((_describe(old) for old in self._deployment.old.get(container.name, ())), ""):
                new = find_container_on(node, DOCKER, name, self._orders)
                found = _describe(new)
                done = container.may_end and new is not None and new.has_succeeded
                if wanted in ("healthy", "running") and found not in ("healthy", wanted) and not done:
                    yield f"{name} is {found}"

    def _open_listeners(self, orders: Orders, path: str) -> None:
        env = self._changed[path]["env"]
        orders.set_values(path, {key: env[key] for key in (LISTENS, DIGEST) if key in env})


def _add_members(orders: Orders, path: str) -> None:
    """The other nodes copy an adopted store from its first members, which serve meanwhile."""
    service = orders.read().object(path)
    of_each(lambda node: orders.act(path, "provision_leader", node), set(service.scope) - set(service.placed()))
    orders.await_up(path)
    orders.thaw(path)


def _choose_node(cluster: Cluster, path: str) -> str:
    """The order of all nodes says nothing about this service, so it starts where its containers have run."""
    service = cluster.object(path)
    is_ordered = service.env.get("nodes", ALL_NODES) != ALL_NODES
    return next(iter(service.placed() or service.scope[: int(is_ordered)]), cluster.local)


def _describe(container: ContainerDetails | None) -> str:
    return (container.health or container.status) if container and container.is_running else ENDED


def _open_docker(orders: Orders) -> Docker:
    return Docker(orders.host, orders.seconds)


def _start_container(old: ContainerDetails, orders: Orders) -> None:
    orders.say(f"starting {old.name} again")
    _open_docker(orders).start_containers(old.id)


def _restore_restart_policy(old: ContainerDetails, orders: Orders) -> None:
    _open_docker(orders).set_restart_policy(old.id, old.restart_policy)
