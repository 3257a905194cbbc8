"""osvc-ha plan and apply: show the steps with their reasons, or take them."""

from __future__ import annotations

import contextlib

import click

from osvc_ha.planner.reconcile import look, reconcile
from osvc_ha.planner.types import Step
from osvc_ha.plugins.terminal import options, shape

# osvc-ha plan: show steps and reasons without changing anything.


@options.one_system
def plan(asked: options.Asked) -> None:
    """Show the steps that SYSTEM would take on this node, with reasons. Changes nothing.

    \b
    osvc-ha plan haproxy
    osvc-ha plan redis stop
    osvc-ha plan redis stop --service prod/svc/redis
    """
    outcome = look(asked.system, asked.config, asked.cluster, asked.verb, asked.host)
    steps = [step.public() for step in outcome.steps]
    document = {"system": asked.system.name, "verb": asked.verb.value, "steps": steps, "notes": list(outcome.notes)}
    lines = [f"{number}. {step.line}" for number, step in enumerate(outcome.steps, 1)]
    shape.show(asked.form, document, [*(lines or ["nothing to do"]), *(f"! {note}" for note in outcome.notes)])


# osvc-ha apply: take the steps that plan shows.


@options.one_system
def apply(asked: options.Asked) -> None:
    """Take the steps that `osvc-ha plan` shows. Prints each step before it is taken, and warnings at the end.

    \b
    osvc-ha apply haproxy start
    osvc-ha apply redis stop --service prod/svc/redis
    """

    def report(step: Step) -> None:
        # If the reader closes the pipe (`| head`), the remaining steps still have to be taken.
        with contextlib.suppress(BrokenPipeError):
            if asked.form == "text":
                click.echo(step.line)

    outcome = reconcile(asked.system, asked.config, asked.cluster, asked.verb, asked.host, report)
    done = [step.public() for step in outcome.steps]
    document = {"system": asked.system.name, "verb": asked.verb.value, "done": done, "notes": list(outcome.notes)}
    shape.show(asked.form, document, ["converged" if done else "nothing to do", *(f"! {note}" for note in outcome.notes)])
