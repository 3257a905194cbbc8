"""Makes the cluster run an import. Each step may be repeated."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator
from typing import Any, Dict, List

from osvc_ha.cluster.bindings import PREFIX, bindings_of
from osvc_ha.cluster.imported import DIGEST, FOLDERS
from osvc_ha.cluster.types import Sections
from osvc_ha.compose.containers import SYSTEM, Container
from osvc_ha.compose.project import digest
from osvc_ha.compose.resource import mounts_any
from osvc_ha.compose.services import Import, Service, deployed
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.operations.filling import Mark, fill
from osvc_ha.operations.folders import way_of
from osvc_ha.operations.orders import Orders
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.sources.containers import inspect

DOCKER = "docker"
IMAGE_SECONDS = 3600.0
MOVED = "moved"


class Deployment:
    """Knows what the cluster has of an import, and what is still on this node.

    old: the containers of Compose, by service. folders: service -> name -> original, of those that are not replicated yet.
    stores: those whose data has not moved yet.
    """

    def __init__(self, result: Import, orders: Orders) -> None:
        self.result, self.orders, self._host = result, orders, orders.host
        self.earlier = deployed(result.project, result.choices, orders.read())
        self.old = self._old_containers()
        self.folders = {service.group.path: found for service in result.services if (found := dict(self._new_folders(service)))}
        bound = {binding.store for service in self.earlier.values() for binding in bindings_of(service)[0]}
        unbound = {path: store for path, store in result.stores.items() if path not in bound and not self._has_moved(path, "store")}
        self.stores = {path: store for path, store in unbound.items() if self.server_of(store.container) or self._has_data(store.container)}
        if (self.folders or unbound or not self.earlier) and orders.local != result.choices.home:
            raise UnsafePlan(f"{result.choices.home} may have data that has not moved yet; run this there, or add --home {orders.local}")

    def _old_containers(self) -> Dict[str, List[Any]]:
        labels = (f"project={self.result.project.name}", "oneoff=False")
        ids = self.orders.run([DOCKER, "ps", "-aq", *(f"--filter=label=com.docker.compose.{label}" for label in labels)]).split()
        found: Dict[str, List[Any]] = {}
        for container in json.loads(self.orders.run([DOCKER, "container", "inspect", *ids])) if ids else ():
            found.setdefault(container["Config"]["Labels"]["com.docker.compose.service"], []).append(container)
        return found

    def server_of(self, container: Container) -> Any:
        """Return what the engine knows of a store's old container. An earlier import may have kept it."""
        ours = inspect(DOCKER, "container", f"{self.result.choices.namespace}.{container.name}", self._host)
        return ours or next(iter(self.old.get(container.name, ())), {})

    def _has_moved(self, path: str, part: str) -> bool:
        """The mark of an interrupted move is void once Compose runs again."""
        return Mark(path, part, self._host).read() == MOVED and not self.running(False)

    def _original(self, source: str) -> str:
        if not source.startswith("/"):
            listed = self.orders.run([DOCKER, "volume", "ls", "--format={{.Name}} {{.Mountpoint}}"])
            source = dict(line.partition(" ")[::2] for line in listed.splitlines()).get(source, "")
        return source if os.path.exists(source) else ""

    def _has_data(self, container: Container) -> bool:
        mounts = (mount for mount in container.mounts if mount.is_data and mount.writable and "initdb" not in mount.target)
        return any(os.path.isdir(path := self._original(mount.source)) and os.listdir(path) for mount in mounts)

    def _new_folders(self, service: Service) -> Iterator[tuple[str, str]]:
        group = service.group
        known = self.earlier[group.path].env.get(FOLDERS, "").split() if group.path in self.earlier else ()
        for source, name in group.folders.items() if group.way else ():
            if name not in known and not self._has_moved(group.path, f"folder.{name}"):
                yield name, self._original(source)

    def running(self, stores: bool) -> List[Any]:
        """Return the running containers of Compose that the import replaces: those of the stores, or the others."""
        groups = (container for service in self.result.services for container in service.group.containers)
        containers = (store.container for store in self.result.stores.values()) if stores else groups
        return [old for container in containers for old in self.old.get(container.name, ()) if old["State"]["Running"]]

    @property
    def waits(self) -> bool:
        """Data has to move, or containers of Compose have to stop, before the services may start."""
        return bool(self.stores or self.running(False) or any(source for sources in self.folders.values() for source in sources.values()))

    def supply_images(self) -> None:
        """Give each node the images of this one."""
        others = [node for node in self.orders.read().alive() if node != self.orders.local]
        for group in (service.group for service in self.result.services):
            for container in group.containers:
                self._supply(container, [] if group.pinned else others)

    def _image_id(self, image: str, node: str = "") -> str:
        return self.orders.attempt([DOCKER, "image", "inspect", "--format={{.Id}}", image], node).out.strip()

    def _supply(self, container: Container, nodes: List[str]) -> None:
        image, orders = container.image, self.orders
        if not self._image_id(image):
            if "build" in container.fields:
                raise ConfigError(f"services.{container.name}: its image {image} is not built; run `docker compose build`")
            orders.say(f"pulling {image}")
            orders.run([DOCKER, "pull", image], seconds=IMAGE_SECONDS)
        system = (f"--volume={mount.source}:{mount.target}:ro" for mount in container.mounts if SYSTEM.match(mount.source))
        shell = [DOCKER, "run", "--rm", "--net=none", *system, "--entrypoint=/bin/sh", image, "-c", ":"]
        if container.fields.get("healthcheck", {}).get("test", [""])[0] == "CMD" and orders.attempt(shell).code == 127:
            raise ConfigError(f"services.{container.name}.healthcheck: {image} has no /bin/sh to run it; move the check into the image")
        own = inspect(DOCKER, "image", image, self._host)

        def supply(node: str) -> None:
            if self._image_id(image, node) != own.get("Id") and own.get("RepoDigests"):
                orders.attempt([DOCKER, "pull", image], node, IMAGE_SECONDS)
            if self._image_id(image, node) != own.get("Id"):
                orders.say(f"copying the image {image} to {node}")
                orders.run(["sh", "-c", f'{DOCKER} save "$0" | {shlex.join(ssh_to(node))} {DOCKER} load', image], seconds=IMAGE_SECONDS)

        of_each(supply, nodes)

    def store_objects(self) -> None:
        """Write the cfg and sec objects."""
        for service in self.result.services:
            for path, values in service.objects.items():
                self.orders.store(path, values)

    def open_folders(self, paths: List[str]) -> None:
        """Bring up the folders of these services. One that had no folder is left with nothing else, until ``finish``."""
        services = [service for service in self.result.services if service.group.path in paths]
        for service in services:
            found = self.orders.read().objects.get(service.group.path)
            if not found or way_of(found.config) != service.group.way:
                # The bindings tell the next run which stores are in use.
                bound = {key: value for key, value in (found.env.items() if found else ()) if key.startswith(PREFIX)}
                self.orders.install(service.group.path, {**service.folder, "env": {**service.folder["env"], **bound}})
        self.orders.for_each(Orders.start, paths)

    def fill_folders(self) -> None:
        """Copy the originals, after the stop of each service that an earlier import has left on them."""
        groups = (service.group for service in self.result.services if service.group.path in self.folders)
        originals = [source for group in groups for source, name in group.folders.items() if name in self.folders[group.path]]
        self.orders.for_each(Orders.stop, [path for path, service in self.earlier.items() if mounts_any(service.config, originals)])
        self.open_folders(list(self.folders))
        for path, sources in self.folders.items():
            fill(path, sources, self.orders)

    def finish(self) -> List[str]:
        """Create or update each service, and start it. Return what is left for a person."""
        orders, services = self.orders, {service.group.path: service for service in self.result.services}
        cluster, gone = orders.read(), sorted(self.earlier.keys() - services.keys())
        have = {path: service.env.get(DIGEST) for path, service in cluster.objects.items()}
        configs = {path: self._with_images(service) for path, service in services.items()}
        changed = [path for path, config in configs.items() if have.get(path) != config["env"][DIGEST]]
        # A container may pass from one service to another, and each has to know the bindings of the others.
        orders.for_each(Orders.stop, [path for path in (*gone, *changed) if path in have])
        for path in changed:
            group = services[path].group
            for mount in (mount for container in group.containers for mount in container.mounts if group.pinned):
                if mount.kind == "bind" and mount.is_data:
                    orders.run(["sh", "-c", 'test -e "$0" || mkdir -p "$0"', mount.source], self.result.choices.home)
            orders.install(path, configs[path])
        for path in (*services, *self.result.stores):
            Mark.remove_all(path, self._host)
        orders.for_each(Orders.start, services)
        return [f"{path} is no longer in the project, and is stopped; `om {path} purge` removes it" for path in gone]

    def _with_images(self, service: Service) -> Sections:
        """An image that was built or pulled anew is a change too."""
        env, ids = service.config["env"], (self._image_id(container.image) for container in service.group.containers)
        return {**service.config, "env": {**env, DIGEST: digest(" ".join((env[DIGEST], *ids)), 16)}}
