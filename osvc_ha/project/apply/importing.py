"""Makes a Compose project the next revision: for an import, an update and a restore."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace

from osvc_ha.admin.install.settings import LEAST_VOTES, spell_quorum
from osvc_ha.admin.operations import folders
from osvc_ha.admin.operations.creating import Order, create_service
from osvc_ha.admin.operations.creation import KINDS, ingress_of
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import COPIES
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.projects import list_projects
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.database_files import find_database
from osvc_ha.machine.engine.values import RestartPolicy
from osvc_ha.machine.exposure import find_exposure
from osvc_ha.planner.errors import HaError, UnsafePlan
from osvc_ha.project.backup import taking
from osvc_ha.project.ledger.writer import Reader, Writer
from osvc_ha.project.plan.head import OldContainer, Placing
from osvc_ha.project.plan.revision import Revision, Verb, is_equal
from osvc_ha.project.plan.scopes import fit_config
from osvc_ha.project.plan.steps import Step, list_work
from osvc_ha.project.translate.meaning import refuse_changes
from osvc_ha.project.translate.services import refuse_deploy

from . import adopting, changing_ways, edits, old_directory, scratch_servers, trial
from .adopting import StoreAdoption
from .changing import Outcome, describe_outcome, preview_revision, refuse_unfinished_end
from .converging import Converger, describe_found
from .cutover import Cutover
from .deploying import Deployment
from .drafting import Draft, list_deferred
from .engine_trial import find_unfit
from .sources import Source, convert_source
from .versions import MIGRATIONS


def refuse_obstacles(obstacles: Sequence[str]) -> None:
    """Raise UnsafePlan if there are any."""
    if obstacles:
        error = UnsafePlan(f"nothing was moved: {'. '.join(obstacles)}")
        error.found = {"obstacles": list(obstacles)}
        raise error


def refuse_without_quorum(project: str, cluster: Cluster) -> None:
    """Raise UnsafePlan if a new project would come into a cluster in which a split runs it twice."""
    if cluster.quorum_enabled or len(cluster.nodes) == 1 or project in list_projects(cluster):
        return
    first = "add a third node or an arbitrator (docs/doctor.md), and " if len(cluster.nodes) < LEAST_VOTES else ""
    raise UnsafePlan(f"cluster.quorum is off, so both sides of a split would run {project}; {first}run: {spell_quorum(cluster.agent)}")


def refuse_exposure(project: str, cluster: Cluster, host: Host) -> None:
    """Raise UnsafePlan if a new project's data would travel between the nodes for anybody on the way to read."""
    if project in list_projects(cluster):
        return
    if exposure := find_exposure(cluster, host):
        raise UnsafePlan(f"{exposure.found}, and so would the data and passwords of {project}; run: {exposure.remedy}")


def describe_deployment(source: Source, current: Revision | None, orders: Orders) -> Deployment:
    """Return what the import of a source finds. UnsafePlan if it must not run."""
    result = convert_source(source, current.generation if current else "", orders.read(), orders.host)
    deployment = Deployment(source, result, current, orders)
    refuse_import(deployment)
    return deployment


def deploy_project(deployment: Deployment, writer: Writer, backup: bool | None) -> Outcome:
    """Import or update a project. backup: None takes one first if an image changes."""
    orders = deployment.orders
    project = writer.project
    current = deployment.current
    if current:
        deployment.pull_images()
        goal, steps = preview_import(deployment, writer)
        if is_same(goal, current) and not list_work(steps) and not backup:
            converger = Converger(writer, orders)
            converger.settle()
            return Outcome(describe_no_change(deployment, current), current.number, converger.failures)
    ways = changing_ways.list_new_ways(deployment)
    refuse_obstacles(changing_ways.find_way_obstacles(ways, orders))
    changing_ways.copy_for_new_ways(ways, orders)
    # Afterwards an image's name may mean what runs.
    deferred = list(list_deferred(deployment))
    outcome = import_project(deployment, writer, Verb.UPDATE if current else Verb.IMPORT, backup)
    lines = [f"{project} runs revision {outcome.revision}", *outcome.lines, *deferred]
    if current and writer.head.before and writer.find_revision(writer.head.before) == current:
        lines.append(f"`osvc-ha rollback {project} --yes` takes this back; {MIGRATIONS}")
    return outcome._replace(lines=lines)


