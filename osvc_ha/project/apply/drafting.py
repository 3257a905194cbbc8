"""Makes the next revision from an import, and from this node's images and folders. Nothing is changed for that."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.folders import way_of
from osvc_ha.agents.sources.images import find_image
from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC, locate_carried
from osvc_ha.cluster.host_names import add_host_names
from osvc_ha.cluster.images import Image
from osvc_ha.cluster.imported import DATA, GENERATION, OWNER, PARTS
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.issuing import self_signed
from osvc_ha.project.plan.pinning import name_pinned, pin_service
from osvc_ha.project.plan.revision import Files, Pin, Revision, Service, Store, Tree, Verb, find_other_values, name_moved
from osvc_ha.project.translate import services as translated
from osvc_ha.project.translate.containers import Container
from osvc_ha.project.translate.host_names import choose_host_names
from osvc_ha.project.translate.meaning import list_changes
from osvc_ha.project.translate.own_image import AdoptedStore
from osvc_ha.project.translate.proxy import CERTIFICATE, DOMAIN, FILES, KEY, Proxy

from . import adopting, handover, recording, trees
from .adopting import StoreAdoption
from .deploying import Deployment


def is_deferred(path: str, deployment: Deployment) -> bool:
    """Has a store to stay as it is? With a node down, the restart of another member would stop its writes."""
    cluster = deployment.orders.read()
    return path in cluster.objects and path not in deployment.stores and len(cluster.alive()) < len(cluster.nodes)


def list_deferred(deployment: Deployment) -> Iterator[str]:
    """Yield a line for each store that an update would otherwise restart."""
    for path, store in deployment.result.stores.items():
        if not is_deferred(path, deployment):
            continue
        if find_other_values(deployment.orders.read().object(path), adopting.choose_changes(path, store, deployment)):
            yield f"! {path} keeps its image and its limits while a node is down; repeat this update when that is back"


class Draft:
    """Makes one revision. before: the one to which a rollback leads. originals: the sum of each tree -> where this node has it."""

    def __init__(self, deployment: Deployment, before: Revision | None) -> None:
        self.originals: dict[str, str] = {}
        self._deployment = deployment
        self._result = deployment.result
        self._current = deployment.current
        self._kept = [revision for revision in (deployment.current, before) if revision]
        self._host_names = choose_host_names(deployment.result, deployment.earlier.values(), deployment.list_host_names())
        self._find_image = cache(self._inspect_image)

    def write_revision(self, number: int, verb: Verb, adoptions: Sequence[StoreAdoption] = ()) -> Revision:
        """Return the revision. adoptions: a preview has none."""
        deployment = self._deployment
        result = self._result
        services = {result.network.path: Service(result.network.config, rank=-2)}
        if result.proxy:
            services[result.proxy.path] = self._write_proxy(result.proxy)
        services.update({service.group.path: self._write_service(service) for service in result.services})
        surveyed = {adoption.path: adoption.values for adoption in adoptions}
        stores = {path: self._write_store(path, store, surveyed.get(path, {})) for path, store in result.stores.items()}
        folders = (name_moved(path, name) for path, names in deployment.folders.items() for name in names)
        return Revision(
            number,
            verb,
            deployment.orders.host.now(),
            recording.describe_project(deployment, stores),
            services,
            stores,
            "" if deployment.source.moves and verb is not Verb.RESTORE else deployment.orders.local,
            sorted({*deployment.moved, *folders, *stores}),
            result.choices.generation,
            changes=[change.key for change in list_changes(result)],
        )

    def keep_inputs(self, revision: Revision) -> None:
        """Give this node's images and folders the names by which the others fetch them."""
        orders = self._deployment.orders
        here = images.open_images(DOCKER, orders)
        for pin in {pin for service in revision.services.values() for pin in service.pins if "@" not in pin.name}:
            found = self._find_image(pin.name)
            if found and name_pinned(pin.name, found.identity) == pin.reference:
                here.name_image(found.id, pin.reference)
        for total, path in self.originals.items():
            trees.keep_tree(self._result.choices.namespace, total, path, orders.local, orders)

    def _inspect_image(self, name: str) -> Image | None:
        return find_image(DOCKER, self._deployment.image_ids.get(name, name), self._deployment.orders.host)

    def _find_known(self, path: str) -> Service | None:
        return self._current.services.get(path) if self._current else None

    def _pin_service(self, path: str, service: Service, containers: Sequence[Container]) -> Service:
        found = [(name, self._find_image(name)) for container in containers for name in container.images]
        earlier = [revision.services[path] for revision in self._kept if path in revision.services]
        named = replace(service, config=add_host_names(service.config, self._host_names))
        return pin_service(named, found, self._find_known(path), earlier)

    def _write_service(self, service: translated.Service) -> Service:
        group = service.group
        mounts = [mount for container in group.containers for mount in container.mounts]
        written = {mount.source for mount in mounts if mount.writable}
        originals = {source: self._deployment.find_mounted(source) for source in group.carried}
        carried = [
            self._describe_tree(group.path, name, source, originals[source], source in written) for source, name in group.carried.items()
        ]
        # Compose makes a missing folder.
        own = {mount.source for mount in mounts if mount.kind == "bind" and mount.is_data} - {*group.carried, *self._result.project.files}
        root = locate_carried(group.path) if carried else ""
        files = Files(root, list(filter(None, carried)), {}, [] if group.moves else sorted(own), [root] if None in carried else [])
        texts = self._result.project.files
        single = {name: texts[source].text for source, name in group.folders.items() if source in texts and way_of(service.config)}
        plain = Service(service.config, service.objects, (), files, group.rank, single)
        return self._pin_service(group.path, plain, group.containers)

    def _describe_tree(self, path: str, name: str, source: str, original: str, keeps_newer: bool) -> Tree | None:
        """A folder that this node lacks stays as the cluster has it. None: only the nodes have it, from an earlier release."""
        if original:
            total = trees.sum_tree(original)
            self.originals[total] = os.path.realpath(original)
            return Tree(name, source, total, keeps_newer)
        known = self._find_known(path)
        if known and known.files.shared:
            return next((tree for tree in known.files.trees if tree.name == name), None)
        earlier = (tree for tree in known.files.trees if tree.name == name) if known else ()
        return next(iter(earlier), Tree(name, source, "", keeps_newer))

    def _write_proxy(self, proxy: Proxy) -> Service:
        copies = list(self._list_proxy_trees(proxy))
        texts = {name: (file.text, file.mode) for name, file in proxy.texts.items()}
        folders = [f"{proxy.directory}/{name}" for name in (FILES, TRAEFIK_DYNAMIC)]
        shared = [proxy.directory] if None in copies else []
        files = Files(proxy.directory, list(filter(None, copies)), {**texts, **self._choose_certificate(proxy)}, folders, shared)
        return self._pin_service(proxy.path, Service(proxy.config, files=files, rank=-1), [proxy.container])

    def _list_proxy_trees(self, proxy: Proxy) -> Iterator[Tree | None]:
        for name, copy in proxy.copies.items():
            original = handover.resolve_original(copy.source, proxy, self._deployment)
            tree = self._describe_tree(proxy.path, name, copy.source, original, copy.own)
            if tree is None or tree.sum or name.startswith(FILES):
                yield tree

    def _choose_certificate(self, proxy: Proxy) -> dict[str, tuple[str, int]]:
        """Return the certificate by which the nodes know each other. It stays the same."""
        known = self._find_known(proxy.path)
        if known and KEY in known.files.texts:
            return {name: known.files.texts[name] for name in (CERTIFICATE, KEY)}
        pair = [self._deployment.orders.host.read(Path(proxy.directory, name)) or "" for name in (CERTIFICATE, KEY)]
        certificate, key = pair if all(pair) else self_signed("osvc_ha", [f"*.{DOMAIN}"])
        return {CERTIFICATE: (certificate, 0o644), KEY: (key, 0o600)}

    def _write_store(self, path: str, store: AdoptedStore, surveyed: Mapping[str, str]) -> Store:
        found = self._deployment.orders.read().objects.get(path)
        if found is None:
            return Store(store.kind, {"image": store.container.image})
        kept = {key: found.env[key] for key in (DATA, OWNER, PARTS, GENERATION) if key in found.env}
        if self._current and path in self._current.stores and not surveyed:
            # Without what the adoption has found, an update that changes nothing would make another revision.
            kept.update({key: found.env.get(key, "") for key in self._current.stores[path].values})
        changes = adopting.choose_changes(path, store, self._deployment)
        if is_deferred(path, self._deployment):
            changes = {key: found.env.get(key, "") for key in changes}
        values = {**kept, **changes, **surveyed}
        settings = found.env.get("settings")
        pin = Pin(store.container.image, values["image"], values["image"])
        return Store(store.kind, values, [pin], Files(shared=[settings] if settings else []))
