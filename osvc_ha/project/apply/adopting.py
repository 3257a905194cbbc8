"""Moves a store that keeps its image. Its files are copied while the old server runs, and what has changed after that has stopped."""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from contextlib import suppress
from ipaddress import ip_interface
from pathlib import Path, PurePath
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.file_copies import DATE_SLACK, copy_changes, run_rsync
from osvc_ha.admin.operations.filling import Mark
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.imported import DATA, OWNER, PARTS
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.node_ports import label_private
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.stores import KINDS, store_listeners, store_of
from osvc_ha.machine import node_files
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, UnsafePlan
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.adoption import COPY, OldServer, load_adoption
from osvc_ha.plugins.logins import find_silence
from osvc_ha.project.plan.revision import find_other_values
from osvc_ha.project.translate.own_image import AdoptedStore, merge_run_args

from .deploying import Deployment
from .generations import choose_generation, read_planned_config


class StoreAdoption:
    """Moves the data of one store. server: what the engine knows of its old container, which runs.

    values: what its [env] gets. beside: those values that give it other directories, while it serves from its present ones.
    """

    def __init__(self, path: str, store: AdoptedStore, server: ContainerDetails, beside: Mapping[str, str], orders: Orders) -> None:
        self.path = path
        self.server = server
        self.is_beside = bool(beside)
        self._orders = orders
        self._store = store
        self._name = store.container.name
        self._adoption = load_adoption(KINDS[store.kind].system)
        self._config = read_planned_config(orders.read().object(path), store.kind, beside)
        self._mark = Mark(path, "store", orders.host)
        self._begun = 0.0
        note(store.password)
        words = (*server.command, *server.variables)
        self._docker = Docker(orders.host, LONGEST)
        inside = self._docker.spell_exec(server.id)
        at = _locate_server(server, store)
        self._old = OldServer(inside, store.user, store.password, list(_list_networks(server)), at, words)
        other = f"Or add `--keep {self._name}`, which keeps the container"
        try:
            self._survey = self._adoption.survey(self._config, self._old, orders.host)
            self._source = "" if self._survey.parts else _locate_data(server, self._survey.data)
        except (ConfigError, ApplyError) as error:
            raise ConfigError(f"{self._name} cannot be adopted: {escape_controls(str(error))}. {other}") from error
        except (ValueError, TypeError, LookupError, AttributeError) as error:
            # A container may answer anything.
            raise ConfigError(f"{self._name} cannot be adopted: its answer cannot be read ({type(error).__name__}). {other}") from error
        self.values = {**({} if beside else _close_ports(store)), **self._survey.values, **self._describe_data(), **beside}

    def obey(self, orders: Orders) -> None:
        """Work with these orders from now on."""
        self._orders = orders

    def rehearse(self) -> list[str]:
        """Check what the move needs, and return what it would do. Nothing is copied."""
        orders = self._orders
        size = self._survey.size
        folder = self._config.directory
        self._refuse_other_data()
        for node, free in of_each(lambda node: orders.reach(node).ask(node_files.read_free_bytes, folder), self._list_nodes()).items():
            if free < size:
                raise UnsafePlan(f"{node} has {free >> 20} MB free for {folder}, and the data needs {size >> 20} MB; make room")
        source = self._source or f"{escape_controls(self._survey.data)} in {self._name}"
        return [f"would get a copy of {source}, {size >> 20} MB", *self._survey.notes]

    def _list_nodes(self) -> Sequence[str]:
        cluster = self._orders.read()
        return [node for node in cluster.object(self.path).scope if node in cluster.alive()]

    def _refuse_other_data(self) -> None:
        orders = self._orders
        folders = list(map(Path, self._adoption.list_folders(self._config)))

        def has_files(node: str) -> bool:
            return bool(folders) and orders.reach(node).ask(node_files.has_entries, folders)

        if self._mark.read() or self.is_beside:
            return
        if any(of_each(has_files, self._list_nodes()).values()) or self._adoption.has_data(self._config, orders.read(), orders.host):
            raise UnsafePlan(f"it has data already, which may be newer; purge {self.path} and delete {self._config.directory} on all nodes")

    def clear(self) -> None:
        """Delete what an unfinished import has left, and give the nodes what the store's start needs."""
        orders = self._orders
        if self.is_beside:
            self._config = read_planned_config(orders.read().object(self.path), self._store.kind, self.values)
            return
        self._refuse_other_data()
        orders.freeze(self.path)
        if self._mark.read():
            stop_members(self.path, self._store, orders)
        self._mark.write()
        self._adoption.discard(self._config, orders.read(), orders.host)
        folders = (*self._adoption.list_folders(self._config), Path(self._config.directory, COPY))
        of_each(lambda node: orders.reach(node).ask(node_files.remove_trees, list(map(str, folders))), self._list_nodes())
        change_values(self.path, self.values, orders)
        self._config = read_store_config(self.path, self._store, orders)
        orders.run([PROGRAM, "password", self.path, "--write"])
        for file, text in self._survey.files.items():
            orders.host.replace(Path(file), text, 0o600)
            spread_file(file, self.path, orders, "--ignore-times")

    def _describe_data(self) -> dict[str, str]:
        """Return where the data has to go, if it ever returns to Compose."""
        found = {DATA: os.path.normpath(self._survey.data), PARTS: " ".join(self._survey.parts)}
        with suppress(OSError):
            facts = os.lstat(f"/proc/{self.server.pid}/root{found[DATA]}")
            found[OWNER] = f"{facts.st_uid}:{facts.st_gid}"
        return found

    def copy_ahead(self) -> None:
        """Copy while the old server runs. A copy that a power cut has interrupted cannot be trusted, so ``clear`` has deleted it."""
        if not self._source:
            return
        orders = self._orders
        (place, owner) = self._adoption.make_place(self._config, self._orders.host)
        orders.say(f"{self.path}: copying the data of {self._name}, while it serves")
        self._adoption.flush(self._old, orders.host)
        self._begun = time.time() - DATE_SLACK
        # A write through mmap changes a file's date only once between two flushes.
        node_files.flush_file_system(orders.host, self._source)
        run_rsync(self._source, str(place.parent), place.name, orders.local, orders, f"--chown={owner}")
        node_files.flush_file_system(orders.host, str(place))

    def flush(self) -> None:
        """Keep the old server's stop short."""
        self._adoption.flush(self._old, self._orders.host)

    def copy(self) -> None:
        """Copy the rest, after the old server has stopped. The engine also reads files that are in no volume."""
        orders = self._orders
        (place, owner) = self._adoption.make_place(self._config, self._orders.host)
        orders.say(f"{self.path}: copying the rest of the data of {self._name}")
        self._refuse_running()
        if self._source:
            copy_changes(self._source, str(place.parent), place.name, orders.local, orders, self._begun, f"--chown={owner}")
        for part in self._survey.parts:
            self._docker.copy_from_container(self.server.id, f"{self._survey.data}/{part}", place)
        self._refuse_running()
        self._adoption.finish(self._config, orders.read(), self._survey, orders.host)

    def _refuse_running(self) -> None:
        now = Docker(self._orders.host, self._orders.seconds).read_container(self.server.id)
        if now.is_running or now.started_at != self.server.started_at:
            raise UnsafePlan(f"{self._name} was started again during the import; keep it from that, and repeat this command")


