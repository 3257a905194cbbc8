"""Moves a store that keeps its image. Its files are copied while the old server runs, and what has changed after that has stopped."""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import ip_interface
from pathlib import Path, PurePath
from typing import Any, Dict, List

from osvc_ha import PROGRAM
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.stores import POSTGRES
from osvc_ha.compose.stores import Store
from osvc_ha.machine.connect import reach
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.operations import images
from osvc_ha.operations.creation import KINDS
from osvc_ha.operations.file_copies import DATE_SLACK, LONGEST, copy_changes, run_rsync
from osvc_ha.operations.filling import Mark
from osvc_ha.operations.orders import Orders
from osvc_ha.planner.errors import ApplyError, ConfigError, NotConverged, UnsafePlan
from osvc_ha.plugins.adoption import OldServer, load_adoption
from osvc_ha.registry import load_system

from . import reading
from .copying import Copied
from .deploying import DOCKER, Deployment

FREE = 'folder=$0; until test -d "$folder"; do folder=$(dirname "$folder"); done; df -B1 --output=avail "$folder"'


class StoreAdoption:
    """Moves the data of one store. server: what the engine knows of its old container, which runs."""

    def __init__(self, path: str, store: Store, server: Any, orders: Orders) -> None:
        self.path, self.server, self._orders, self._name = path, server, orders, store.container.name
        self._adoption, self._config = load_adoption(KINDS[store.kind].system), read_store_config(path, store, orders)
        self._mark, self._begun = Mark(path, "store", orders.host), 0.0
        note(store.password)
        self._old = OldServer((DOCKER, "exec", "-i", server["Id"]), store.user, store.password, list(_list_networks(server)))
        try:
            self._survey = self._adoption.survey(self._config, self._old, orders.host)
            self._source = _locate_data(server, self._survey.data)
        except (ConfigError, ApplyError) as error:
            other = f"Or add `--keep {self._name}`, which keeps the container"
            raise ConfigError(f"{self._name} cannot be adopted: {escape_controls(str(error))}. {other}") from error

    def rehearse(self) -> Copied:
        """Check what the move needs. Nothing is copied."""
        orders, size, folder = self._orders, self._survey.size, self._config.directory
        self._refuse_other_data()
        answers = of_each(lambda node: orders.run(["sh", "-c", FREE, folder], node), orders.read().object(self.path).scope)
        for node, free in ((node, int(answer.split()[-1])) for node, answer in answers.items()):
            if free < size:
                raise UnsafePlan(f"{node} has {free >> 20} MB free for {folder}, and the data needs {size >> 20} MB; make room")
        return Copied(f"a copy of {self._source}, {size >> 20} MB", list(self._survey.notes))

    def _refuse_other_data(self) -> None:
        if not self._mark.read() and self._adoption.has_data(self._config, self._orders.read(), self._orders.host):
            raise UnsafePlan(f"it has data already, which may be newer; purge {self.path} and delete {self._config.directory} on all nodes")

    def clear(self) -> None:
        """Delete what an unfinished import has left, and give the nodes what the store's start needs."""
        orders = self._orders
        self._refuse_other_data()
        orders.freeze(self.path)
        if self._mark.read():
            orders.act(self.path, "stop_instance")
        self._mark.write()
        self._adoption.discard(self._config, orders.read(), orders.host)
        orders.run([PROGRAM, "password", self.path, "--write"])
        for file, text in self._survey.files.items():
            orders.host.replace(Path(file), text, 0o600)
            spread_file(file, self.path, orders, "--ignore-times")

    def copy_ahead(self) -> None:
        """Copy while the old server runs. A copy that a power cut has interrupted cannot be trusted, so ``clear`` has deleted it."""
        orders, (place, owner) = self._orders, self._adoption.make_place(self._config, self._orders.host)
        orders.say(f"{self.path}: copying the data of {self._name}, while it serves")
        self._adoption.flush(self._old, orders.host)
        self._begun = time.time() - DATE_SLACK
        # A write through mmap changes a file's date only once between two flushes.
        orders.run(["sync", "--file-system", self._source], seconds=LONGEST)
        run_rsync(self._source, str(place.parent), place.name, orders.local, orders, f"--chown={owner}")
        orders.run(["sync", "--file-system", str(place)], seconds=LONGEST)

    def flush(self) -> None:
        """Keep the old server's stop short."""
        self._adoption.flush(self._old, self._orders.host)

    def copy(self) -> None:
        """Copy the rest, after the old server has stopped."""
        orders, (place, owner) = self._orders, self._adoption.make_place(self._config, self._orders.host)
        orders.say(f"{self.path}: copying the rest of the data of {self._name}")
        self._refuse_running()
        copy_changes(self._source, str(place.parent), place.name, orders.local, orders, self._begun, f"--chown={owner}")
        self._refuse_running()
        self._adoption.finish(self._config, orders.read(), self._survey, orders.host)

    def _refuse_running(self) -> None:
        state = self._orders.run([DOCKER, "container", "inspect", "--format={{.State.Running}} {{.State.StartedAt}}", self.server["Id"]])
        if state.split() != ["false", self.server["State"]["StartedAt"]]:
            raise UnsafePlan(f"{self._name} was started again during the import; keep it from that, and repeat this command")