def add_first_backup(project: str, outcome: Outcome, orders: Orders) -> Outcome:
    """Begin the backups of a project that has just been imported."""
    try:
        return outcome._replace(lines=[*outcome.lines, *taking.begin_backups(project, orders)])
    except HaError as error:
        failure = f"{project} runs, and has no backup yet: {error}; run `osvc-ha backup {project}`"
        return outcome._replace(failures=[*outcome.failures, failure])


def describe_no_change(deployment: Deployment, current: Revision) -> list[str]:
    """Return the answer to an update that brings nothing."""
    project = deployment.result.choices.namespace
    return [f"no container of {project} has changed; it runs revision {current.number}", *list_deferred(deployment)]


def refuse_import(deployment: Deployment) -> None:
    """Raise UnsafePlan for what is wrong whatever the nodes say. A change of meaning that the cluster runs already is accepted."""
    result = deployment.result
    orders = deployment.orders
    project = result.choices.namespace
    refuse_unfinished_end(project, deployment.current, orders)
    refuse_without_quorum(project, orders.read())
    refuse_exposure(project, orders.read(), orders.host)
    refuse_deploy(result, orders.read())
    known = deployment.current.changes if deployment.current else ()
    if known is not None and not deployment.is_restore:
        refuse_changes(result, dict.fromkeys((*result.choices.accept, *known)))
    if deployment.current and not deployment.source.moves:
        refuse_obstacles(list(edits.find_lost_edits(result, deployment.moved, deployment.current.time, orders)))


def rehearse_import(deployment: Deployment, adoptions: list[StoreAdoption]) -> list[str]:
    """Return what a move would do. UnsafePlan names each obstacle."""
    lines, obstacles = trial.rehearse(deployment, adoptions)
    refuse_obstacles(obstacles)
    copied = (one for one in deployment.fillings if folders.way_of(one.folder) == COPIES)
    databases = (find_database(source) for one in copied for source in one.list_original_folders())
    return lines + [f"! {database.warning}; it needs a mirror or snapshots" for database in databases if database and database.is_server]


def preview_import(deployment: Deployment, reader: Reader) -> tuple[Revision, list[Step]]:
    """Return the revision that an import would make, and its steps."""
    goal = Draft(deployment, reader.find_revision(reader.head.before)).write_revision(reader.head.last + 1, Verb.UPDATE)
    return goal, preview_revision(reader, goal, deployment.current, deployment.orders)


def is_same(goal: Revision, current: Revision | None) -> bool:
    """Would a revision say nothing new?"""
    return current is not None and is_equal(replace(goal, number=current.number, verb=current.verb, time=current.time), current)


def has_new_image(goal: Revision, current: Revision) -> bool:
    """Does a service or a store get another image? Its new version may migrate the data."""
    for path in goal.services.keys() & current.services.keys():
        if not {pin.reference for pin in goal.services[path].pins} <= {pin.reference for pin in current.services[path].pins}:
            return True
    return any(
        goal.stores[path].values["image"] != current.stores[path].values["image"] for path in goal.stores.keys() & current.stores.keys()
    )


def create_stores(deployment: Deployment) -> None:
    """Make the stores that are missing, stopped, and what they and the published ports need."""
    orders = deployment.orders
    result = deployment.result
    deployment.pull_images()
    has_ports = any(ENABLE in service.config["env"] for service in result.services)
    needed = set[str]()
    if has_ports and not result.stores and not ingress_of(orders.read()):
        create_service(Order("ingress", f"{result.choices.namespace}/svc/ingress", {}, True), True, "", orders)
        needed.add(ingress_of(orders.read()))
    # The start of etcd takes longest, so the stores that need it come first.
    for path, store in sorted(deployment.stores.items(), key=lambda pair: "etcd" not in KINDS[pair[1].kind].needs):
        if path not in deployment.replaced:
            values = {} if path in orders.read().objects else adopting.choose_values(path, store, deployment)
            create_service(Order(store.kind, path, values, True), True, "", orders)
            adopting.change_values(path, adopting.choose_changes(path, store, deployment), orders)
            needed.update((ingress_of(orders.read()), orders.read().object(path).env.get("etcd", "")))
    orders.for_each(Orders.await_up, sorted(needed & orders.read().objects.keys()))


