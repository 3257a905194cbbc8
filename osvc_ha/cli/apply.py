"""osvc-ha apply: take the steps that plan shows."""

from __future__ import annotations

import contextlib

import click

from osvc_ha.cli import options, shape
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Step


@options.one_system
def command(asked: options.Asked) -> None:
    """Take the steps that `osvc-ha plan` shows. Prints each step before it is taken, and warnings at the end.

    \b
    osvc-ha apply haproxy start
    osvc-ha apply redis stop --service prod/svc/redis
    """

    def report(step: Step) -> None:
        # If the reader closes the pipe (`| head`), the remaining steps still have to be taken.
        with contextlib.suppress(BrokenPipeError):
            if asked.form == "text":
                click.echo(f"{step.do} {step.on}: {step.why}")

    outcome = reconcile(asked.system, asked.config, asked.cluster, asked.verb, asked.host, report)
    done = [step.public() for step in outcome.steps]
    document = {"system": asked.system.name, "verb": asked.verb.value, "done": done, "notes": list(outcome.notes)}
    shape.show(asked.form, document, ["converged" if done else "nothing to do", *(f"! {note}" for note in outcome.notes)])
