"""A cluster in memory. The heads, the planner, the gate and each node's catching up are the product's; agents and engines are a model."""

from __future__ import annotations

import re
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from pathlib import PurePath

from osvc_ha.cluster import given_files
from osvc_ha.cluster.imported import DATA, DIGEST, GENERATION
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Completed, Host
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.project.apply import changing, converging, supplying
from osvc_ha.project.ledger import files, gate, watching, writer
from osvc_ha.project.plan.head import Stage, erase_project
from osvc_ha.project.plan.observed import NodeFacts
from osvc_ha.project.plan.pinning import VARIABLES, read_label
from osvc_ha.project.plan.revision import Service, stamp_part
from osvc_ha.project.plan.scopes import fit_config, fit_values, list_scope
from osvc_ha.project.plan.steps import Do, choose_values, locate_network, name_tidy
from osvc_ha.project.plan.swaps import can_swap


class Killed(BaseException):
    """The command has died."""


class Machine(Host):
    """A node's disk, locks, images, and the folders that its containers mount."""

    def __init__(self, world, name):
        self.world = world
        self.name = name
        self.is_up = True
        self.files = {}
        self.locks = set()
        self.images = set()
        self.mounted = {}

    def read(self, path, lossy=False):
        return self.files.get(PurePath(path))

    def replace(self, path, text, *_):
        self.files[PurePath(path)] = text

    def names(self, path):
        return tuple(sorted({file.relative_to(path).parts[0] for file in self.files if file.is_relative_to(path)}))

    def remove(self, path):
        self.files.pop(PurePath(path), None)

    def make_directory(self, path, mode):
        pass

    def monotonic(self):
        return self.world.time

    now = monotonic

    def sleep(self, seconds):
        self.world.time += seconds

    @contextmanager
    def lock(self, path, seconds):
        if path in self.locks:
            raise ApplyError(f"{path}: locked")
        self.locks.add(path)
        try:
            yield
        finally:
            self.locks.discard(path)

    def run(self, argv, *_):
        """The gate has this node catch up."""
        try:
            changing.catch_up_here(argv[2], Orders(self))
        except HaError as error:
            return Completed(1, "", str(error))
        return Completed(0, "", "")


class Peer:
    def __init__(self, machine):
        self.node = machine.name
        self._machine = machine

    def ask(self, function, *arguments):
        self._machine.world.pass_moment()
        if not self._machine.is_up:
            raise Unreached(f"{self.node}: no answer")
        return function(self._machine, *arguments)


class Orders:
    seconds = 60

    def __init__(self, machine):
        self.host = machine
        self.local = machine.name
        self.say = machine.world.said.append

    def read(self):
        return self.host.world.read(self.local)

    def reach(self, node, seconds=None):
        return Peer(self.host.world.machines[node])

    def patiently(self):
        return self


@dataclass
class Simulated:
    """A service. running: node -> the version and the page of its container, or the generation of its member."""

    config: dict
    running: dict = field(default_factory=dict)
    thawed: set = field(default_factory=set)
    provisioned: set = field(default_factory=set)

    @property
    def is_flex(self):
        return self.config["DEFAULT"].get("topology") == "flex"

    @property
    def containers(self):
        return [keys for rid, keys in self.config.items() if rid.startswith("container#")]


