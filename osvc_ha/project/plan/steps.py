"""The planner. Its steps are the preview of a command, its work, the repair after a crash, and the status.

While a change is under way, the planner starts and thaws what that change may have left stopped or frozen. At any other time it leaves
this to people and to the agents, and only brings the nodes and the configs to the revision that counts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from enum import IntEnum, auto
from typing import NamedTuple

from osvc_ha.admin.operations.creation import ingress_of
from osvc_ha.admin.operations.folders import is_unreplicated
from osvc_ha.cluster.containers import RESOURCE_PREFIX
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.networks import UDP, has_table, read_table
from osvc_ha.cluster.projects import list_imported, list_members, list_stores, locate_scheduler
from osvc_ha.cluster.reasons import has_containers
from osvc_ha.cluster.types import Instance, Object
from osvc_ha.project.translate.groups import NETWORK

from .head import Head, Stage
from .observed import Observed
from .pinning import read_label
from .revision import Revision, Service, Verb, find_other_values, read_version
from .scopes import fit_config, fit_values, list_scope
from .swaps import describe_update, is_proxy


class Do(IntEnum):
    """What a step does, in the order of the work."""

    # These disturb nothing that runs.
    STORE_KEYS = auto()
    FETCH = auto()
    # These make the change, or take it back.
    INSTALL_FILES = auto()
    MOVE_IN = auto()
    CLOSE = auto()
    STOP = auto()
    RESTART_COMPOSE = auto()
    HAND_BACK = auto()
    STOP_REST = auto()
    SWITCH_STORE = auto()
    RENEW_STORE = auto()
    START_STORE = auto()
    SET_NETWORK = auto()
    CREATE = auto()
    REPLACE = auto()
    START = auto()
    # These follow when the revision counts.
    OPEN = auto()
    PLACE = auto()
    EXTEND = auto()
    PROVISION = auto()
    THAW = auto()
    PURGE = auto()
    ERASE = auto()
    TIDY = auto()
    # Nobody can do this now.
    WAIT = auto()

    @property
    def is_preparation(self) -> bool:
        """It disturbs nothing that runs."""
        return self < Do.INSTALL_FILES

    @property
    def phase(self) -> Do:
        """The steps of one phase are done together. A service may need another one, whether that is new or changed."""
        return Do.REPLACE if self is Do.START else self

    @property
    def is_switch(self) -> bool:
        """It comes before a new revision counts."""
        return self < Do.OPEN


class Step(NamedTuple):
    """Describes a step. line: the sentence for people."""

    do: Do
    line: str
    path: str = ""
    node: str = ""


def plan_project(goal: Revision | None, current: Revision | None, head: Head, observed: Observed) -> list[Step]:
    """Return the steps towards a revision, in their order. goal: None before the first import counts. current: the one that counts."""
    planner = _Planner(goal, current, head, observed)
    steps = list(planner.plan_end() if goal and goal.is_end else planner.plan_life())
    ranks = {path: service.rank for path, service in goal.services.items()} if goal else {}
    return sorted(steps, key=lambda step: (step.do.phase, ranks.get(step.path, 0), step.path, step.do, step.node))


def list_work(steps: list[Step]) -> list[Step]:
    """Return the steps that can be done now."""
    return [step for step in steps if step.do is not Do.WAIT]


def locate_network(project: str) -> str:
    """Return the path of a project's network."""
    return f"{project}/svc/{NETWORK}"


def name_tidy(head: Head) -> str:
    """Return what a node notes when it has cleaned up. A change that was taken back leaves something too."""
    return f"{head.current} {head.last}"


def choose_values(path: str, goal: Revision, head: Head) -> Mapping[str, str]:
    """Return the values that a store has to get. Between two changes they are a person's, who may upgrade it."""
    if head.stage is Stage.RETURNING:
        return head.found.values.get(path, {})
    return goal.stores[path].values if head.trying and goal.verb is not Verb.ROLLBACK else {}


def is_active(service: Object) -> bool:
    """Does a service run, or would the agents start it?"""
    instances = service.instances.values()
    return any(one.up or one.starting or (one.provisioned and not one.barred) for one in instances)


