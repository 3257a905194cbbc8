"""What an import finds on this node: the containers of Compose, and the data that has not moved into the cluster yet."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.filling import Filling
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.plan.revision import Revision, name_moved
from osvc_ha.project.translate.containers import SYSTEM, Container
from osvc_ha.project.translate.services import Import, Service, deployed

from .sources import Source


class Deployment:
    """Knows what has to move. current: the revision that counts. restored: a source -> the folder with its data from a backup.

    old: the containers of Compose, by service. folders: service -> name -> original, of those that are not replicated yet.
    stores: those that get their data now. replaced: those of them that serve other data meanwhile.
    servers: the containers that have made or opened such data, in place of Compose's. image_ids: name -> the image in place of this node's.
    """

    def __init__(
        self, source: Source, result: Import, current: Revision | None, orders: Orders, restored: Mapping[str, str] | None = None
    ) -> None:
        self.source = source
        self.result = result
        self.current = current
        self.orders = orders
        self.is_restore = restored is not None
        self.servers: dict[str, ContainerDetails] = {}
        self.image_ids: Mapping[str, str] = {}
        self._restored = restored or {}
        self._docker = Docker(orders.host, orders.seconds)
        cluster = orders.read()
        self.earlier = deployed(result.project, result.choices, cluster)
        self.moved = [entry for entry in current.moved if self._is_kept(entry.partition(":")[0])] if current else []
        self.old = self._old_containers()
        self.folders = {service.group.path: found for service in result.services if (found := dict(self._new_folders(service)))}
        self.stores = {path: store for path, store in result.stores.items() if path not in self.moved or self.is_restore}
        self.replaced = [path for path in self.stores if path in self.moved]
        self._refuse_other_node()
        configs = {service.group.path: service.folder for service in result.services}
        self.fillings = [Filling(path, configs[path], sources, orders) for path, sources in self.folders.items()]

    def _is_kept(self, path: str) -> bool:
        """The agents forget a service whose nodes are all down. Any other that they lack has been removed, with its data."""
        cluster = self.orders.read()
        return path in cluster.objects or len(cluster.alive()) < len(cluster.nodes)

    def _refuse_other_node(self) -> None:
        home = self.result.choices.home
        record = self.current.record if self.current else None
        staying = {place.source for place in record.places if not place.service} if record else set()
        new = [source for group in self.result.groups for source, name in group.folders.items() if name in self.folders.get(group.path, ())]
        new += (mount.source for store in self.stores.values() for mount in store.container.mounts if mount.writable)
        has_data_at_home = (record is None and bool(self.folders or self.stores)) or self.current is None or staying & {*new}
        if has_data_at_home and self.orders.local != home and not self.is_restore:
            raise UnsafePlan(f"{home} may have data that has not moved yet; run this there, or add --home {self.orders.local}")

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
        if container.name in self.servers or self.is_restore:
            return self.servers.get(container.name)
        ours = self._docker.find_container(f"{self.result.choices.namespace}.{container.name}")
        return ours or next(iter(self.old.get(container.name, ())), None)

    def has_server(self, path: str) -> bool:
        """Has a store that gets its data a container or files for that? Otherwise it is new, and its image has to make the data."""
        container = self.stores[path].container
        return self.server_of(container) is not None or (not self.is_restore and self._has_data(container))

    def find_original(self, source: str) -> str:
        """Return where this node has the data of a folder or a volume; "" if it has none."""
        if source in self._restored:
            return self._restored[source]
        if source in self.result.project.files:
            return self.source.locate(source)
        return "" if self.is_restore else self._find_on_node(source)

    def _find_on_node(self, source: str) -> str:
        if not source.startswith("/"):
            volume, slash, inside = source.partition("/")
            root = self._docker.list_volumes().get(volume, "")
            source = root and root + slash + inside
        return source if os.path.exists(source) else ""

    def find_mounted(self, source: str) -> str:
        """Return where this node has a folder of which each node gets a copy; "" if it has none."""
        if source.startswith("/"):
            return self.source.locate(source)
        for volume, folder in self._restored.items():
            if f"{source}/".startswith(f"{volume}/"):
                return folder + source.removeprefix(volume)
        return self._find_on_node(source)

    def locate_staying(self, source: str, is_written: bool) -> str:
        """Return the path of data that stays on the project's home; "" if there is none."""
        record = self.current.record if self.current else None
        known = next((place.current for place in record.places if place.source == source and not place.service), "") if record else ""
        if self.orders.local != self.result.choices.home:
            return known or (source if source.startswith("/") and is_written else "")
        if is_written and not self._find_on_node(source):
            # Its container's first start makes it.
            return source if source.startswith("/") else self._docker.create_volume(source)
        found = self._find_on_node(source)
        return found and os.path.realpath(found)

    def _has_data(self, container: Container) -> bool:
        mounts = (mount for mount in container.mounts if mount.is_data and mount.writable and "initdb" not in mount.target)
        return any(os.path.isdir(path := self.find_original(mount.source)) and os.listdir(path) for mount in mounts)

    def _new_folders(self, service: Service) -> Iterator[tuple[str, str]]:
        group = service.group
        for source, name in group.folders.items() if group.way else ():
            if name_moved(group.path, name) not in self.moved:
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
        return bool(any(map(self.has_server, self.stores)) or self.running(False) or self.running_proxy() or any(originals))

    def list_containers(self) -> list[Container]:
        """Return all containers that the import takes."""
        result = self.result
        own = [container for group in result.groups for container in group.containers]
        return own + [one.container for one in (*result.stores.values(), result.proxy) if one]

    def pull_images(self) -> None:
        """Let this node have each image. ConfigError for one that cannot serve."""
        orders = self.orders
        checked = set[str]()
        for container in self.list_containers():
            for name in (name for name in container.images if name not in self.image_ids and name not in checked):
                if name == container.image and "build" in container.fields and not images.read_image_id(DOCKER, name, orders):
                    raise ConfigError(f"services.{container.name}: its image {name} is not built; run `docker compose build`")
                images.pull_missing_image(DOCKER, name, orders)
                checked.add(name)

    def refuse_without_shell(self, revision: Revision) -> None:
        """Raise ConfigError for a changed container whose health check needs a shell that its image lacks."""
        tried = set[str]()
        for group in self.result.groups:
            known = self.earlier.get(group.path)
            if known and known.env.get(DIGEST) == revision.services[group.path].version:
                continue
            for container in group.containers:
                image = self.image_ids.get(container.image, container.image)
                system = [f"--volume={mount.source}:{mount.target}:ro" for mount in container.mounts if SYSTEM.match(mount.source)]
                if container.fields.get("healthcheck", {}).get("test", [""])[0] != "CMD" or (image in tried and not system):
                    continue
                tried.update(() if system else [image])
                if self._docker.run_isolated(image, system, ["/bin/sh", "-c", ":"]).code == 127:
                    remedy = "move the check into the image"
                    raise ConfigError(f"services.{container.name}.healthcheck: {container.image} has no /bin/sh to run it; {remedy}")