class World:
    """accident: (moments, function), which happens after so many calls and steps."""

    def __init__(self, project, monkeypatch):
        self.project = project
        self.time = 0.0
        self.machines = {name: Machine(self, name) for name in ("n1", "n2", "n3")}
        self.services = {}
        self.secrets = {}
        self.compose_runs = True
        self.said = []
        self.accident = None
        self.is_killed = False
        monkeypatch.setattr(writer, "of_each", lambda ask, nodes: {node: ask(node) for node in nodes})
        monkeypatch.setattr(converging, "interruptible", lambda *_: nullcontext((self.commanding, None)))
        monkeypatch.setattr(converging, "read_facts", self._read_facts)
        monkeypatch.setattr(converging, "Worker", Worker)
        monkeypatch.setattr(supplying, "fetch_revision", self.fetch_revision)
        monkeypatch.setattr(supplying, "install_revision", self.install_revision)

    @property
    def living(self):
        return [name for name, machine in self.machines.items() if machine.is_up]

    def pass_moment(self):
        if self.accident:
            moments, happen = self.accident
            self.accident = (moments - 1, happen) if moments else None
            if not moments:
                happen()
        if self.is_killed:
            raise Killed

    def list_scope(self, service):
        written = service.config["env"]["nodes"].replace("{clusternodes}", " ".join(self.machines)).split()
        return tuple(dict.fromkeys(node for node in written if node in self.machines))

    def read(self, local):
        objects = {}
        for path, service in self.services.items():
            scope = self.list_scope(service)
            instances = {
                node: Instance(
                    node,
                    "up" if node in service.running else "down",
                    frozen=node not in service.thawed,
                    provisioned=node in service.provisioned,
                )
                for node in scope
                if node in self.living
            }
            objects[path] = Object(path, scope, instances, "flex" if service.is_flex else "failover", "ha", service.config)
        nodes = {name: Node(name, machine.is_up) for name, machine in self.machines.items()}
        return Cluster("id", "lab", local, nodes, objects, "3", True)

    def _read_facts(self, host, project, head, node):
        running = {keys["name"]: one.running[node][0] for one in self.services.values() if node in one.running for keys in one.containers}
        changed = [old.id for old in head.found.containers if old.node == node and not self.compose_runs]
        return NodeFacts(files.read_prepared(project, host), running, changed)

    def _list_own(self, host, name):
        parts = files.read_revision(self.project, name, host).parts
        return [(path, part) for path, part in parts.items() if host.name in list_scope(part, self.read(host.name))]

    def fetch_revision(self, host, project, name):
        for path, part in self._list_own(host, name):
            for pin in part.pins:
                if not any(pin.reference in self.machines[node].images for node in self.living):
                    raise ApplyError(f"no living node has {pin.reference}")
                host.images.add(pin.reference)
            prepared = files.read_prepared(project, host)
            stamps = [*prepared.fetched.get(path, ()), stamp_part(part)]
            files.write_prepared(project, replace(prepared, fetched={**prepared.fetched, path: stamps}), host)

    def install_revision(self, host, project, name):
        for path, part in self._list_own(host, name):
            host.mounted[path] = next((tree.sum for tree in part.files.trees), "")
            prepared = files.read_prepared(project, host)
            files.write_prepared(project, replace(prepared, installed={**prepared.installed, path: part.files.stamp}), host)

    def start_instance(self, path, node):
        """Start what the config says, with the images and secrets that it names. HaError as from an agent."""
        service = self.services[path]
        machine = self.machines[node]
        if not machine.is_up:
            raise Unreached(f"{node}: no answer")
        if service.containers or DATA in service.config["env"]:
            gate.admit_start(self.read(node).object(path), machine)
        page = service.config["env"].get(GENERATION, "")
        for keys in service.containers:
            assert keys["image"] in machine.images, f"{node} has started {path} without its image"
            if "exit 3" in keys["command"]:
                raise ApplyError(f"{path}: the new container has ended with exit code 3")
            secret = keys[VARIABLES].partition("SECRET=")[2].split()[0]
            conf = [self._read_key(value.split()[0]) for key, value in service.config["env"].items() if key.startswith(given_files.PREFIX)]
            color = re.search(r"COLOR=(\w+)", keys["run_args"])[1]
            page = " ".join((str(int(keys["image"][-12:])), color, self._read_key(f"sec/{secret}"), *conf)).strip()
        service.running[node] = read_label(service.containers[0]) if service.containers else "", page

    def _read_key(self, source):
        owner, _, key = source.rpartition("/")
        return self.secrets[f"{self.project}/{owner}"][key]

    def cut_power(self, node):
        machine = self.machines[node]
        machine.is_up = False
        machine.files = {path: text for path, text in machine.files.items() if not path.is_relative_to("/run")}
        for service in self.services.values():
            service.running.pop(node, None)

    def replace_node(self, old, new):
        del self.machines[old]
        self.machines[new] = Machine(self, new)

    def orchestrate(self):
        """Do what the agents do by themselves."""
        for path, service in self.services.items():
            is_mixed = bool({*self.list_scope(service)} & {*self.living} - service.provisioned)
            for node in () if is_mixed and not service.is_flex else self.list_scope(service):
                is_free = node in self.living and node in service.thawed and node in service.provisioned
                if is_free and node not in service.running and (service.is_flex or not service.running):
                    with suppress(HaError):
                        self.start_instance(path, node)

    def settle(self, returned=()):
        """Let the agents and the node processes work, until none of them sees anything to do."""
        self.accident = None
        self.is_killed = False
        due = {*self.living} if returned else set()
        for _ in range(6):
            self.orchestrate()
            due |= {node for node in self.living if watching.needs_work(self.project, self.read(node), self.machines[node])}
            if not due:
                return
            for node in sorted(due):
                with suppress(HaError):
                    changing.catch_up(self.project, Orders(self.machines[node]))
            due = set()
        raise AssertionError(f"the nodes come to no rest: {self.said[-10:]}")