def escape_controls(text: str) -> str:
    """Return a container's text without the characters that a terminal would obey."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def _list_networks(server: Any) -> Iterator[str]:
    for network in server["NetworkSettings"]["Networks"].values():
        if network["IPAddress"]:
            yield str(ip_interface(f"{network['IPAddress']}/{network['IPPrefixLen']}").network)


def _locate_data(server: Any, inside: str) -> str:
    """Return where this node has a directory of a container. ConfigError unless one mount has all of it."""
    data, mounts = PurePath(os.path.normpath(inside)), {PurePath(mount["Destination"]): mount["Source"] for mount in server["Mounts"]}
    holder = next((folder for folder in (data, *data.parents) if mounts.get(folder)), None)
    if holder is None:
        raise ConfigError(f"its data in {data} is in no volume; mount one there")
    for target in (target for target, source in mounts.items() if data in target.parents and not os.path.isfile(source)):
        raise ConfigError(f"{target} is a mount of its own; keep all of the data in one volume")
    source = Path(os.path.realpath(mounts[holder]), data.relative_to(holder))
    for name in (name for name, facts in walk_entries(source) if stat.S_ISLNK(facts.st_mode)):
        raise ConfigError(f"{data / name} is a symbolic link; put what it leads to in its place")
    return str(source)


def read_store_config(path: str, store: Store, orders: Orders) -> Any:
    """Return the keywords of a store that exists."""
    return read_config(load_system(KINDS[store.kind].system), orders.read().object(path))


def spread_file(file: str, path: str, orders: Orders, *options: str) -> None:
    """Copy a file of this node to the other nodes of a service."""
    folder, name = os.path.split(file)

    def copy(node: str) -> None:
        orders.run(["mkdir", "-p", folder], node)
        run_rsync(file, folder, name, node, orders, *options)
        orders.run(["sync", file, folder], node)

    of_each(copy, set(orders.read().object(path).scope) - {orders.local})


def choose_values(path: str, store: Store, deployment: Deployment) -> Dict[str, str]:
    """Return the values of a store's template. Data is adopted with the image that has served it, whatever its tag means by now."""
    server = deployment.server_of(store.container) if path in deployment.stores else {}
    image = server.get("Image") or images.read_image_id(DOCKER, store.container.image, deployment.orders)
    images.copy_image(DOCKER, image, set(deployment.orders.read().alive()) - {deployment.orders.local}, deployment.orders)
    return {**load_adoption(KINDS[store.kind].system).choose_values(path), **store.values, "image": image}


def initialise_server(store: Store, files: Sequence[Path], deployment: Deployment) -> None:
    """Let the image's own entrypoint make the data of a new project. Its init scripts run on a server without TCP."""
    orders, name = deployment.orders, store.container.name
    orders.say(f"starting {name} under Compose, so that it makes its data")
    reading.start_container(files, deployment.result.choices.profile, name, orders.seconds, orders.host)

    def listens() -> bool:
        server = Deployment(deployment.result, orders).server_of(store.container)
        if not server["State"]["Running"] or server["RestartCount"]:
            raise ApplyError(f"{name} has ended while it made its data; see `docker compose logs {name}`, and delete that data")
        address = next(iter(server["NetworkSettings"]["Networks"].values()))["IPAddress"]
        with suppress(OSError), reach(address, POSTGRES.port, 1.0):
            return True
        return False

    if not orders.host.wait(listens, orders.seconds, 1.0):
        raise NotConverged(f"{name} takes no connection after {orders.seconds:g} s; when it does, go on with `osvc-ha import data`")


def change_image(path: str, store: Store, image: str, orders: Orders) -> bool:
    """Give an existing store an image, and return whether it had another. UnsafePlan for an image that cannot serve its data."""
    config = read_store_config(path, store, orders)
    if config.image == image:
        return False
    if refusal := load_adoption(KINDS[store.kind].system).judge_image(config, image, orders.read(), orders.host):
        first = spelled(orders.agent, "service_set", f"env.image={image}", path=path)
        raise UnsafePlan(f"{path} keeps its image, because {store.container.image} needs more than a restart. Run `{first}`. {refusal}")
    orders.set_values(path, {"image": image})
    orders.await_copied(path, orders.read().object(path).scope)
    orders.host.wait(lambda: read_store_config(path, store, orders).image == image, orders.seconds, 0.5)
    return True


def list_unfinished(deployment: Deployment) -> List[str]:
    """Return the adopted stores that do not run on all of their nodes."""
    cluster = deployment.orders.read()
    adopted = (cluster.object(path) for path, store in deployment.result.stores.items() if store.adopted)
    return [service.path for service in adopted if set(service.scope) - set(service.placed())]