class _Planner:
    def __init__(self, goal: Revision | None, current: Revision | None, head: Head, observed: Observed) -> None:
        self._goal = goal
        self._current = current
        self._head = head
        self._observed = observed
        self._project = observed.project
        self._cluster = observed.cluster
        self._alive = observed.cluster.alive()
        self._network = locate_network(observed.project)
        self._is_working = head.stage is not Stage.DONE

    def plan_life(self) -> Iterator[Step]:
        """Yield the steps for a project that has to run."""
        goal = self._goal
        yield from self._plan_strangers()
        yield from self._plan_compose()
        yield from self._plan_nodes()
        if goal is None:
            return
        is_moving = self._is_moving(goal)
        if is_moving:
            yield Step(Do.MOVE_IN, self._describe_move(goal))
        for path in goal.stores:
            if not is_moving or path in self._list_settled_stores(goal):
                yield from self._plan_store(path, goal)
        for path, service in goal.services.items():
            steps = self._plan_service(path, service)
            yield from (step for step in steps if not is_moving or step.do.is_preparation)
        for path in self._list_shared(goal):
            yield from (step for step in self._plan_instances(self._cluster.objects[path], False) if step.do is Do.PROVISION)
        for placing in self._head.placings:
            facts = self._observed.nodes.get(placing.node)
            if facts and placing.staged in facts.staged:
                yield Step(Do.PLACE, f"{placing.place.title} gets its restored data on {placing.node}", placing.staged, placing.node)

    def _list_shared(self, goal: Revision) -> list[str]:
        """Return the services that the project needs, and no revision has."""
        stores = (self._cluster.objects[path] for path in goal.stores if path in self._cluster.objects)
        paths = {ingress_of(self._cluster), locate_scheduler(self._project), *(store.env.get("etcd", "") for store in stores)}
        return sorted(paths & self._cluster.objects.keys())

    def _is_moving(self, goal: Revision) -> bool:
        """Has the command data to copy, or containers of Compose to replace?"""
        known = self._current.moved if self._current else ()
        has_new_data = bool({*goal.moved} - {*known}) or goal.verb is Verb.RESTORE
        return self._head.stage is Stage.TRYING and (has_new_data or any(old.is_running for old in self._head.found.containers))

    def _list_settled_stores(self, goal: Revision) -> list[str]:
        return list(self._current.moved) if self._current and goal.verb is not Verb.RESTORE else []

    def _describe_move(self, goal: Revision) -> str:
        if goal.verb is Verb.RESTORE:
            return "the backup's data goes into new directories, and the project switches to them"
        if any(old.is_running for old in self._head.found.containers):
            return "the data is copied, and the services take the place of Compose's containers"
        return "the new folders and stores get their data, and the changed services are stopped and started"

    def _plan_nodes(self) -> Iterator[Step]:
        parts = self._goal.parts if self._goal else {}
        for node, facts in self._observed.nodes.items():
            own = {path: part for path, part in parts.items() if node in list_scope(part, self._cluster)}
            if not all(facts.prepared.has_fetched(path, part) for path, part in own.items()):
                yield Step(Do.FETCH, f"{node} fetches the images, secrets and files that it lacks", node=node)
            if not all(facts.prepared.has_installed(path, part) for path, part in own.items()):
                yield Step(Do.INSTALL_FILES, f"{node} gives the containers their mounted files", node=node)
            if self._head.last and not self._head.trying and facts.prepared.tidied != name_tidy(self._head):
                yield Step(Do.TIDY, f"{node} cleans up after earlier revisions", node=node)

    def _plan_compose(self) -> Iterator[Step]:
        """Yield the steps that give Compose its containers back after a failed import."""
        if self._head.trying:
            return
        for node in sorted({old.node for old in self._head.found.containers}):
            facts = self._observed.nodes.get(node)
            if facts and facts.changed:
                yield Step(Do.RESTART_COMPOSE, f"the containers of Compose run again on {node}", node=node)
            elif node in self._observed.absent:
                yield Step(Do.WAIT, f"the containers of Compose run again when {node} is back", node=node)

    def _plan_strangers(self) -> Iterator[Step]:
        """Yield the steps for the services that the revision lacks. One with data is only stopped."""
        parts = self._goal.parts if self._goal else {}
        with_data = {entry.partition(":")[0] for entry in self._goal.moved} if self._goal else set()
        for path in list_imported(self._project, self._cluster):
            service = self._cluster.objects[path]
            if path in parts:
                continue
            if is_active(service):
                yield Step(Do.STOP, f"{path}: it is not in the project, and is stopped", path)
            elif service.env.get(ENABLE) == "true":
                yield Step(Do.STOP, f"{path}: it is not in the project, and gives up its ports", path)
            if path not in with_data and not self._observed.absent:
                yield Step(Do.PURGE, f"{path}: it is removed", path)
        for path in list_stores(self._project, self._cluster):
            is_ours = path in with_data or (self._head.stage is Stage.RETURNING and bool(self._cluster.objects[path].env.get("image")))
            if path not in parts and is_ours and self._is_working and is_active(self._cluster.objects[path]):
                yield Step(Do.STOP_REST, f"{path}: it is not in the project, and is stopped; its data stays", path)

    def _plan_store(self, path: str, goal: Revision) -> Iterator[Step]:
        found = self._cluster.objects.get(path)
        if found is None:
            yield Step(Do.WAIT, f"{path}: it is missing; `osvc-ha restore {self._project}` brings it back", path)
            return
        values = choose_values(path, goal, self._head)
        if read_version(found) != goal.stores[path].version:
            yield Step(Do.SWITCH_STORE, f"{path}: it restarts with the data that it had before the restore", path)
        elif find_other_values(found, values) or self._is_renewing(found):
            yield Step(Do.RENEW_STORE, f"{path}: its members restart with another image or other limits, one at a time", path)
        if self._has_to_start(found):
            yield Step(Do.START_STORE, f"{path}: it is started", path)
        yield from self._plan_instances(found)

    def _is_renewing(self, store: Object) -> bool:
        """Has a command died between the restarts of two members?"""
        return self._head.stage in (Stage.SWITCHING, Stage.RETURNING) and store.path in self._head.renewing

    def _plan_service(self, path: str, service: Service) -> Iterator[Step]:
        found = self._cluster.objects.get(path)
        scope = list_scope(service, self._cluster)
        if not {*scope} & {*self._alive}:
            known = self._current.services.get(path) if self._current else None
            if not known or known.version != service.version:
                yield Step(Do.WAIT, f"{path}: it gets its new version when {' or '.join(scope) or 'its node'} is back", path)
            return
        if found is None and not self._is_working and not {*scope} <= {*self._head.absent}:
            yield Step(Do.WAIT, f"{path}: it is missing; `osvc-ha update {self._project} --yes` makes it", path)
            return
        is_opening = found is not None and self._is_held(found, service)
        is_changed = found is None or (found.env.get(DIGEST) != service.version and not is_opening)
        if is_changed and service.objects:
            yield Step(Do.STORE_KEYS, f"{path}: its secrets and files are stored", path)
        if path == self._network and is_changed:
            yield Step(Do.SET_NETWORK, f"{path}: {'it gets the new names and addresses' if found else 'it is new'}", path)
        elif found is None:
            yield Step(Do.CREATE, f"{path}: it is new", path)
        elif is_changed or self._runs_other_version(found) or self._was_interrupted(found):
            yield Step(Do.REPLACE, f"{path}: {describe_update(found, fit_config(service, self._network, self._cluster))}", path)
        elif is_opening or (self._is_working and found.env.get(ENABLE) != service.config["env"].get(ENABLE)):
            yield Step(Do.OPEN, f"{path}: its ports are opened", path)
        if found is None:
            yield Step(Do.START, f"{path}: it is started", path)
            return
        if self._has_to_start(found) or (is_changed and self._was_absent(found)):
            yield Step(Do.START, f"{path}: it is started", path)
        values = {} if is_unreplicated(found.config) else fit_values(service, self._network, self._cluster)
        if any(found.env.get(key) != value for key, value in values.items()):
            yield Step(Do.EXTEND, f"{path}: it includes the nodes that have joined", path)
        yield from self._plan_instances(found)

    def _is_held(self, found: Object, service: Service) -> bool:
        """Has an import started this very version, and kept its ports closed until the revision counts?"""
        labels = {read_label(keys) for rid, keys in found.config.items() if rid.startswith(RESOURCE_PREFIX)}
        return DIGEST not in found.env and PROJECT in found.env and labels == {service.version}

    def _runs_other_version(self, found: Object) -> bool:
        """Is the config ahead of a container?"""
        containers = [keys for rid, keys in found.config.items() if rid.startswith(RESOURCE_PREFIX) and "name" in keys]
        nodes = [self._observed.nodes[node] for node in found.placed() if node in self._observed.nodes]
        return any(facts.running.get(keys["name"], read_label(keys)) != read_label(keys) for facts in nodes for keys in containers)

    def _was_interrupted(self, found: Object) -> bool:
        """An instance stays frozen from the stop of its containers until the next ones are healthy."""
        if self._head.stage not in (Stage.SWITCHING, Stage.RETURNING) or not has_containers(found.config):
            return False
        if is_proxy(found.config) or DIGEST not in found.env:
            return False
        return any(self._is_frozen_by_us(found, node) for node in found.placed())

    def _is_frozen_by_us(self, found: Object, node: str) -> bool:
        return found.instances[node].frozen and f"{found.path}@{node}" not in self._head.found.frozen

    def _has_to_start(self, found: Object) -> bool:
        """A new revision starts all of the project, as `docker compose up` does. A failed one leaves stopped what was stopped."""
        if self._head.stage is Stage.RETURNING and found.path in self._head.found.stopped:
            return False
        return self._is_working and not found.placed()

    def _was_absent(self, found: Object) -> bool:
        """Have all nodes of a service missed the change? Its old version cannot start then."""
        return not found.placed() and {*found.scope} <= {*self._head.absent}

    def _plan_instances(self, found: Object, is_own: bool = True) -> Iterator[Step]:
        """Yield the steps for each node that could not take a running service over."""
        if any(instance.removing for instance in found.instances.values()):
            return
        if not found.placed():
            yield from self._plan_blockers(found)
            return
        path = found.path
        for node in (node for node in found.scope if node in self._alive):
            instance = found.instances.get(node)
            is_changing = is_own and (self._is_working or node in self._head.absent)
            is_ours = is_changing and f"{path}@{node}" not in self._head.found.frozen
            if instance is None:
                yield Step(Do.PROVISION, f"{path}: {node} has not reported it yet", path, node)
            elif instance.state.endswith("ing") and not is_ours:
                continue
            elif _is_unprovisioned(instance) or (is_ours and found.topology == "flex" and _is_half_started(instance)):
                yield Step(Do.PROVISION, f"{path}: {node} is made ready for it", path, node)
            elif is_ours and instance.frozen:
                yield Step(Do.THAW, f"{path}: it is unfrozen on {node}", path, node)

    def _plan_blockers(self, found: Object) -> Iterator[Step]:
        """The agents fail nothing over while one of its instances is not provisioned, as on a node that has just joined."""
        if self._is_working or found.topology == "flex" or not is_active(found):
            return
        for node, instance in found.instances.items():
            if node in self._alive and _is_unprovisioned(instance) and not instance.state.endswith("ing"):
                yield Step(Do.PROVISION, f"{found.path}: {node} is made ready for it, so that it can start", found.path, node)

    def plan_end(self) -> Iterator[Step]:
        """Yield the steps for a project that leaves the cluster.

        A node that is down would bring purged services back. So until it returns they are only stopped, and their ports are closed.
        """
        stores = list_stores(self._project, self._cluster)
        waiting = self._observed.absent
        members = list_members(self._project, self._cluster)
        for service in (self._cluster.objects[path] for path in members):
            path = service.path
            if service.env.get(ENABLE) == "true":
                yield Step(Do.CLOSE, f"{path}: its ports are closed", path)
            if is_active(service) and _has_own_ports(service) and self._head.placings:
                yield Step(Do.STOP, f"{path}: it is stopped", path)
            elif is_active(service) and waiting:
                yield Step(Do.STOP_REST if path in stores or self._head.placings else Do.STOP, f"{path}: it is stopped", path)
        for node in sorted({placing.node for placing in self._head.placings}):
            facts = self._observed.nodes.get(node)
            if facts and facts.staged:
                yield Step(Do.HAND_BACK, f"Compose gets the data, and starts the project on {node}", node=node)
        if waiting:
            yield Step(Do.WAIT, f"its stopped services are removed when {' and '.join(waiting)} is back, or has left the cluster")
        else:
            yield Step(Do.ERASE, f"{', '.join(members) or 'what is left of it'} is removed from all nodes")


def _has_own_ports(service: Object) -> bool:
    """Has a service ports that Compose may need, although its listeners are closed and the applications' containers are stopped?"""
    members = read_table(service).members.values() if has_table(service) else ()
    return is_proxy(service.config) or any(port.protocol == UDP for member in members for port in member.ports)


def _is_unprovisioned(instance: Instance) -> bool:
    return not instance.up and (not instance.provisioned or instance.state == "provision failed")


def _is_half_started(member: Instance) -> bool:
    """An import starts as little as serves, and keeps the rest frozen or stopped."""
    return member.barred and not (member.up and member.provisioned)


def preview_head(head: Head, number: int) -> Head:
    """Return the head with which a preview plans a new revision."""
    return replace(head, trying="preview", last=number, stage=Stage.TRYING)
