"""Does the steps that the planner has found. Each phase has one method, which gets all of its steps."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby

from osvc_ha.admin.operations.folders import is_unreplicated
from osvc_ha.agents.orders import WAITING_AT_ONCE, Orders
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.projects import list_members
from osvc_ha.cluster.reasons import has_containers
from osvc_ha.cluster.stores import KINDS
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each, run_together
from osvc_ha.machine.peers import Peer
from osvc_ha.plugins import rolling
from osvc_ha.plugins.adoption import load_adoption
from osvc_ha.plugins.terminal.targets import find_target
from osvc_ha.project.backup.restic import locate_on_node
from osvc_ha.project.backup.settings import find_settings
from osvc_ha.project.containers import RUNNING, find_store_system, list_nodes, list_rows
from osvc_ha.project.ledger.writer import Writer
from osvc_ha.project.plan.head import Stage, erase_project
from osvc_ha.project.plan.revision import Revision, read_version
from osvc_ha.project.plan.scopes import fit_config, fit_values
from osvc_ha.project.plan.steps import Do, Step, choose_values, locate_network
from osvc_ha.project.plan.swaps import can_swap, is_proxy
from osvc_ha.project.records import OF_BACKUPS, locate_object

from . import adopting, edits, giving_back, instances, networking, node_folders, removal, supplying, tidying, updating
from .generations import read_planned_config
from .pausing import stop_service, stop_store

Steps = Sequence[Step]


class Worker:
    """Works for a project's writer. notes: what its user has to know. aside: the folders to which data was moved.

    left: the data of a removed project, before any deletion.
    """

    def __init__(self, writer: Writer, orders: Orders) -> None:
        self.notes: list[str] = []
        self.aside: list[str] = []
        self.left: list[removal.Left] = []
        self._writer = writer
        self._orders = orders
        self._project = writer.project
        self._network = locate_network(writer.project)

    def do_steps(self, steps: Steps) -> None:
        """Do the steps of one phase."""
        methods: Mapping[Do, Callable[[Steps], object]] = {
            Do.STORE_KEYS: self._store_keys,
            Do.FETCH: self._fetch,
            Do.INSTALL_FILES: self._install_files,
            Do.CLOSE: self._close,
            Do.STOP: self._stop,
            Do.RESTART_COMPOSE: self._restart_compose,
            Do.HAND_BACK: self._hand_back,
            Do.STOP_REST: self._stop,
            Do.SWITCH_STORE: self._switch_stores,
            Do.RENEW_STORE: self._renew_stores,
            Do.START_STORE: self._start_stores,
            Do.SET_NETWORK: self._set_network,
            Do.CREATE: self._create,
            Do.REPLACE: self._replace,
            Do.OPEN: self._open,
            Do.PLACE: self._place,
            Do.EXTEND: self._extend,
            Do.PROVISION: self._provision,
            Do.THAW: self._thaw,
            Do.PURGE: self._purge,
            Do.ERASE: self._erase,
            Do.TIDY: self._tidy,
        }
        methods[steps[0].do.phase](steps)

    @property
    def _goal(self) -> Revision:
        goal = self._writer.find_revision(self._writer.head.goal)
        assert goal
        return goal

    def _choose_config(self, path: str) -> Sections:
        cluster = self._orders.read()
        found = cluster.objects.get(path)
        if found and is_unreplicated(found.config):
            return found.config
        return fit_config(self._goal.services[path], self._network, cluster)

    def _ask_nodes[T](self, steps: Steps, what: str, ask: Callable[[Peer], T]) -> list[T]:
        self._orders.say(f"{', '.join(sorted({step.node for step in steps}))}: {what}")
        return self._ask_each(steps, ask)

    def _ask_each[T](self, steps: Steps, ask: Callable[[Peer], T]) -> list[T]:
        nodes = sorted({step.node for step in steps})
        return list(of_each(lambda node: ask(self._orders.reach(node, LONGEST)), nodes).values())

    def _store_keys(self, steps: Steps) -> None:
        objects = {path: values for step in steps for path, values in self._goal.services[step.path].objects.items()}
        self._orders.for_each(lambda orders, path: orders.store(path, objects[path], False), objects, "storing files and secrets")

    def _fetch(self, steps: Steps) -> None:
        name = self._writer.head.goal
        self._ask_nodes(steps, "fetching images and files", lambda peer: peer.ask(supplying.fetch_revision, self._project, name))

    def _install_files(self, steps: Steps) -> None:
        name = self._writer.head.goal
        self._ask_nodes(steps, "writing the mounted files", lambda peer: peer.ask(supplying.install_revision, self._project, name))

    def _close(self, steps: Steps) -> None:
        self._orders.say("closing the ports")
        removal.close_listeners([step.path for step in steps], self._orders)

    def _stop(self, steps: Steps) -> None:
        orders = self._orders
        cluster = orders.read()
        paths = [step.path for step in steps]
        stores = [path for path in paths if find_store_system(cluster.object(path))]
        others = [path for path in paths if path not in stores]
        orders.for_each(lambda own, path: stop_service(path, own), others, "stopping", WAITING_AT_ONCE)
        orders.for_each(lambda own, path: stop_store(path, own), stores, "stopping")
        removal.close_listeners(others, orders)

    def _restart_compose(self, steps: Steps) -> None:
        containers = self._writer.head.found.containers

        def ask(peer: Peer) -> None:
            peer.ask(giving_back.restart_compose, [old for old in containers if old.node == peer.node])

        self._ask_nodes(steps, "starting the containers of Compose again", ask)

    def _hand_back(self, steps: Steps) -> None:
        head = self._writer.head

        def ask(peer: Peer) -> None:
            self.notes += peer.ask(giving_back.hand_back, self._project, head.current, head.placings)

        self._ask_nodes(steps, "starting the project under Compose", ask)

    def _switch_stores(self, steps: Steps) -> None:
        def switch_store(orders: Orders, path: str) -> None:
            store = self._goal.stores[path]
            stop_store(path, orders)
            adopting.change_values(path, choose_values(path, self._goal, self._writer.head) or store.values, orders)
            orders.start(path)

        self._orders.for_each(switch_store, [step.path for step in steps], "switching the stores")

    def _renew_stores(self, steps: Steps) -> None:
        orders = self._orders
        writer = self._writer
        for path in (step.path for step in steps):
            store = self._goal.stores[path]
            values = choose_values(path, self._goal, writer.head)
            config = read_planned_config(orders.read().object(path), store.kind)
            judge = load_adoption(KINDS[store.kind].system).judge_image
            if values.get("image", config.image) != config.image and judge(config, values["image"], orders.read(), orders.host):
                self.notes.append(f"! {path} keeps its new image, because its data may have changed for it")
                found = {other: kept for other, kept in writer.head.found.values.items() if other != path}
                writer.write(replace(writer.head, found=replace(writer.head.found, values=found), renewing=()))
                continue
            writer.write(replace(writer.head, renewing=[path]))
            adopting.change_values(path, values, orders)
            target = find_target(path, "", None, None, "", "drill")
            if writer.head.stage is Stage.RETURNING and (trouble := target.state()[1]):
                # Another restart could stop its writes. Its status names each member that needs one.
                orders.say(f"! {path} has its old settings again, and no member is restarted: {trouble}")
            else:
                for node in rolling.order_nodes(target):
                    orders.say(f"{path}: restarting on {node}")
                    rolling.restart_instances(target, node, int(orders.seconds), orders.say)
            writer.write(replace(writer.head, renewing=()))

    def _start_stores(self, steps: Steps) -> None:
        self._orders.for_each(Orders.start, [step.path for step in steps], "starting the stores")

    def _set_network(self, _: Steps) -> None:
        config = self._choose_config(self._network)
        networking.start_network(self._network, config, self._orders)
        networking.update_network(self._network, config, self._orders)

    def _create(self, steps: Steps) -> None:
        def create(orders: Orders, path: str) -> None:
            orders.stop_and_configure(path, self._choose_config(path))

        self._orders.for_each(create, [step.path for step in steps], "creating", WAITING_AT_ONCE)

    def _replace(self, steps: Steps) -> None:
        """Replace and start services in their order. A container may pass to another service, so those that change shape stop first."""
        orders = self._orders
        cluster = orders.read()
        configs = {step.path: self._choose_config(step.path) for step in steps if step.do is Do.REPLACE}
        stopped = {step.path for step in steps if step.do is Do.START}
        whole = [path for path, config in configs.items() if not can_swap(cluster.object(path), config)]
        for path in configs:
            edits.carry_edits(path, self._goal.services[path], orders)
        orders.for_each(Orders.halt, whole, "stopping")
        running = {row.service for row in list_rows(list(configs), orders) if row.health in RUNNING}

        def replace_service(own: Orders, path: str) -> None:
            if path not in whole:
                own.clear(path)
                updating.replace_version(path, configs[path], own, dict.fromkeys(cluster.nodes, (updating.BY_LABEL,)), path in running)
                self._thaw_running(path, own)
                return
            own.stop_and_configure(path, configs[path])
            if cluster.object(path).placed():
                self._start_service(own, path)

        def bring_up(own: Orders, path: str) -> None:
            self._writer.check_turn()
            if path in configs:
                replace_service(own, path)
            if path in stopped:
                self._start_service(own, path)

        # What serves is replaced one at a time, and a failure ends that. What is stopped has clients that wait.
        for is_serving, same in groupby(dict.fromkeys(step.path for step in steps), lambda path: path in running and path not in whole):
            for paths in ([path] for path in same) if is_serving else [list(same)]:
                orders.for_each(bring_up, paths, "starting the containers", WAITING_AT_ONCE)

    def _thaw_running(self, path: str, orders: Orders) -> None:
        """An instance that a change has found frozen by an earlier step is thawed when its containers are healthy."""
        service = orders.read().object(path)
        for node in service.placed():
            if service.instances[node].frozen and f"{path}@{node}" not in self._writer.head.found.frozen:
                orders.quietly().act(path, "thaw_instance", node)

    def _start_service(self, orders: Orders, path: str) -> None:
        """A new version of a project has to become healthy. A new project has no better one to return to."""
        head = self._writer.head
        orders.start(path)
        config = self._goal.services[path].config
        if head.stage is Stage.SWITCHING and head.current and has_containers(config) and not is_proxy(config):
            for node in list_nodes(orders.read().object(path), orders.read()):
                orders.reach(node, 2 * orders.seconds).ask(updating.await_containers, path, orders.seconds)

    def _open(self, steps: Steps) -> None:
        def open_ports(orders: Orders, path: str) -> None:
            env = self._goal.services[path].config["env"]
            orders.set_values(path, {key: env[key] for key in (ENABLE, DIGEST) if key in env})

        self._orders.for_each(open_ports, [step.path for step in steps], "opening the ports")

    def _place(self, steps: Steps) -> None:
        waiting = {(step.node, step.path) for step in steps}
        placings = [placing for placing in self._writer.head.placings if (placing.node, placing.staged) in waiting]
        self.notes += node_folders.place_restored(self._project, placings, self._orders)

    def _extend(self, steps: Steps) -> None:
        def extend(orders: Orders, path: str) -> None:
            orders.set_values(path, fit_values(self._goal.services[path], self._network, orders.read()))

        self._orders.for_each(extend, [step.path for step in steps], "adding the new nodes")

    def _provision(self, steps: Steps) -> None:
        cluster = self._orders.read()

        def rank_step(step: Step) -> int:
            """A store needs its etcd, and a container its network."""
            if step.path not in self._goal.parts or step.path == self._network:
                return 0
            return 1 if step.path in self._goal.stores else 2

        def ask(peer: Peer) -> None:
            own = [step for step in steps if step.node == peer.node]
            waves = [{step.path: read_version(cluster.object(step.path)) for step in own if rank_step(step) == rank} for rank in range(3)]
            peer.ask(instances.provision_instances, waves, self._orders.seconds)

        self._ask_nodes(steps, "preparing the standbys and the further members", ask)

    def _thaw(self, steps: Steps) -> None:
        """An order for a whole service costs a sixth of the commands for its instances, each of which checks all resources."""
        orders = self._orders
        cluster = orders.read()
        frozen = {(step.path, step.node) for step in steps}

        def is_whole(service: Object) -> bool:
            is_idle = all(one.state == "idle" for one in service.instances.values())
            return is_idle and not service.is_ordered and all((service.path, node) in frozen for node in service.scope)

        whole = sorted({step.path for step in steps if is_whole(cluster.object(step.path))})
        single = [step for step in steps if step.path not in whole]

        def ask(peer: Peer) -> None:
            peer.ask(instances.thaw_instances, [step.path for step in single if step.node == peer.node], orders.seconds)

        orders.say("leaving the services to the agents")
        thaw_whole = partial(orders.quietly().for_each, Orders.thaw, whole, at_once=WAITING_AT_ONCE)
        run_together(partial(self._ask_each, single, ask), thaw_whole)

    def _purge(self, steps: Steps) -> None:
        self.aside.append(removal.remove_services(self._project, [step.path for step in steps], self._orders, is_whole=False))

    def _erase(self, _: Steps) -> None:
        orders = self._orders
        project = self._project
        goal = self._goal
        aside = removal.remove_services(project, list_members(project, orders.read()), orders)
        self.left = removal.measure_data([aside, str(locate_on_node(project))], orders)
        if goal.deletes_data:
            settings = find_settings(project, orders.host)
            removal.delete_data([aside, str(locate_on_node(project))], orders)
            if settings and not settings.repository:
                removal.delete_objects([locate_object(project, OF_BACKUPS)], orders)
        name = self._writer.head.current
        of_each(lambda node: orders.reach(node, LONGEST).ask(tidying.forget_project, project, name), orders.read().alive())
        self._writer.write(erase_project(self._writer.head))

    def _tidy(self, steps: Steps) -> None:
        for folders in self._ask_nodes(steps, "cleaning up", lambda peer: peer.ask(tidying.tidy_node, self._project)):
            self.aside += folders
