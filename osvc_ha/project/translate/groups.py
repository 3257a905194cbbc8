"""Decides which containers form one OpenSVC service. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from pathlib import PurePath

from osvc_ha.admin.audit.profiles import STORE_IMAGE
from osvc_ha.admin.operations.folders import AUTO, WAY, data_of
from osvc_ha.cluster.stores import KINDS
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.store_kind import StoreKind

from . import own_image
from .containers import COMPLETES, Container, describe_containers
from .own_image import AdoptedStore
from .project import KEPT, REFUSED, Choices, Entry, Kept, Project, digest, make_allowed_name

# The name of the service that has the project's networks.
NETWORK = "network"


@dataclass
class Group:
    """Holds the containers of one service, in the order of their start.

    folders: each source that they write to -> its name in the replicated folder. way: None while those are not replicated.
    chosen: why `auto` has chosen that way. pinned: why the service stays on its node.
    carried: each source of which every node gets a copy -> the name of that copy. needs: the services without which it does not work.
    rank: its place in the order of all starts. ties: each container that is tied itself -> the reason.
    """

    name: str
    path: str
    containers: list[Container]
    stores: list[AdoptedStore]
    folders: dict[str, str] = field(default_factory=dict)
    way: str | None = None
    chosen: str | None = None
    pinned: str | None = None
    carried: dict[str, str] = field(default_factory=dict)
    needs: list[Group] = field(default_factory=list, repr=False, compare=False)
    rank: int = 0
    ties: dict[str, str] = field(default_factory=dict)

    @property
    def everywhere(self) -> bool:
        """It runs on every node."""
        return self.containers[0].everywhere

    @property
    def moves(self) -> bool:
        """It runs on one node at a time, and may change that."""
        return not (self.pinned or self.everywhere)

    def list_needed(self) -> list[Group]:
        """Return the other groups that it needs, also through others."""
        found = [self]
        for group in found:
            found += (other for other in group.needs if not any(other is one for one in found))
        return found[1:]

    def find_folder(self, source: str) -> str | None:
        """Return the one of its folders that has a mount's source; None if none has."""
        return next((outer for outer in list_enclosing(source) if outer in self.folders), None)

    def locate_copy(self, source: str) -> str:
        """Return where the replicated folder has a mount's source."""
        root = self.find_folder(source)
        assert root
        return f"{data_of(self.path)}/{self.folders[root]}{source[len(root) :]}"


def form_groups(
    containers: Mapping[str, Container], project: Project, choices: Choices, report: list[Entry], holders: Sequence[Sequence[str]] = ()
) -> tuple[list[Group], list[AdoptedStore]]:
    """Return the groups, those of earlier imports first, and the stores. ConfigError for a wrong option.

    holders: the name and the containers of each earlier service with a replicated folder.
    """
    together = [[name for name in names.split(",") if name in containers] for names in choices.together]
    for first, *others in (names.split(",") for names in choices.together):
        if first in containers:
            containers[first].calls.update(name for name in others if name in containers)
    names = {}
    taken = {NETWORK}
    for name in sorted(containers, key=lambda name: make_allowed_name(name) != name):
        names[name] = make_allowed_name(name, taken)
        taken.add(names[name])
    replaced = _adopt_stores(containers, names, project, choices, report)
    left = {name: container for name, container in containers.items() if name not in replaced}
    users = _map_folder_users(left)
    ages = {name: age for age, name in enumerate(choices.services)}
    ties = [[name, *container.joins] for name, container in left.items()] + together
    # A replicated folder cannot be split, and it is found by the name of its service.
    writers = {name for several in users.values() for name in several}
    ties += ([name for name in kept if name in writers or names.get(name) == service] for service, *kept in holders)

    def rate_name(name: str) -> tuple[object, ...]:
        """Rate a container's name for its service, the best lowest. A service keeps its name, or gets the one that its users know."""
        is_held = any(names[name] == service for service, *_ in holders)
        is_first = any(tie[:1] == [name] for tie in together)
        return not is_held, not is_first, ages.get(names[name], len(ages)), "ports" not in left[name].fields, left[name].may_end, name

    ranks = _rank_containers(left)
    groups = list[Group]()
    for members in find_connected(filter(None, ([name for name in tie if name in left] for tie in (*ties, *users.values())))):
        order = sorted(members, key=ranks.__getitem__)
        name = names[min(members, key=rate_name)]
        called = {other for member in members for other in left[member].needs}
        bound = [replaced[other] for other in sorted(called) if other in replaced]
        rank = max(map(ranks.__getitem__, members))
        groups.append(Group(name, f"{choices.namespace}/svc/{name}", [left[member] for member in order], bound, rank=rank))
        _refuse_mixed(groups[-1], choices)
    group_of = {container.name: group for group in groups for container in group.containers}
    for source, (user, *_) in users.items():
        short = source.removeprefix(f"{project.directory}/")
        plain = re.fullmatch(r"\w[\w.-]*", short, re.ASCII) and (short == source or short not in users)
        name = short if plain else f"{make_allowed_name(PurePath(source).name)}-{digest(short)}"
        group_of[user].folders[source] = name + choices.generation
    for group in groups:
        needed = {name for one in group.containers for name in one.needs if one.conditions.get(name) != COMPLETES}
        group.needs = [other for other in groups if other is not group and any(one.name in needed for one in other.containers)]
    return sorted(groups, key=lambda group: (ages.get(group.name, len(ages)), group.name)), list(replaced.values())


def _rank_containers(containers: Mapping[str, Container]) -> dict[str, int]:
    """Map each container to its place in the order of their start."""
    before = {name: sorted({*containers[name].conditions, *containers[name].joins} & containers.keys()) for name in sorted(containers)}
    try:
        return {name: rank for rank, name in enumerate(TopologicalSorter(before).static_order())}
    except CycleError as error:
        raise ConfigError(f"depends_on: {' and '.join(error.args[1][1:])} wait for each other; remove one of these entries") from None