class Worker:
    """Does a step to the model, as the product's worker does it to the agents."""

    def __init__(self, writer, orders):
        self.notes, self.aside, self.left = [], [], []
        self._writer = writer
        self._orders = orders
        self._world = orders.host.world

    def do_steps(self, steps):
        for step in steps:
            self._world.pass_moment()
            if step.node and step.node not in self._world.living:
                raise Unreached(f"{step.node}: no answer")
            self._goal = self._writer.find_revision(self._writer.head.goal)
            getattr(self, f"_{step.do.name.lower()}")(step, self._world.services.get(step.path))
        assert steps[0].do is not Do.WAIT

    def _choose_config(self, path):
        return fit_config(self._goal.services[path], locate_network(self._world.project), self._orders.read())

    def _store_keys(self, step, _):
        for path, values in self._goal.services[step.path].objects.items():
            self._world.secrets.setdefault(path, {}).update(values)

    def _fetch(self, step, _):
        self._world.fetch_revision(self._world.machines[step.node], self._world.project, self._writer.head.goal)

    def _install_files(self, step, _):
        self._world.install_revision(self._world.machines[step.node], self._world.project, self._writer.head.goal)

    def _set_values(self, service, values):
        service.config = {**service.config, "env": {**service.config["env"], **values}}

    def _close(self, _, service):
        self._set_values(service, {ENABLE: "false"})

    def _stop(self, step, service):
        service.thawed -= {*self._world.living}
        self._world.pass_moment()
        service.running.clear()
        if ENABLE in service.config["env"] and service.containers:
            self._close(step, service)

    _stop_rest = _stop

    def _restart_compose(self, *_):
        assert not any(one.running for one in self._world.services.values() if one.containers), "Compose runs beside the services"
        self._world.compose_runs = True

    def _switch_store(self, step, service):
        self._stop(step, service)
        self._set_values(service, choose_values(step.path, self._goal, self._writer.head) or self._goal.stores[step.path].values)
        self._world.pass_moment()
        self._start(step, service)

    def _renew_store(self, step, service):
        self._set_values(service, choose_values(step.path, self._goal, self._writer.head))

    def _set_network(self, step, service):
        if service is None:
            self._create(step, None)
            self._start(step, self._world.services[step.path])
        self._world.services[step.path].config = self._choose_config(step.path)

    def _create(self, step, _):
        self._world.services[step.path] = Simulated(self._choose_config(step.path))

    def _replace(self, step, service):
        world = self._world
        config = self._choose_config(step.path)
        nodes = list(service.running)
        if not can_swap(self._orders.read().object(step.path), config):
            self._stop(step, service)
            service.config = config
            return self._start(step, service) if nodes else None
        thawed = {node for node in nodes if f"{step.path}@{node}" not in self._writer.head.found.frozen}
        service.thawed -= thawed
        world.pass_moment()
        service.config = config
        for node in nodes:
            self._check_dependencies(step.path, config)
            world.pass_moment()
            world.start_instance(step.path, node)
        world.pass_moment()
        service.thawed |= thawed & {*world.living}
        return None

    def _check_dependencies(self, path, config):
        """The new container would wait for them, while the old one is gone."""
        world = self._world
        if self._writer.head.stage is Stage.SWITCHING and len(world.living) == len(world.machines):
            needed = re.findall(r"--after=([^:]+):", str(config))
            assert all(world.services[other].running for other in needed), f"{path} is replaced before {needed} runs"

    def _start(self, step, service):
        world = self._world
        nodes = [node for node in world.list_scope(service) if node in world.living]
        service.provisioned.update(nodes)
        service.thawed.update(nodes)
        for node in nodes if service.is_flex else () if service.running else nodes[:1]:
            world.start_instance(step.path, node)

    _start_store = _start

    def _open(self, step, service):
        env = self._goal.services[step.path].config["env"]
        self._set_values(service, {key: env[key] for key in (ENABLE, DIGEST) if key in env})

    def _extend(self, step, service):
        goal: Service = self._goal.services[step.path]
        self._set_values(service, fit_values(goal, locate_network(self._world.project), self._orders.read()))

    def _provision(self, step, service):
        if service.is_flex:
            self._world.start_instance(step.path, step.node)
        service.provisioned.add(step.node)
        self._world.pass_moment()
        service.thawed.add(step.node)

    def _thaw(self, step, service):
        service.thawed.add(step.node)

    def _purge(self, step, _):
        del self._world.services[step.path]

    def _erase(self, *_):
        self._world.services.clear()
        self._world.secrets.clear()
        for machine in self._world.machines.values():
            machine.remove(files.PROJECTS / self._world.project / files.PREPARED)
        self._writer.write(erase_project(self._writer.head))

    def _tidy(self, step, _):
        host = self._world.machines[step.node]
        project = self._world.project
        prepared = files.read_prepared(project, host)
        parts = self._goal.parts if self._goal else {}
        fetched = {path: [stamp_part(part)] for path, part in parts.items() if prepared.has_fetched(path, part)}
        files.write_prepared(project, replace(prepared, fetched=fetched, tidied=name_tidy(self._writer.head)), host)