def _start_servers(deployment: Deployment, restored: Mapping[str, Mapping[str, str]]) -> None:
    """Let each store that has no old server make its data, or open the restored data."""
    orders = deployment.orders
    project = deployment.result.project
    namespace = deployment.result.choices.namespace
    for path, store in deployment.stores.items():
        if not deployment.has_server(path):
            name = store.container.name
            orders.say(f"starting {name} beside the project, so that it makes or opens its data")
            image = deployment.image_ids.get(store.container.image, store.container.image)
            document = scratch_servers.describe_server(store, project, image, restored.get(name, {}), deployment.source.locate)
            deployment.servers[name] = scratch_servers.start_server(namespace, store, document, project.variables, orders)


def _describe_old_containers(deployment: Deployment) -> list[OldContainer]:
    """The stores come first, because the others need them."""
    stores = deployment.running(True)
    touched = (old for old in deployment.list_replaced() if old.is_running or old.restart_policy != RestartPolicy())
    ordered = sorted(touched, key=lambda old: (old not in stores, old.started_at))
    return [OldContainer(deployment.orders.local, old.id, old.name, old.is_running, *old.restart_policy) for old in ordered]


def import_project(
    deployment: Deployment,
    writer: Writer,
    verb: Verb,
    backup: bool | None,
    restored: Mapping[str, Mapping[str, str]] = {},
    stage: Callable[[Orders], Sequence[Placing]] = lambda orders: (),
) -> Outcome:
    """Store the project as a revision, and make it run. backup: None takes one first if an image changes.

    restored: a store's container -> its path for data -> the folder with that. stage: brings data that stays on a node to that node.
    """
    orders = deployment.orders
    project = writer.project
    current = deployment.current
    with ExitStack() as later:
        scratch_servers.remove_servers(project, orders.host)
        later.callback(scratch_servers.remove_servers, project, orders.host)
        create_stores(deployment)
        _start_servers(deployment, restored)
        adoptions: list[StoreAdoption] = []
        if _needs_trial(deployment):
            for line in rehearse_import(deployment, adoptions):
                # A restore has no old server or folder to tell of.
                if not deployment.is_restore or line.startswith("!"):
                    orders.say(line)
        draft = Draft(deployment, writer.find_revision(writer.head.before))
        goal = draft.write_revision(writer.head.last + 1, verb, adoptions)
        deployment.refuse_without_shell(goal)
        refuse_obstacles([line for path, service in goal.services.items() for line in edits.find_conflicts(path, service, orders)])
        if current and (backup or (backup is None and has_new_image(goal, current))):
            taking.back_up_first(project, orders, is_asked=bool(backup))
        draft.keep_inputs(goal)
        cutovers: list[Cutover] = []

        def move(hasty: Orders) -> Sequence[Placing]:
            placings = stage(hasty)
            cutovers.append(Cutover(deployment, goal, adoptions, hasty))
            cutovers[0].run()
            return placings

        converger = Converger(writer, orders)
        found = replace(describe_found(project, goal, orders), containers=_describe_old_containers(deployment))
        converger.change(goal, found, lambda: _refuse_unfit(goal, deployment), move)
    for cutover in cutovers:
        cutover.await_standbys()
    outcome = describe_outcome(writer, converger, orders)
    return outcome._replace(lines=[*outcome.lines, *_list_remarks(goal, deployment)])


def _needs_trial(deployment: Deployment) -> bool:
    """An update that brings no data, no port and no service needs nothing of the nodes that the last one has not needed."""
    if deployment.current is None or deployment.folders or deployment.stores or deployment.waits:
        return True
    return trial.needs_more(deployment)


def _refuse_unfit(goal: Revision, deployment: Deployment) -> None:
    cluster = deployment.orders.read()
    known = {path: service.env.get(DIGEST) for path, service in deployment.earlier.items()}
    changed = {path: service for path, service in goal.services.items() if known.get(path) != service.version}
    configs = {path: fit_config(service, deployment.result.network.path, cluster) for path, service in changed.items()}
    refuse_obstacles(find_unfit(configs, deployment.orders))


def _list_remarks(goal: Revision, deployment: Deployment) -> list[str]:
    orders = deployment.orders
    gone = sorted(({entry.partition(":")[0] for entry in goal.moved} - goal.parts.keys()) & orders.read().objects.keys())
    lines = [f"{path} is no longer in the project, and is stopped; `osvc-ha remove {path}` sets its data aside" for path in gone]
    if deployment.current is None and goal.record and (names := old_directory.list_unlocked(goal.record, orders.host)):
        lines.append(f"! `docker compose run` in {goal.record.directory} can still start {', '.join(names)} on the old data")
    return lines
