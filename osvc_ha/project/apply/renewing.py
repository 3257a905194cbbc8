"""Finds the files for an update, wherever it is typed, and makes the revisions of `update` and `rollback`."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import list_imported, read_namespace
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.ledger.watching import plan_here
from osvc_ha.project.ledger.writer import Reader, Writer
from osvc_ha.project.plan.head import Stage
from osvc_ha.project.plan.record import Record
from osvc_ha.project.plan.revision import Revision
from osvc_ha.project.plan.rolling_back import write_rollback
from osvc_ha.project.plan.steps import Do, Step, list_work
from osvc_ha.project.translate.earlier_imports import refuse_earlier_import
from osvc_ha.project.translate.services import refuse_unreplicated

from . import importing, output, reading, sources, trees
from .changing import Outcome, preview_revision, read_current
from .migrating import describe_before
from .sources import Source


def require_record(project: str, current: Revision | None) -> Record:
    """Return the record of a project that runs. ConfigError without one."""
    if current and current.is_end:
        raise ConfigError(f"{project}: has left the cluster; `osvc-ha status {project}` says what is left of it")
    if current is None or current.record is None:
        raise ConfigError(f"{project}: the cluster does not know its Compose files; run `osvc-ha import compose --yes` in its directory")
    return current.record


def _has_directory(record: Record) -> bool:
    return all(map(os.path.exists, record.compose_files[:1]))


def choose_node(project: str, current: Revision, here: bool, orders: Orders) -> str:
    """Return the node whose files an update takes. UnsafePlan if this node has others, which may be older."""
    record = require_record(project, current)
    if here or current.source == orders.local:
        return orders.local
    if other := sources.list_other_files(record) if _has_directory(record) else ():
        origin = f"on {current.source}" if current.source else "in another directory"
        remedy = "add --here if it is newer, or --from with the directory that has the newest files"
        raise UnsafePlan(f"{other[0]} differs from revision {current.number}, whose files were {origin}; {remedy}")
    return current.source or orders.local


@contextmanager
def open_source(
    project: str, current: Revision, directory: str | None, accept: Sequence[str], pull: bool, orders: Orders
) -> Iterator[Source]:
    """Yield the project from that directory, else from its own on this node, else from the files of the revision."""
    record = require_record(project, current)
    host = orders.host
    cluster = orders.read()
    with ExitStack() as held:
        if directory:
            source = sources.read_elsewhere(record, directory, host)
        elif _has_directory(record):
            own = output.read_choices(Path(record.folder), host)
            os.chdir(record.directory)
            own = sources.drop_stale_host_names(own if own.files else sources.read_stored_choices(record), Path(record.folder))
            source = sources.read_in_place(own, Path(record.folder), host)
            for name in _list_unread_files(source):
                orders.say(f"! Compose would also read {name}, and {project} does not; `osvc-ha import compose FILE...` names its files")
        else:
            orders.say(
                f"{orders.local} has no {record.directory}, so the files are those of revision {current.number}; --from takes others"
            )
            moves = held.enter_context(sources.unpack_record(project, record, _list_trees(project, current), host))
            source = sources.read_moved(record, sources.read_stored_choices(record), moves, host)
        choices = source.choices._replace(accept=tuple(dict.fromkeys((*source.choices.accept, *accept))))
        if choices.home not in cluster.nodes:
            # That node was replaced, and what stayed on it is lost.
            choices = choices._replace(home=orders.local)
        refuse_earlier_import(project, choices, [cluster.object(path) for path in list_imported(project, cluster)])
        if pull:
            orders.say("pulling the images")
            files = [Path(source.locate(str(file))) for file in sources.list_files(choices, source.folder)]
            reading.run_compose(files, choices.profile, ("pull", "--ignore-buildable"), LONGEST, host)
        yield source._replace(choices=choices)


def _list_unread_files(source: Source) -> list[str]:
    """Return the files that a plain `docker compose up` would add to those of the import, such as a new override."""
    own = {file.resolve() for file in sources.list_files(source.choices, source.folder)}
    usual: list[str] = []
    with suppress(ConfigError):
        usual = reading.usual_files()
    unread = [name for name in usual if Path(name).resolve() not in own]
    return unread if len(unread) < len(usual) else []


def _list_trees(project: str, current: Revision) -> dict[str, Path]:
    own = (tree for service in current.services.values() for tree in service.files.trees if tree.source.startswith("/"))
    copies = {tree.source: trees.locate_tree(project, tree.sum) for tree in own if tree.sum}
    return {source: copy for source, copy in copies.items() if copy.exists()}


def refuse_others(only: str, steps: Sequence[Step]) -> None:
    """Raise UnsafePlan if one service is named, and others would change too."""
    changing = (Do.CREATE, Do.REPLACE, Do.STOP, Do.STOP_REST, Do.RENEW_STORE)
    if only and (others := sorted({step.path for step in steps if step.do in changing} - {only})):
        raise UnsafePlan(f"{', '.join(others)} would change too; run `osvc-ha update {read_namespace(only)}`")


def is_at_rest(reader: Reader, orders: Orders) -> bool:
    """Has a project nothing to do that this node would know of?"""
    head = reader.head
    is_known = bool(head.last) and head.stage is Stage.DONE and reader.is_spread
    return is_known and not list_work(plan_here(reader.project, orders.read(), orders.host))


def update_project(source: Source, seen: Revision, writer: Writer, backup: bool | None, orders: Orders) -> Outcome:
    """Make a source the next revision. seen: the one that counted when the source was chosen."""
    current = writer.current
    if current is None or current.number != seen.number:
        raise UnsafePlan(f"{writer.project} has got another revision meanwhile, so nothing was changed; repeat this command")
    deployment = importing.describe_deployment(source, current, orders)
    if not source.moves:
        output.write(deployment.result, deployment.result.choices, source.folder, False, orders.host)
    return importing.deploy_project(deployment, writer, backup)


def preview_rollback(reader: Reader, only: str, orders: Orders) -> tuple[Revision, list[Step]]:
    """Return the revision of a rollback, and its steps. only: the one service to change, or ""."""
    project = reader.project
    current = read_current(reader, orders)
    cluster = orders.read()
    for path in list_imported(project, cluster):
        refuse_unreplicated(cluster.objects[path])
    before = describe_before(project, current, orders) if current and not reader.head.last else reader.find_revision(reader.head.before)
    goal = write_rollback(project, current, before, only, reader.head.last + 1, orders.host.now())
    return goal, preview_revision(reader, goal, current, orders)
