"""Leads a project from one revision to the next, or back: observe, plan, work, and observe again."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import groupby

from osvc_ha.admin.operations.undoing import interruptible
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.projects import list_members
from osvc_ha.cluster.types import Object
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ApplyError, HaError, NotConverged
from osvc_ha.project.ledger.writer import SILENCE_SECONDS, Displaced, Reader, Writer, ask_living
from osvc_ha.project.plan import head as heads
from osvc_ha.project.plan.head import Found, Head, Placing, Stage
from osvc_ha.project.plan.observed import NodeFacts, Observed
from osvc_ha.project.plan.revision import Revision
from osvc_ha.project.plan.steps import Do, Step, is_active, list_work, plan_project

from .facts import read_facts
from .working import Worker

ROUNDS = 4
EVERY = 0.3
# The agents report the effect of an order a moment after its end.
REPORT_SECONDS = 15.0
FAILOVER_SECONDS = 120.0
DIED = "its command has ended half way"


def read_nodes(project: str, head: Head, orders: Orders) -> tuple[dict[str, NodeFacts], dict[str, HaError]]:
    """Return the facts of each living node, and the errors of those that give none."""
    return ask_living(lambda peer: peer.ask(read_facts, project, head, peer.node), orders)


def plan_head(reader: Reader, nodes: dict[str, NodeFacts], orders: Orders) -> list[Step]:
    """Return the steps that a head still needs."""
    head = reader.head
    return plan_project(reader.find_revision(head.goal), reader.current, head, Observed(reader.project, orders.read(), nodes))


def _is_left_by_person(service: Object, node: str) -> bool:
    """The flag of a stopped standby does not count, because the agent removes it while the service runs elsewhere."""
    instance = service.instances[node]
    is_stopped_member = instance.stopped and not instance.up and service.topology == "flex"
    return bool(instance.provisioned) and (instance.frozen or is_stopped_member)


def describe_found(project: str, goal: Revision, orders: Orders) -> Found:
    """Return how people have left a project."""
    cluster = orders.read()
    services = [cluster.objects[path] for path in list_members(project, cluster)]
    stopped = [service.path for service in services if not is_active(service)]
    # Earlier agents freeze a service that is stopped or new. A change that starts it thaws it.
    running = (service for service in services if service.path not in stopped)
    frozen = [f"{one.path}@{node}" for one in running for node in one.instances if _is_left_by_person(one, node)]
    stores = {path: store for path, store in goal.stores.items() if path in cluster.objects}
    values = {path: {key: cluster.objects[path].env.get(key, "") for key in store.values} for path, store in stores.items()}
    return Found(stopped, frozen, (), values)


class Converger:
    """Works with a project's writer. failures: of the steps that are left."""

    def __init__(self, writer: Writer, orders: Orders) -> None:
        self.failures: list[str] = []
        self.worker = Worker(writer, orders)
        self._writer = writer
        self._orders = orders
        self._nodes: dict[str, NodeFacts] = {}

    def change(self, goal: Revision, found: Found, check: Callable[[], None], move: Callable[[Orders], Sequence[Placing]]) -> None:
        """Store a revision, and work until it counts. After a failure or a signal, work until the last one runs again, and raise.

        check: refuses when the nodes have fetched all. move: does what only this command can, and returns the data that still waits.
        """
        writer = self._writer
        with interruptible(self._orders.seconds, self._orders.say) as (hasty, _):
            self._orders.say = hasty.say
            writer.write(heads.begin_change(writer.head, writer.add_revision(goal), goal.number, found))
            hasty.say(f"{writer.project}: {goal.title} is stored")
            try:
                trying = Converger(writer, hasty)
                trying.prepare(check, move)
                trying.switch()
            except Displaced:
                raise
            except (HaError, OSError, KeyboardInterrupt) as error:
                self._take_back(str(error) or "interrupted")
                raise
        self._commit()
        self.settle()

    def prepare(self, check: Callable[[], None], move: Callable[[Orders], Sequence[Placing]]) -> None:
        """Do the part of a change that needs its command."""
        writer = self._writer
        goal = writer.find_revision(writer.head.trying)
        assert goal
        steps = [] if goal.is_end else self._observe()
        self._do([step for step in steps if step.do.is_preparation])
        check()
        if any(step.do is Do.MOVE_IN for step in steps):
            self._do([step for step in steps if step.do is Do.INSTALL_FILES])
        placings = move(self._orders) if goal.is_end or any(step.do is Do.MOVE_IN for step in steps) else ()
        self._orders.host.sleep(0)
        writer.write(heads.open_to_all(writer.head, placings))

    def switch(self) -> None:
        """Do the steps after which the new revision may count."""
        goal = self._writer.find_revision(self._writer.head.trying)
        steps: list[Step] = []
        # A node that is lost meanwhile leaves more to do, and the new version has not shown that it runs.
        for _ in range(ROUNDS if goal and not goal.is_end else 0):
            steps = [step for step in self._observe(awaited=steps) if step.do.is_switch]
            if not steps:
                return
            self._do(steps)
        if steps:
            raise NotConverged(f"not done after {ROUNDS} tries: {steps[0].line}")

    def _commit(self) -> None:
        writer = self._writer
        goal = writer.find_revision(writer.head.trying)
        assert goal
        writer.write(heads.commit_change(writer.head, goal, writer.current))

    def _take_back(self, failure: str) -> None:
        writer = self._writer
        self._orders.say(f"{failure}; taking everything back")
        writer.write(heads.give_up_change(writer.head, failure))
        self.settle()
        if self.failures:
            raise ApplyError(f"{failure}. Not everything runs as before: {'; '.join(self.failures)}")
        self._orders.say("everything runs as before")

    def resume(self) -> None:
        """Go on with a change whose command has died."""
        writer = self._writer
        if writer.head.stage is Stage.DONE:
            return
        self._orders.say(f"{writer.project}: going on with the work of a command that has ended half way")
        if writer.head.stage is Stage.TRYING:
            writer.write(heads.give_up_change(writer.head, DIED))
        elif writer.head.stage is Stage.SWITCHING:
            try:
                self._await_rest()
                self.switch()
            except Displaced:
                raise
            except HaError as error:
                self._orders.say(f"{error}; taking everything back")
                writer.write(heads.give_up_change(writer.head, str(error)))
            else:
                self._commit()
        self.settle()

    def settle(self) -> list[Step]:
        """Do all that can be done for the revision that counts, and return what is left. A step that fails holds up no other."""
        writer = self._writer
        if writer.head.stage is Stage.RETURNING:
            self._await_rest()
        tries: dict[tuple[Do, str, str], int] = {}
        steps = self._observe()
        for _ in range(ROUNDS):
            todo = [step for step in list_work(steps) if tries.get(_identify(step), 0) < 2]
            if not todo:
                break
            self.failures = self._try_each(todo)
            tries.update({_identify(step): tries.get(_identify(step), 0) + 1 for step in todo})
            steps = self._observe(awaited=[] if self.failures else todo)
        left = list_work(steps)
        self.failures = (self.failures or [f"not done: {step.line}" for step in left]) if left else []
        unfinished = {*self._orders.read().nodes} - self._nodes.keys() | {step.node for step in left if step.node}
        ended = heads.end_work(writer.head, unfinished)
        if ended != writer.head:
            writer.write(ended)
        return steps

    def _try_each(self, steps: Sequence[Step]) -> list[str]:
        failures: list[str] = []
        for do, same in groupby(steps, lambda step: step.do.phase):
            # What removes data or copies waits for all that comes before it.
            if failures and do in (Do.PURGE, Do.ERASE):
                continue
            try:
                self._do(list(same))
            except Displaced:
                raise
            except HaError as error:
                self._orders.say(f"! {error}")
                failures.append(str(error))
        return failures

    def _do(self, steps: Sequence[Step]) -> None:
        for _, same in groupby(list_work(list(steps)), lambda step: step.do.phase):
            self._writer.check_turn()
            self.worker.do_steps(list(same))

    def _observe(self, awaited: Sequence[Step] = ()) -> list[Step]:
        """Return the plan. awaited: steps that were just done."""
        orders = self._orders
        writer = self._writer
        errors: dict[str, HaError] = {}

        def have_answered() -> bool:
            nonlocal errors
            self._nodes, errors = read_nodes(writer.project, writer.head, orders)
            return not any(isinstance(error, Unreached) for error in errors.values())

        if not have_answered():
            orders.say(f"waiting for {' and '.join(errors)} to answer, or to count as down")
            orders.host.wait(have_answered, SILENCE_SECONDS, 1.0)
        if errors and writer.head.trying:
            raise NotConverged("; ".join(map(str, errors.values())))
        # A node that has just returned may lack the head.
        writer.spread_head(self._nodes)
        done = set(map(_identify, awaited))
        if done:
            orders.host.wait(lambda: done.isdisjoint(map(_identify, plan_head(writer, self._nodes, orders))), REPORT_SECONDS, EVERY)
        return plan_head(writer, self._nodes, orders)

    def _await_rest(self) -> None:
        """A lost node may be why a change has ended, and the agents are moving its services then."""
        orders = self._orders

        def list_busy() -> list[str]:
            cluster = orders.read()
            services = (cluster.objects[path] for path in list_members(self._writer.project, cluster))
            return [
                one.path for one in services if any(own.state.endswith("ing") or own.state == "ready" for own in one.instances.values())
            ]

        self._observe()
        if busy := list_busy():
            orders.say(f"waiting until the agents have ended their work on {', '.join(busy)}")
            orders.host.wait(lambda: not list_busy(), min(orders.seconds, FAILOVER_SECONDS), EVERY)


def _identify(step: Step) -> tuple[Do, str, str]:
    return step.do, step.path, step.node
