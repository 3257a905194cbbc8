"""What all commands that change a project begin with, and the work that a node does by itself."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from osvc_ha.admin.operations.obstacles import find_unreached
from osvc_ha.agents.orders import Orders, refuse_unready
from osvc_ha.cluster.projects import list_imported
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError, NotConverged, UnsafePlan
from osvc_ha.project.ledger import files
from osvc_ha.project.ledger.gate import locate_confirmation
from osvc_ha.project.ledger.writer import Busy, Reader, Writer, await_answers, claim_project
from osvc_ha.project.plan.head import Stage
from osvc_ha.project.plan.observed import Observed
from osvc_ha.project.plan.revision import Revision
from osvc_ha.project.plan.steps import Do, Step, list_work, plan_project, preview_head

from . import removal, supplying
from .converging import Converger, describe_found, plan_head, read_nodes
from .migrating import describe_running, migrate_project

# A preview leaves out what only keeps house.
UNSHOWN = (Do.STORE_KEYS, Do.FETCH, Do.THAW, Do.TIDY, Do.PROVISION)


class Outcome(NamedTuple):
    """Describes the end of a command. revision: the number of the one that counts. failures: what the nodes go on trying.

    left: the data of a project that has left the cluster.
    """

    lines: Sequence[str]
    revision: int = 0
    failures: Sequence[str] = ()
    left: Sequence[removal.Left] = ()


def make_whole_orders(seconds: float, say: Callable[[str], None]) -> Orders:
    """Return orders for a service without revisions, which no node could catch up with: each node has to be up, and to answer."""
    orders = Orders(seconds, say, Host())
    refuse_unready(orders.read())
    if unreached := find_unreached(orders):
        raise UnsafePlan(f"nothing was changed: {'. '.join(unreached)}")
    return orders


@contextmanager
def open_change(project: str, orders: Orders) -> Iterator[Writer]:
    """Yield the writer of a project on which no earlier command has left work."""
    refuse_unready(orders.read(), only_living=True)
    with claim_project(project, orders) as writer:
        await_answers(writer, orders)
        migrate_project(writer, orders)
        is_done = writer.head.stage is Stage.DONE
        resume_change(writer, orders)
        current = writer.current
        if is_done and current and current.is_end:
            Converger(writer, orders).settle()
        yield writer


def resume_change(writer: Writer, orders: Orders) -> None:
    """Finish what a dead command has left."""
    Converger(writer, orders).resume()


def read_current(reader: Reader, orders: Orders) -> Revision | None:
    """Return the revision that counts, for a preview. A project of an earlier release may have none yet."""
    if not reader.head.last and list_imported(reader.project, orders.read()):
        return describe_running(reader.project, orders)
    return reader.current


def refuse_unfinished_end(project: str, current: Revision | None, orders: Orders) -> None:
    """Raise UnsafePlan while a removed project still has services. A node that was down has its old data, and would serve it."""
    if current and current.is_end:
        absent = " and ".join(sorted(orders.read().nodes.keys() - {*orders.read().alive()})) or "each node"
        raise UnsafePlan(f"{project} is not removed from {absent} yet; see `osvc-ha status {project}`, or choose another name")


def preview_revision(reader: Reader, goal: Revision, current: Revision | None, orders: Orders) -> list[Step]:
    """Return the steps of a new revision that a person would notice."""
    observed = Observed(reader.project, orders.read(), {})
    steps = plan_project(goal, current, preview_head(reader.head, goal.number), observed)
    created = {step.path for step in steps if step.do is Do.CREATE}
    return [step for step in steps if step.do not in UNSHOWN and not (step.do is Do.START and step.path in created)]


def describe_outcome(writer: Writer, converger: Converger, orders: Orders) -> Outcome:
    """Return what a person has to know after a change."""
    worker = converger.worker
    current = writer.current
    lines = [*worker.notes, *removal.describe_data(removal.measure_data(sorted({*worker.aside}), orders), "keeps")]
    lines += (f"! {step.line}" for step in plan_head(writer, {}, orders) if step.do is Do.WAIT)
    if current and not current.is_end:
        cluster = orders.read()
        lines += (f"! {node} is down, and catches up when it returns" for node in sorted(cluster.nodes.keys() - {*cluster.alive()}))
    return Outcome(lines, current.number if current else 0, converger.failures, worker.left)


def run_revision(goal: Revision, writer: Writer, orders: Orders) -> Outcome:
    """Store a revision that needs nothing of this node, and work until it counts."""
    converger = Converger(writer, orders)
    converger.change(goal, describe_found(writer.project, goal, orders), lambda: None, lambda hasty: ())
    return describe_outcome(writer, converger, orders)


def raise_failures(project: str, outcome: Outcome) -> None:
    """Raise NotConverged if steps are left."""
    if outcome.failures:
        raise NotConverged(f"{'; '.join(outcome.failures)}. `osvc-ha status {project}` shows what the nodes still try")


def catch_up_here(project: str, orders: Orders) -> Reader:
    """Learn a project's head, and prepare this node for it. That changes no service, so it needs no turn."""
    host = orders.host
    try:
        reader = Reader(project, orders)
        reader.learn_head()
    finally:
        # A start must not wait for ssh each time. The agent's own copy of the config keeps it from going far wrong.
        host.replace(locate_confirmation(project), "")
    head = reader.head
    name = head.trying if head.stage is Stage.SWITCHING else head.current
    if name and files.read_vote(project, host).head == head:
        try:
            supplying.fetch_revision(host, project, name)
        finally:
            if not reader.busy_node and not files.is_writing(project, host):
                supplying.install_revision(host, project, name)
    return reader


def catch_up(project: str, orders: Orders) -> None:
    """Do whatever a project needs, unless a command does. HaError if steps are left."""
    try:
        reader = catch_up_here(project, orders)
    except HaError as error:
        orders.say(f"! {error}")
        reader = Reader(project, orders)
    head = reader.head
    is_at_rest = head.last and head.stage is Stage.DONE and not head.absent and reader.is_spread
    if is_at_rest and not list_work(plan_head(reader, read_nodes(project, head, orders)[0], orders)):
        return
    try:
        with claim_project(project, orders, 0) as writer:
            migrate_project(writer, orders)
            converger = Converger(writer, orders)
            if writer.head.stage is not Stage.DONE:
                converger.resume()
            elif writer.head.last:
                converger.settle()
    except Busy as busy:
        orders.say(str(busy))
        return
    raise_failures(project, Outcome((), failures=converger.failures))