def _refuse_mixed(group: Group, choices: Choices) -> None:
    everywhere = [container.name for container in group.containers if container.everywhere]
    others = [container.name for container in group.containers if not container.everywhere]
    if everywhere and others:
        remedy = f"add {choices.advise('everywhere', others[0])}, or part them"
        raise ConfigError(f"--everywhere {everywhere[0]}: it forms one service with {others[0]}; {remedy}")


def choose_containers(project: Project, choices: Choices, report: list[Entry]) -> dict[str, Container]:
    """Return the services of Compose that are imported. ConfigError for a wrong option."""
    services = dict(project.document["services"])
    ways = [way.rpartition("=") for way in choices.replicate]
    placed = {*choices.everywhere, *choices.movable, *choices.apart}
    named = (*choices.keep, *choices.without, *",".join(choices.together).split(","), *(name for name, _, _ in ways), *placed - {AUTO})
    for name in (choices.proxy, *named):
        if name and name not in services:
            raise ConfigError(f"{name}: the project has no such service; correct the option, or its line in import.yaml")
    for _, _, way in ways:
        if way not in ("no", AUTO) and not WAY.fullmatch(way):
            raise ConfigError(f"--replicate {way}: write auto, mirror, copies, snapshots, drbd:SIZE such as drbd:10G, or no")
    for name, profile in project.inactive.items():
        report.append(Entry(f"services.{name}", REFUSED, f"its profile is not active; add {choices.advise('profile', profile)}"))
    for name, fields in list(services.items()):
        if name in choices.without or 0 in (fields.get("scale"), fields.get("deploy", {}).get("replicas")):
            report.append(Entry(f"services.{name}", REFUSED, "it has no replica, or --without names it"))
            del services[name]
    return describe_containers(project, services)


def _adopt_stores(
    containers: Mapping[str, Container], names: Mapping[str, str], project: Project, choices: Choices, report: list[Entry]
) -> dict[str, AdoptedStore]:
    kinds = _find_stores(containers, project, choices)
    callers: dict[str, list[Container]] = {name: [] for name in containers}
    for container in containers.values():
        for name in container.calls - {container.name}:
            callers[name].append(container)
    for name in kinds:
        if callers[name]:
            continue
        # Some image has this name built in.
        callers[name] = [other for other in containers.values() if other.reaches(containers[name]) and other.name not in kinds]
        for caller in callers[name]:
            caller.calls.add(name)
            caller.needs.add(name)
    shared = {source for source, users in _map_folder_users(containers).items() if len(set(users)) > 1}
    found = dict[str, AdoptedStore]()
    for name, container in containers.items():
        if name in kinds and name not in (*choices.keep, *choices.everywhere):
            try:
                if any(mount.source in shared and re.match("/data|/var/|/run/|/tmp", mount.target) for mount in container.mounts):
                    raise Kept("another container mounts its data or its socket")
                clients = [other for other in callers[name] if other.name not in found]
                found[name] = own_image.adopt(container, kinds[name], names[name], clients)
                report += own_image.account_for_keys(found[name], choices)
            except Kept as why:
                report.append(Entry(f"services.{name}", KEPT, f"it stays a container, because {why}; {own_image.LOSS_AS_CONTAINER}"))
        elif name in kinds and name in choices.keep:
            report.append(Entry(f"services.{name}", KEPT, f"it stays a container, by --keep; {own_image.LOSS_AS_CONTAINER}"))
        if STORE_IMAGE.match(container.image) and not (callers[name] or container.is_client):
            # Some image has this name built in.
            neighbours = [other for other in containers.values() if other.reaches(container)]
            for other in neighbours:
                container.calls.add(other.name)
                if other.name not in kinds:
                    other.needs.add(name)
    return found


def _find_stores(containers: Mapping[str, Container], project: Project, choices: Choices) -> dict[str, StoreKind]:
    """Return the kind of each store, and mark the clients that only have a server's image."""
    kinds = {}
    for name, container in containers.items():
        if kind := own_image.recognise_server(container, project, choices):
            kinds[name] = kind
        elif any(container.product in one.signs.products and own_image.is_client(container, one.signs) for one in KINDS.values()):
            container.is_client = True
    return kinds


def list_enclosing(source: str) -> tuple[str, ...]:
    """Return a source and the folders above it, the outermost first."""
    parts = source.split("/")
    return tuple(filter(None, ("/".join(parts[: end + 1]) for end in range(len(parts)))))


def _map_folder_users(containers: Mapping[str, Container]) -> dict[str, list[str]]:
    """Map each written folder to the containers that mount it. A mount inside of another one belongs to the outer one."""
    mounts = [(name, mount) for name, one in containers.items() for mount in one.mounts if mount.is_data and mount.source not in one.apart]
    sources = {mount.source for _, mount in mounts}
    roots = {source: next(outer for outer in list_enclosing(source) if outer in sources) for source in sources}
    users: dict[str, list[str]] = {roots[mount.source]: [] for _, mount in mounts if mount.writable or mount.kind == "volume"}
    for name, mount in mounts:
        users.get(roots[mount.source], []).append(name)
    return users


def find_connected(ties: Iterable[Sequence[str]]) -> Iterable[set[str]]:
    """Return the sets of names that ties join, also through other names."""
    sets: dict[str, set[str]] = {}
    for tie in ties:
        largest = max((sets.setdefault(name, {name}) for name in tie), key=len)
        for name in tie:
            if sets[name] is largest:
                continue
            for member in sets[name]:
                largest.add(member)
                sets[member] = largest
    return {id(members): members for members in sets.values()}.values()
