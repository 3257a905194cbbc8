"""Keeps the images that this node needs for its services. It is a task of the node process.

A prune takes the images of a standby, and may take the name from the image of a running container. A build may delete that image.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.containers import list_images
from osvc_ha.cluster.images import ID
from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.own_images import FIXED
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER, PODMAN
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.plugins.image_stores import SECONDS, ImageStore, open_store
from osvc_ha.plugins.second_names import MEMBER_NAME, RUNNING_NAME, spell_second_name, uses_containerd

from .image_copies import Wanted, supply_image

LOG = logging.getLogger("osvc_ha.images")
# After a change, the agent's own starts get the CPU first.
PAUSE_SECONDS = 5.0
FIRST_RETRY_SECONDS = 30.0
RESYNC_SECONDS = 600.0
# A deploy names an image before its container runs.
UNUSED_SECONDS = 3600.0


class Need(NamedTuple):
    """Describes an image that a service needs on this node. runs_here, others: whether it is up here, and the other living nodes."""

    path: str
    engine: str
    reference: str
    is_for_store: bool
    runs_here: bool
    others: Sequence[str]


def list_needs(cluster: Cluster) -> Iterator[Need]:
    """Yield the images of this node's applications and stores. Of the other nodes, those that run the service come first."""
    for path, service in cluster.objects.items():
        instance = service.instances.get(cluster.local)
        if instance is None or instance.removing:
            continue
        others = [node for node in cluster.alive() if node != cluster.local]
        others.sort(key=lambda node: node not in service.placed())
        for engine in values_of(service, "application", "engine", cluster.local):
            if engine in (DOCKER, PODMAN):
                for reference in list_images(service, cluster.local):
                    yield Need(path, engine, reference, False, instance.up, others)
        for system in sorted(BY_SYSTEM):
            engines = values_of(service, system, "engine", cluster.local)
            for reference, engine in zip(values_of(service, system, "image", cluster.local), engines):
                if reference:
                    yield Need(path, engine or DOCKER, reference, True, instance.up, others)


def restore_image(need: Need, here: ImageStore, others: Sequence[ImageStore]) -> None:
    """Bring an image back if this node lacks it. A registry is asked last, because the name may mean another version there by now."""
    say = partial(LOG.info, "%s: %s", need.path)
    if need.is_for_store and not FIXED.match(need.reference):
        if not need.runs_here:
            _follow_members(need, here, others, say)
        return
    if here.find_image(need.reference):
        return
    if wanted := _find_source(need, (here, *others)):
        supply_image(wanted, here, say)
    elif ID.match(need.reference):
        raise ApplyError("no node that answers has it; load it on one of them")
    else:
        try:
            here.pull_image(need.reference)
        except EngineError as error:
            raise ApplyError(f"no node that answers has it, and its pull fails: {error.words}") from error
    LOG.info("%s: this node has the image %s again", need.path, need.reference)


def _find_source(need: Need, stores: Sequence[ImageStore]) -> Wanted | None:
    """Return the image that a need means, on the first node that has it.

    The image of a running container comes first, because a build may have given its name to one that was never deployed.
    """
    for store in stores:
        for container in store.list_running():
            image = store.find_image(container.image_id) if container.reference == need.reference else None
            if image:
                return Wanted(need.reference, image, store, need.is_for_store)
    for store in stores:
        if image := store.find_image(need.reference):
            return Wanted(need.reference, image, store, need.is_for_store)
    return None


def _follow_members(need: Need, here: ImageStore, others: Sequence[ImageStore], say: Callable[[str], None]) -> None:
    """Get the image that a store's members run. The members of a store with a tag have agreed on the id that it had on one of them."""
    for store in others:
        for container in store.list_running():
            is_member = container.name.startswith(f"osvc_ha.{short_name(need.path)}.")
            image = store.find_image(container.image_id) if is_member else None
            if image:
                supply_image(Wanted(image.id, image, store, is_for_store=True), here, say)


class SecondNames:
    """Keeps the images of running containers in the containerd store, by a second name."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        # Name -> since when no container has run its image (Host.monotonic).
        self._unused: dict[str, float] = {}

    def renew_names(self, needs: Sequence[Need]) -> None:
        """Name what runs, and take that name from what has not run for long. A store's image keeps its name, as its data needs it."""
        engine = self._engine
        references = {need.reference for need in needs}
        listed = engine.list_image_names()
        used: set[str] = set()
        for container in engine.list_containers():
            is_member = container.name.startswith("osvc_ha.")
            if container.is_running and (is_member or container.image in references):
                name = spell_second_name(container.image_id, MEMBER_NAME if is_member else RUNNING_NAME)
                used.add(name)
                if name not in listed:
                    # It fails for an image that has gone already.
                    with suppress(EngineError):
                        engine.name_image(container.image_id, name)
        now = engine.host.monotonic()
        unused = [name for name in listed if name.startswith(f"{RUNNING_NAME}:") and name not in used]
        self._unused = {name: self._unused.get(name, now) for name in unused}
        for name, since in self._unused.items():
            if now - since >= UNUSED_SECONDS:
                with suppress(EngineError):
                    engine.remove_image(name)


class ImageKeeper:
    """Looks at the images when the services have changed or an image has gone, and every ten minutes."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._host = hosting.host
        self._docker = open_engine(DOCKER, hosting.host, SECONDS)
        self._second_names = SecondNames(self._docker)
        self._failures: set[str] = set()

    def run(self) -> None:
        """Work until the node process ends."""
        feed = self._hosting.feed
        changed = threading.Event()
        self._hosting.ended.then(changed.set)
        retry = FIRST_RETRY_SECONDS
        with feed.waking(changed.set, lambda cluster: (list(list_needs(cluster)), feed.engine.losses)):
            while not self._hosting.ended.wait(PAUSE_SECONDS):
                changed.clear()
                if self._keep_all():
                    retry = FIRST_RETRY_SECONDS
                    changed.wait(RESYNC_SECONDS)
                else:
                    changed.wait(retry)
                    retry = min(2 * retry, RESYNC_SECONDS)

    def _keep_all(self) -> bool:
        """Restore each missing image, and return whether nothing is left to do. Each new failure is logged once."""
        try:
            cluster = self._hosting.feed.read_settled()
        except HaError:
            return False
        needs = list(list_needs(cluster))
        failures: list[str] = []
        for need in needs:
            if self._hosting.ended.is_set():
                return True
            here = open_store(need.engine, cluster.local, cluster.local, self._host)
            try:
                restore_image(need, here, [open_store(need.engine, node, cluster.local, self._host) for node in need.others])
            except HaError as error:
                failures.append(f"{need.path}: this node is not ready for a failover: it lacks the image {need.reference}: {error}")
        try:
            if any(need.engine == DOCKER for need in needs) and uses_containerd(self._docker):
                self._second_names.renew_names(needs)
        except HaError as error:
            failures.append(f"a build may delete the images of running containers: {error}")
        for failure in failures:
            if failure not in self._failures:
                LOG.warning("%s", failure)
        self._failures = set(failures)
        return not failures