def plan_adoption(deployment: Deployment, path: str) -> StoreAdoption:
    """Find and ask the old server of a store."""
    store = deployment.stores[path]
    name = store.container.name
    server = deployment.server_of(store.container)
    if server and (owner := server.labels.get("com.opensvc.path")):
        raise UnsafePlan(f"{owner} still writes to the old server; stop that service, and run `docker compose up -d {name}`")
    if not server or not server.is_running:
        raise ApplyError(f"the old server does not run; start it with `docker compose up -d {name}`")
    beside = {}
    if path in deployment.replaced:
        service = deployment.orders.read().object(path)
        beside = {
            **choose_generation(service, store.kind, deployment.result.choices.generation),
            "image": choose_image(path, store, deployment),
        }
    return StoreAdoption(path, store, server, beside, deployment.orders)


def escape_controls(text: str) -> str:
    """Return a container's text without the characters that a terminal would obey."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def _list_networks(server: ContainerDetails) -> Iterator[str]:
    for address in server.addresses.values():
        yield str(ip_interface(str(address)).network)


def _locate_server(server: ContainerDetails, store: AdoptedStore) -> tuple[str, int]:
    return server.address.ip if server.address else "", KINDS[store.kind].clients.port


def _locate_data(server: ContainerDetails, inside: str) -> str:
    """Return where this node has a directory of a container. ConfigError unless one mount has all of it."""
    data = PurePath(os.path.normpath(inside))
    mounts = {PurePath(mount.target): mount.source or "" for mount in server.mounts}
    holder = next((folder for folder in (data, *data.parents) if mounts.get(folder)), None)
    if holder is None:
        raise ConfigError(f"its data in {data} is in no volume; mount one there")
    for target in (target for target, source in mounts.items() if data in target.parents and not os.path.isfile(source)):
        raise ConfigError(f"{target} is a mount of its own; keep all of the data in one volume")
    source = Path(os.path.realpath(mounts[holder]), data.relative_to(holder))
    for name in (name for name, facts in walk_entries(source) if stat.S_ISLNK(facts.st_mode)):
        raise ConfigError(f"{data / name} is a symbolic link; put what it leads to in its place")
    return str(source)


def read_store_config(path: str, store: AdoptedStore, orders: Orders) -> Any:
    """Return the keywords of a store that exists."""
    return read_config(load_system(KINDS[store.kind].system), orders.read().object(path))


def spread_file(file: str, path: str, orders: Orders, *options: str) -> None:
    """Copy a file of this node to the other nodes of a service."""
    folder, name = os.path.split(file)

    def copy(node: str) -> None:
        orders.reach(node).ask(node_files.make_folders, [folder])
        run_rsync(file, folder, name, node, orders, *options)
        orders.reach(node).ask(node_files.flush_files, [Path(file), Path(folder)])

    cluster = orders.read()
    of_each(copy, {*cluster.object(path).scope} & {*cluster.alive()} - {orders.local})


def _close_ports(store: AdoptedStore) -> dict[str, str]:
    """Only the project's network has reached the old server, so it may have weak passwords, or none."""
    ports = (port for port in KINDS[store.kind].group.ports if not port.startswith("osvc."))
    return {"osvc.l4.bind": "127.0.0.1", **label_private(ports)}


