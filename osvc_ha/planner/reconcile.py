"""Bring the world into the desired state: observe, plan, guard, apply, and observe again. Nothing else calls these in order."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from .errors import ApplyError, HaError, NotConverged, ObserveError
from .guard import refuse_beyond
from .types import Facts, Follows, Plan, Status, Step, System, Verb

if TYPE_CHECKING:
    from osvc_ha.cluster.types import Cluster
    from osvc_ha.host import Host

    from .expiry import Certificate

Report = Callable[[Step], None]
AGAIN_SECONDS = 0.25
LONGEST_REST = 1.0


@dataclass(frozen=True)
class Outcome:
    """Holds the result of a verb. steps: what was done, or would be, in order. notes: warnings for the operator.

    actual: the state at the last check, for ``judge``; None when there was no check.
    """

    verb: Verb
    steps: Plan
    notes: tuple[str, ...] = ()
    actual: Any = field(default=None, compare=False, repr=False)


@dataclass(frozen=True)
class Health:
    """A status, the warnings that explain it, and the facts. certificates: for the metrics."""

    status: Status
    lines: tuple[str, ...] = ()
    facts: Facts = ()
    certificates: tuple[Certificate, ...] = field(default=(), compare=False, repr=False)

    def public(self) -> dict[str, object]:
        """Return the fields that ``--format json`` prints."""
        return {"status": self.status.value, "messages": list(self.lines), "facts": [list(fact) for fact in self.facts]}

    def through(self, change: Callable[[str], str]) -> Health:
        """Return the same status, with each line and each fact's value changed."""
        return Health(self.status, tuple(map(change, self.lines)), tuple((name, change(value)) for name, value in self.facts))


def rest_after(looked: float, least: float) -> float:
    """Seconds between two checks of a wait. A slow check means a busy machine, whose servers need the CPU more than the next check does."""
    return max(least, min(LONGEST_REST, 3 * looked))


def silent(step: Step) -> None:
    """Report nothing."""


def reconcile(system: System[Any, Any, Any], config: Any, cluster: Cluster, verb: Verb, host: Host, report: Report = silent) -> Outcome:
    """Do what the verb asks for. HaError when that fails; ``report`` has been called for each step that was begun.

    A failed step raises ApplyError, after the steps marked ``always`` have run. When all steps succeeded, the state is read
    again, and steps that are still needed raise NotConverged. A wait with ``patience`` begins again instead: a server may leave the
    awaited state a moment after it has reached it. Steps for others (``theirs``) are reported and not done.
    """
    if system.execution.stepwise:
        return _step_by_step(system, config, cluster, verb, host, report)
    left = look(system, config, cluster, verb, host)
    steps = undone = _ours(left.steps)
    carry_out = one_by_one if system.execution.apply_all is None else _together
    give_up: float | None = None
    while undone:
        failure = carry_out(system, config, undone, host, report)
        if failure is not None:
            raise failure
        left = look(system, config, cluster, verb, host)
        undone = _ours(left.steps)
        if undone:
            give_up = give_up or host.monotonic() + min(step.patience for step in undone)
            if host.monotonic() >= give_up or not all(step.patience for step in undone):
                raise NotConverged(f"{system.name} {verb.value}: still to do: " + "; ".join(step.why for step in undone))
            host.sleep(AGAIN_SECONDS)
    for step in left.steps:
        report(step)
    return Outcome(verb, steps, left.notes, left.actual)


def _step_by_step(system: System[Any, Any, Any], config: Any, cluster: Cluster, verb: Verb, host: Host, report: Report) -> Outcome:
    """Check, act, and check again until nothing is left. It ends, because a step may come again only within its ``patience``."""
    begun: dict[tuple[str, str], float] = {}
    done: list[Step] = []
    failure: HaError | None = None

    def begin(step: Step) -> None:
        begun.setdefault((step.do, step.on), host.monotonic())
        if step not in done:
            done.append(step)
            report(step)

    while True:
        began = host.monotonic()
        left = look(system, config, cluster, verb, host)
        steps = _ours(left.steps)
        looked = host.monotonic() - began
        if not steps:
            break
        again = [step for step in steps if (step.do, step.on) in begun]
        for step in again:
            if not step.patience:
                raise NotConverged(f"{system.name} {verb.value}: still to do: {step.why}")
            if host.monotonic() - begun[step.do, step.on] > step.patience:
                raise failure or ApplyError(f"{system.name} {verb.value}: timed out after {step.patience:g} s: {step.why}")
        failure = one_by_one(system, config, steps, host, begin)
        if failure is not None and not all(step.patience for step in steps):
            raise failure
        if again:
            host.sleep(rest_after(looked, AGAIN_SECONDS))
    for step in left.steps:
        report(step)
    return Outcome(verb, tuple(done), left.notes, left.actual)


def _ours(plan: Plan) -> Plan:
    return tuple(step for step in plan if not step.theirs)


def look(system: System[Any, Any, Any], config: Any, cluster: Cluster, verb: Verb, host: Host) -> Outcome:
    """Return what ``reconcile`` would do now. Changes nothing."""
    if (verb is Verb.FOLLOW and system.follows is Follows.NOTHING) or (verb is Verb.TAKEOVER and not system.failover.takes_over):
        return Outcome(verb, ())
    actual = system.observe(config, cluster, host)
    desired = system.desired(config, cluster, verb)
    plan = system.plan(actual, desired)
    refuse_beyond(system.follows, verb, plan)
    system.guard(actual, desired, plan)
    return Outcome(verb, plan, system.reporting.notes(actual, desired), actual)


def one_by_one(system: System[Any, Any, Any], config: Any, plan: Plan, host: Host, report: Report) -> HaError | None:
    """Do the steps in their order. After the first failure, which is the result, only those marked ``always``."""
    failure: HaError | None = None
    for step in plan:
        if failure is not None and not step.always:
            continue
        report(step)
        try:
            system.apply(config, step, host)
        except HaError as error:
            failure = failure or ApplyError(f"{system.name}: {step.do} {step.on}: {error}")
    return failure


def _together(system: System[Any, Any, Any], config: Any, plan: Plan, host: Host, report: Report) -> HaError | None:
    assert system.execution.apply_all is not None
    for step in plan:
        report(step)
    try:
        system.execution.apply_all(config, plan, host)
    except HaError as error:
        return ApplyError(f"{system.name}: {error}")
    return None


def status(system: System[Any, Any, Any], config: Any, cluster: Cluster, host: Host) -> Health:
    """Return the status now. A state that cannot be read is undef, not down: for "down" an agent skips the stop, and so the demotion."""
    try:
        return judge(system, config, cluster, system.observe(config, cluster, host))
    except ObserveError as error:
        return Health(Status.UNDEF, (str(error),))


def judge(system: System[Any, Any, Any], config: Any, cluster: Cluster, actual: Any) -> Health:
    """Status is the plan: up when START has nothing to do, down when STOP has nothing to do."""
    desired = system.desired(config, cluster, Verb.START)
    start = system.plan(actual, desired)
    if not start:
        return Health(Status.UP, system.reporting.notes(actual, desired), system.reporting.facts(actual, desired))
    if not system.plan(actual, system.desired(config, cluster, Verb.STOP)):
        # If a start would be refused, the reason explains why the resource stays down.
        return Health(Status.DOWN, tuple(step.why for step in start if step.do == "resolve"), system.reporting.facts(actual, desired))
    lines = tuple(dict.fromkeys((*(step.why for step in start), *system.reporting.notes(actual, desired))))
    return Health(Status.WARN, lines, system.reporting.facts(actual, desired))
