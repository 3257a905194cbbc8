"""Makes this node ready for a revision. It fetches what it lacks from whichever node has it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.image_copies import supply_image
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.images import strip_pin
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.project.ledger import files
from osvc_ha.project.plan.observed import Prepared
from osvc_ha.project.plan.revision import Pin, Revision, Service, Store, stamp_part
from osvc_ha.project.plan.scopes import list_scope

from . import trees

KEY_SECONDS = 60.0
EVERY = 0.3


@answerable
def fetch_revision(host: Host, project: str, name: str) -> None:
    """Get the images, secrets and files of a revision. Nothing that runs notices that."""
    orders = Orders(LONGEST, lambda line: None, host)
    supplied: set[str] = set()

    def fetch_part(path: str, part: Service | Store, prepared: Prepared) -> Prepared:
        if prepared.has_fetched(path, part):
            return prepared
        for pin in (pin for pin in part.pins if pin.reference not in supplied):
            supply_pin(pin, isinstance(part, Store), orders)
            supplied.add(pin.reference)
        trees.fetch_files(project, part.files, orders)
        if isinstance(part, Service):
            _await_keys(part.objects, host)
        return replace(prepared, fetched={**prepared.fetched, path: [*prepared.fetched.get(path, ()), stamp_part(part)]})

    _prepare_each(project, name, fetch_part, orders)


@answerable
def install_revision(host: Host, project: str, name: str) -> None:
    """Give the containers the mounted files of a revision that is fetched."""
    orders = Orders(LONGEST, lambda line: None, host)

    def install_part(path: str, part: Service | Store, prepared: Prepared) -> Prepared:
        if prepared.has_installed(path, part):
            return prepared
        # After an interruption the files are of neither revision.
        files.write_prepared(project, replace(prepared, installed={**prepared.installed, path: ""}), host)
        trees.install_files(project, part.files, orders)
        return replace(prepared, installed={**prepared.installed, path: part.files.stamp})

    _prepare_each(project, name, install_part, orders)


def _prepare_each(project: str, name: str, prepare: Callable[[str, Service | Store, Prepared], Prepared], orders: Orders) -> None:
    """A service that fails keeps no other one from starting here."""
    host = orders.host
    failures = []
    with files.lock_part(project, files.PREPARED, host, LONGEST):
        prepared = files.read_prepared(project, host)
        for path, part in _list_own_parts(files.read_revision(project, name, host), orders):
            try:
                prepared = prepare(path, part, prepared)
            except HaError as error:
                failures.append(f"{path}: {error}")
                prepared = replace(prepared, installed=files.read_prepared(project, host).installed)
        files.write_prepared(project, prepared, host)
    if failures:
        raise ApplyError("; ".join(dict.fromkeys(failures)))


def _list_own_parts(revision: Revision, orders: Orders) -> Iterator[tuple[str, Service | Store]]:
    cluster = orders.read()
    return ((path, part) for path, part in revision.parts.items() if cluster.local in list_scope(part, cluster))


def supply_pin(pin: Pin, is_for_store: bool, orders: Orders) -> None:
    """Let this node have an image under its reference."""
    here = images.open_images(DOCKER, orders)
    if here.find_image(pin.reference):
        return
    wanted = images.locate_image(DOCKER, pin.reference, orders) or images.locate_image(DOCKER, pin.id, orders)
    if wanted is None and pin.digest:
        try:
            here.pull_image(pin.digest)
        except EngineError as error:
            raise ApplyError(f"no living node has the image {pin.name}, and its pull fails: {error.words}") from error
        wanted = images.locate_image(DOCKER, pin.digest, orders)
    if wanted is None:
        raise ApplyError(f"no living node has that version of the image {strip_pin(pin.name)}; pull or build it, and update to it")
    found = supply_image(wanted._replace(reference=pin.reference, is_for_store=is_for_store), here, orders.say)
    if found.identity == wanted.image.identity:
        here.note_ids({found.id, wanted.image.id, pin.id})


def _await_keys(objects: Mapping[str, Mapping[str, str]], host: Host) -> None:
    """An agent would start a container with an old value, or with none, and say nothing."""
    for path, values in objects.items():
        kept = Sec(path, host)
        if not host.wait(lambda: all(kept.read_plain(key) == value for key, value in values.items()), KEY_SECONDS, EVERY):  # noqa: B023
            raise ApplyError(f"the agent has other values in {path} after {KEY_SECONDS:g} s; `osvc-ha doctor` checks the heartbeats")
