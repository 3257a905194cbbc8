"""Makes the first revisions of a project that an earlier release has imported, from what the cluster runs. Nothing restarts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from osvc_ha.admin.operations import images
from osvc_ha.agents.orders import AT_ONCE, Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.containers import list_images
from osvc_ha.cluster.conventions import locate_carried
from osvc_ha.cluster.imported import DATA, DIGEST, FOLDERS, OWNER, PARTS
from osvc_ha.cluster.networks import find_network
from osvc_ha.cluster.projects import list_imported, list_stores
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.containers import find_store_system
from osvc_ha.project.ledger.writer import Writer
from osvc_ha.project.plan.head import Head
from osvc_ha.project.plan.pinning import label_containers, list_keys, pin_image, pin_images, pin_keys
from osvc_ha.project.plan.record import RECORD_FORMAT
from osvc_ha.project.plan.revision import Files, Revision, Service, Store, Verb, name_moved
from osvc_ha.project.plan.steps import is_active
from osvc_ha.project.plan.swaps import is_proxy
from osvc_ha.project.records import BEFORE, DEPLOYED, OF_DEPLOYS, find_stored
from osvc_ha.project.selection import sort_into_waves
from osvc_ha.project.translate.proxy import locate_directory

from .versions import Version, find_earlier, read_version


def migrate_project(writer: Writer, orders: Orders) -> None:
    """Store the revision that runs, and the one to which a rollback would have led. UnsafePlan while a node is down."""
    project = writer.project
    cluster = orders.read()
    if writer.head.last or not list_imported(project, cluster):
        return
    if absent := sorted(cluster.nodes.keys() - {*cluster.alive()}):
        remedy = "start it, or take it out of the cluster: docs/runbooks.md"
        raise UnsafePlan(f"an earlier release has imported {project}, and {absent[0]} may have services that no other node knows; {remedy}")
    orders.say(f"{project}: storing what runs as its first revision")
    current = describe_running(project, orders)
    head = Head(current=writer.add_revision(current), last=current.number)
    if before := describe_before(project, current, orders):
        head = replace(head, before=writer.add_revision(before))
    writer.write(head)


def describe_running(project: str, orders: Orders) -> Revision:
    """Return the revision that the services of an earlier release amount to."""
    cluster = orders.read()
    imported = [cluster.objects[path] for path in list_imported(project, cluster)]
    if not any(DIGEST in service.env for service in imported):
        # Its first import was taken back, so Compose has the data.
        return Revision(2, Verb.IMPORT, orders.host.now(), None)
    record = find_stored(RECORD_FORMAT, project, OF_DEPLOYS, DEPLOYED, orders.host)
    for service in imported:
        if DIGEST not in service.env and service.placed():
            raise UnsafePlan(f"{service.path}: an import of an earlier release has not ended; stop that service, and repeat this command")
    # A service that has left the Compose file was only stopped.
    names = {f"{project}.{name}" for name in record.containers} if record else set()
    own = [one for one in imported if DIGEST in one.env and (is_active(one) or not record or _is_named(one, names))]
    waves = sort_into_waves([service.path for service in own], cluster)
    ranks = {path: rank for rank, wave in enumerate(waves) for path in wave}

    def describe_service(path: str) -> Service:
        version = read_version(cluster.objects[path], {}, 0.0, orders)
        recorded = {image.name: image.id for image in record.images} if record else {}
        return replace(_describe_version(version, recorded, orders), rank=ranks[path])

    stores = {path: _describe_store(cluster.objects[path]) for path in list_stores(project, cluster) if DATA in cluster.objects[path].env}
    folders = (name_moved(service.path, name) for service in imported for name in service.env.get(FOLDERS, "").split())
    # What an earlier release has kept stays until a person removes it.
    kept = (name_moved(service.path, "") for service in imported if service not in own)
    moved = sorted({*folders, *kept, *list_stores(project, cluster)})
    services = of_each(describe_service, ranks, AT_ONCE)
    return Revision(2, Verb.IMPORT, orders.host.now(), record, services, stores, record.home if record else "", moved)


def _is_named(service: Object, names: set[str]) -> bool:
    containers = {keys["name"] for keys in service.config.values() if "name" in keys}
    return bool(containers & names) or not (containers and find_network(service))


def _describe_version(version: Version, recorded: Mapping[str, str], orders: Orders) -> Service:
    """The revision names each image by its content, and the running config gets these names with its next change."""
    namespace = version.path.partition("/")[0]
    config = _drop_identity(version.config)
    objects: dict[str, dict[str, str]] = {}
    for owner, key in list_keys(config):
        path = f"{namespace}/{owner}"
        objects.setdefault(path, {})[key] = version.objects.get(path, {}).get(key) or Sec(path, orders.host).read_plain(key)
    pins = []
    for name in dict.fromkeys(list_images(Object(version.path, (), {}, config=config), orders.local)):
        found = images.locate_image(DOCKER, version.images.get(name) or recorded.get(name) or name, orders)
        if found:
            pins.append(pin_image(name, found.image))
    folder = locate_directory(version.path) if is_proxy(config) else locate_carried(version.path)
    has_files = is_proxy(config) or any(folder in keys.get("run_args", "") for keys in config.values())
    return Service(pin_images(config, pins), objects, pins, Files(shared=[folder] if has_files else []))


def _drop_identity(config: Sections) -> Sections:
    return {**config, "DEFAULT": {key: value for key, value in config["DEFAULT"].items() if key != "id"}}


def _describe_store(service: Object) -> Store:
    values = {key: service.env[key] for key in ("image", "run_args", DATA, OWNER, PARTS) if key in service.env}
    settings = service.env.get("settings")
    return Store(BY_SYSTEM[find_store_system(service)].name, values, (), Files(shared=[settings] if settings else []))


def describe_before(project: str, current: Revision, orders: Orders) -> Revision | None:
    """Return the revision to which that release's rollback would have led; None if there was no update."""
    versions = [version for path in current.services if (version := find_earlier(path, orders.host))]
    last = max((version.replaced for version in versions), default=0.0)
    services = dict(current.services)
    for version in (version for version in versions if version.replaced == last and DIGEST in version.config["env"]):
        now = current.services[version.path]
        services[version.path] = replace(label_containers(pin_keys(_describe_version(version, {}, orders), [now.objects])), rank=now.rank)
    if services == current.services:
        return None
    record = find_stored(RECORD_FORMAT, project, OF_DEPLOYS, BEFORE, orders.host) or current.record
    return replace(current, number=1, time=last, record=record, services=services)
