"""What the cluster has of an import, and the steps that disturb nothing that runs. Each step may be repeated."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.filling import Filling, Mark
from osvc_ha.agents.orders import AT_ONCE, Orders
from osvc_ha.agents.sources.images import find_image
from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.imported import DIGEST, FOLDERS
from osvc_ha.cluster.types import Sections
from osvc_ha.machine import node_files
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.apply.versions import Version, read_version
from osvc_ha.project.translate.containers import SYSTEM, Container
from osvc_ha.project.translate.project import digest
from osvc_ha.project.translate.services import Import, Service, deployed

MOVED = "moved"


class Deployment:
    """Knows what the cluster has of an import, and what is still on this node.

    old: the containers of Compose, by service. folders: service -> name -> original, of those that are not replicated yet.
    stores: those whose data has not moved yet. unborn: those that keep their image, and have never run.
    """

    def __init__(self, result: Import, orders: Orders) -> None:
        self.result = result
        self.orders = orders
        self._host = orders.host
        self._docker = Docker(orders.host, orders.seconds)
        self.earlier = deployed(result.project, result.choices, orders.read())
        self.old = self._old_containers()
        self.folders = {service.group.path: found for service in result.services if (found := dict(self._new_folders(service)))}
        configs = {service.group.path: service.folder for service in result.services}
        self.fillings = [Filling(path, configs[path], sources, orders) for path, sources in self.folders.items()]
        bound = {binding.store for service in self.earlier.values() for binding in bindings_of(service)[0]}
        unbound = {path: store for path, store in result.stores.items() if path not in bound and not self._has_moved(path, "store")}
        self.stores = {path: store for path, store in unbound.items() if self.server_of(store.container) or self._has_data(store.container)}
        self.unborn = [store for path, store in unbound.items() if path not in self.stores]
        if (self.folders or unbound or not self.earlier) and orders.local != result.choices.home:
            raise UnsafePlan(f"{result.choices.home} may have data that has not moved yet; run this there, or add --home {orders.local}")

    def _old_containers(self) -> dict[str, list[ContainerDetails]]:
        found: dict[str, list[ContainerDetails]] = {}
        labels = f"com.docker.compose.project={self.result.project.name}", "com.docker.compose.oneoff=False"
        for container in self._docker.list_containers(*labels):
            found.setdefault(container.labels["com.docker.compose.service"], []).append(container)
        return found

    def list_host_names(self) -> dict[str, str]:
        """Map each service of Compose to the host name of its first container."""
        return {service: min(several, key=lambda old: old.name).host_name for service, several in self.old.items()}

    def server_of(self, container: Container) -> ContainerDetails | None:
        """Return what the engine knows of a store's old container. An earlier import may have kept it."""
        ours = self._docker.find_container(f"{self.result.choices.namespace}.{container.name}")
        return ours or next(iter(self.old.get(container.name, ())), None)

    def _has_moved(self, path: str, part: str) -> bool:
        """The mark of an interrupted move is void once Compose runs again."""
        return Mark(path, part, self._host).read() == MOVED and not self.running(False)

    def find_original(self, source: str) -> str:
        """Return where this node has a folder or a volume; "" if it has none."""
        if not source.startswith("/"):
            volume, slash, inside = source.partition("/")
            root = self._docker.list_volumes().get(volume, "")
            source = root and root + slash + inside
        return source if os.path.exists(source) else ""

    def _has_data(self, container: Container) -> bool:
        mounts = (mount for mount in container.mounts if mount.is_data and mount.writable and "initdb" not in mount.target)
        return any(os.path.isdir(path := self.find_original(mount.source)) and os.listdir(path) for mount in mounts)

    def _new_folders(self, service: Service) -> Iterator[tuple[str, str]]:
        group = service.group
        known = self.earlier[group.path].env.get(FOLDERS, "").split() if group.path in self.earlier else ()
        for source, name in group.folders.items() if group.way else ():
            if name not in known and not self._has_moved(group.path, f"folder.{name}"):
                yield name, self.find_original(source)

    def running(self, stores: bool) -> list[ContainerDetails]:
        """Return the running containers of Compose that the import replaces: those of the stores, or the others."""
        groups = (container for service in self.result.services for container in service.group.containers)
        containers = (store.container for store in self.result.stores.values()) if stores else groups
        return [old for container in containers for old in self.old.get(container.name, ()) if old.is_running]

    def running_proxy(self) -> list[ContainerDetails]:
        """Return the running container of Compose that the service of Traefik replaces."""
        return [old for old in self.old.get(self.result.choices.proxy, ()) if old.is_running]

    def running_earlier(self) -> list[ContainerDetails]:
        """Return this node's containers of earlier imports."""
        found = self._docker.list_containers("com.opensvc.path") if self.earlier else []
        return [old for old in found if old.is_running and old.labels.get("com.opensvc.path") in self.earlier]

    def list_replaced(self) -> list[ContainerDetails]:
        """Return all containers of Compose that the import replaces, also the stopped ones."""
        names = [container.name for service in self.result.services for container in service.group.containers]
        names += (self.result.choices.proxy, *(store.container.name for store in self.result.stores.values()))
        return [old for name in names for old in self.old.get(name, ())]

    @property
    def waits(self) -> bool:
        """Data has to move, or containers of Compose have to stop, before the services may start."""
        originals = (source for sources in self.folders.values() for source in sources.values())
        return bool(self.stores or self.running(False) or self.running_proxy() or any(originals))

    def supply_images(self) -> None:
        """Give each node the images of this one."""
        others = [node for node in self.orders.read().alive() if node != self.orders.local]
        supplied: set[str] = set()
        for group in (service.group for service in self.result.services):
            for container in group.containers:
                self._supply(container, [] if group.pinned or container.image in supplied else others)
                supplied.update(() if group.pinned else [container.image])
        for store in self.result.stores.values():
            self._supply(store.container, others, is_for_store=True)
        if self.result.proxy:
            self._supply(self.result.proxy.container, others)

    def _supply(self, container: Container, nodes: list[str], is_for_store: bool = False) -> None:
        image = container.image
        orders = self.orders
        if "build" in container.fields and not images.read_image_id(DOCKER, image, orders):
            raise ConfigError(f"services.{container.name}: its image {image} is not built; run `docker compose build`")
        images.pull_missing_image(DOCKER, image, orders)
        system = [f"--volume={mount.source}:{mount.target}:ro" for mount in container.mounts if SYSTEM.match(mount.source)]
        needs_shell = container.fields.get("healthcheck", {}).get("test", [""])[0] == "CMD"
        if needs_shell and self._docker.run_isolated(image, system, ["/bin/sh", "-c", ":"]).code == 127:
            raise ConfigError(f"services.{container.name}.healthcheck: {image} has no /bin/sh to run it; move the check into the image")
        images.copy_image(DOCKER, image, nodes, orders, is_for_store)

    def read_versions(self) -> list[Version]:
        """Return what runs of each service that is about to change. Call this before ``store_objects``."""
        objects = {service.group.path: service.objects for service in self.result.services}
        now = self._host.now()
        paths = [path for path in self.find_changed_configs() if path in self.earlier and DIGEST in self.earlier[path].env]
        return list(
            of_each(lambda path: read_version(self.earlier[path], objects.get(path, {}), now, self.orders), paths, AT_ONCE).values()
        )

    def store_objects(self) -> None:
        """Write the cfg and sec objects."""
        objects = {path: values for service in self.result.services for path, values in service.objects.items()}
        self.orders.for_each(lambda orders, path: orders.store(path, objects[path]), objects, "storing files and secrets")

    def find_changed_configs(self) -> dict[str, Sections]:
        """Return the configs of the services with containers that are new or have changed."""
        objects = self.orders.read().objects
        proxy = self.result.proxy
        containers = {service.group.path: service.group.containers for service in self.result.services}
        containers.update({proxy.path: [proxy.container]} if proxy else {})
        configs = {path: self._with_images(config, containers[path]) for path, config in self.result.configs.items() if path in containers}
        return {path: new for path, new in configs.items() if path not in objects or objects[path].env.get(DIGEST) != new["env"][DIGEST]}

    def make_pinned_folders(self, path: str) -> None:
        """Make the missing folders of a service that stays on its node or runs on every one, as Compose would."""
        for group in (group for group in self.result.groups if group.path == path and not group.moves):
            nodes = self.orders.read().alive() if group.everywhere else [self.result.choices.home]
            mounts = (mount for container in group.containers for mount in container.mounts if mount.kind == "bind" and mount.is_data)
            sources = sorted({mount.source for mount in mounts} - group.carried.keys())
            for node in nodes if sources else ():
                self.orders.reach(node).ask(node_files.make_folders, sources)

    def _with_images(self, config: Sections, containers: Sequence[Container]) -> Sections:
        """An image with other files or settings is a change too."""
        env = config["env"]
        found = (find_image(DOCKER, container.image, self._host) for container in containers)
        identities = (image.identity if image else "" for image in found)
        return {**config, "env": {**env, DIGEST: digest(" ".join((env[DIGEST], *identities)), 16)}}
