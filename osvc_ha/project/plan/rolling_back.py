"""The revision that a rollback makes."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.cluster.networks import find_network
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.translate.earlier_imports import refuse_earlier_version

from .revision import Revision, Verb


def write_rollback(project: str, current: Revision | None, before: Revision | None, only: str, number: int, now: float) -> Revision:
    """Return a revision with the services of the one before. The stores keep their images. only: the one service to change, or ""."""
    if current is None or before is None or (only and before.services.get(only) in (None, current.services.get(only))):
        since = " since its restore" if current and current.verb is Verb.RESTORE else ""
        raise ConfigError(f"{only or project}: has had no update{since}, so there is no version before")
    services = {**current.services, only: before.services[only]} if only else before.services
    for path, service in services.items():
        running = Object(path, (), {}, config=current.services[path].config) if path in current.services else None
        if running and find_network(running):
            refuse_earlier_version(running, service.config)
    _refuse_older_data(current, before)
    stores = current.stores if only else {path: current.stores.get(path, store) for path, store in before.stores.items()}
    record = current.record
    if record and before.record and not only:
        images = [image for image in before.record.images if image.service not in current.stores]
        images += (image for image in record.images if image.service in stores)
        now_kept = {place.service: place for place in record.places if place.system}
        places = [now_kept.get(place.service, place) if place.system else place for place in before.record.places]
        record = before.record._replace(images=images, places=places)
    return replace(current, number=number, verb=Verb.ROLLBACK, time=now, record=record, services=services, stores=stores)


def _refuse_older_data(current: Revision, before: Revision) -> None:
    """The last update may have moved a folder or a store into the cluster, and its original has grown old since."""
    if current.record is None or before.record is None:
        return
    now = {place.source: place for place in current.record.places if place.is_written and place.source}
    for place in before.record.places:
        other = now.get(place.source)
        if other and (other.service, other.current) != (place.service, place.current):
            remedy = "undo the change in the Compose files, and run `osvc-ha update`"
            raise UnsafePlan(f"the last update has moved {place.title}, and the version before would get the older data; {remedy}")