def choose_image(path: str, store: AdoptedStore, deployment: Deployment) -> str:
    """A store keeps its id for as long as the image is the same, so a build without a change restarts no member."""
    orders = deployment.orders
    server = deployment.server_of(store.container) if path in deployment.stores else None
    image = images.read_image_id(
        DOCKER, server.image_id if server else deployment.image_ids.get(store.container.image, store.container.image), orders
    )
    if not image:
        name = store.container.name
        raise ConfigError(f"services.{name}: a build has deleted the image that its container runs; run `docker compose up -d {name}`")
    known = orders.read().objects.get(path)
    recorded = known.env.get("image") if known else None
    if recorded and recorded != image and images.is_same_image(DOCKER, recorded, image, orders):
        images.open_images(DOCKER, orders).note_ids({recorded, image})
        return recorded
    return image


def choose_values(path: str, store: AdoptedStore, deployment: Deployment) -> dict[str, str]:
    """Return the values of a store's template. Data is adopted with the image that has served it, whatever its tag means by now."""
    image = choose_image(path, store, deployment)
    return {**load_adoption(KINDS[store.kind].system).choose_values(path), **_close_ports(store), **store.values, "image": image}


def choose_changes(path: str, store: AdoptedStore, deployment: Deployment) -> dict[str, str]:
    """Return the project's image and limits for a store that exists. UnsafePlan for an image that its data does not allow."""
    orders = deployment.orders
    config = read_store_config(path, store, orders)
    image = choose_image(path, store, deployment)
    is_other = config.image != image and path not in deployment.stores
    if is_other and (refusal := load_adoption(KINDS[store.kind].system).judge_image(config, image, orders.read(), orders.host)):
        first = spelled(orders.agent, "service_set", f"env.image={image}", path=path)
        raise UnsafePlan(f"{path} keeps its image, because {store.container.image} needs more than a restart. Run `{first}`. {refusal}")
    return {"image": image, "run_args": " ".join(merge_run_args(config.run_args, store.run_args))}


def change_values(path: str, values: Mapping[str, str], orders: Orders) -> bool:
    """Set those values of a service's [env] that differ, and return whether any did."""

    def find_different() -> dict[str, str]:
        return find_other_values(orders.read().object(path), values)

    if not (different := find_different()):
        return False
    orders.set_values(path, different)
    orders.await_copied(path, orders.read().object(path).scope)
    if not orders.host.wait(lambda: not find_different(), orders.seconds, 0.5):
        raise NotConverged(
            f"{path}: the agent does not show the new {', '.join(different)} after {orders.seconds:g} s; repeat this command"
        )
    return True


def _list_first_nodes(path: str, store: AdoptedStore, orders: Orders) -> list[str]:
    """Return the nodes without which an adopted store takes no write, the one with the data first."""
    cluster = orders.read()
    scope = cluster.object(path).scope
    others = [node for node in scope if node != orders.local and node in cluster.alive()]
    return [orders.local, *others[: 0 if load_adoption(KINDS[store.kind].system).begins_alone else len(scope) // 2]]


def start_members(path: str, store: AdoptedStore, orders: Orders, beside: Executor) -> Future[object]:
    """Start as few members as serve. The agents leave the frozen service alone, so the import can still be taken back.

    Returns when the store takes writes. The start of the further members ends seconds later, when a failover would work.
    """
    first, *others = _list_first_nodes(path, store, orders)
    orders.act(path, "provision_leader", first)
    rest: Future[object] = beside.submit(of_each, lambda node: orders.act(path, "provision_leader", node), others)
    if others:
        orders.host.wait(lambda: rest.done() or _takes_writes(path, store, orders), orders.seconds, 0.25)
    if rest.done():
        rest.result()
    return rest


def _takes_writes(path: str, store: AdoptedStore, orders: Orders) -> bool:
    system = load_system(KINDS[store.kind].system)
    config = read_store_config(path, store, orders)
    cluster = orders.read()
    assert system.reporting.group
    with suppress(HaError):
        group = system.reporting.group(system.observe(config, cluster, orders.host), system.desired(config, cluster, Verb.FOLLOW))
        return group.takes_writes and not find_silence(store_of(path, cluster, store_listeners(list_listeners(cluster))))
    return False


def stop_members(path: str, store: AdoptedStore, orders: Orders) -> None:
    """Stop those members, the leader last."""
    for node in reversed(_list_first_nodes(path, store, orders)):
        orders.act(path, "stop_instance", node)
