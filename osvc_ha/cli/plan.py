"""osvc-ha plan: show steps and reasons without changing anything."""

from __future__ import annotations

from osvc_ha.cli import options, shape
from osvc_ha.planner.reconcile import look


@options.one_system
def command(asked: options.Asked) -> None:
    """Show the steps that SYSTEM would take on this node, with reasons. Changes nothing.

    \b
    osvc-ha plan haproxy
    osvc-ha plan redis stop
    osvc-ha plan redis stop --service prod/svc/redis
    """
    outcome = look(asked.system, asked.config, asked.cluster, asked.verb, asked.host)
    steps = [step.public() for step in outcome.steps]
    document = {"system": asked.system.name, "verb": asked.verb.value, "steps": steps, "notes": list(outcome.notes)}
    lines = [f"{number}. {step.do} {step.on}: {step.why}" for number, step in enumerate(outcome.steps, 1)]
    shape.show(asked.form, document, [*(lines or ["nothing to do"]), *(f"! {note}" for note in outcome.notes)])
