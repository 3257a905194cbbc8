"""Summarises an install in a few sentences, with the number of links per directory. Pure."""

from __future__ import annotations

from collections import Counter
from pathlib import PurePath
from typing import Dict, Tuple

from osvc_ha.install.state import Places
from osvc_ha.planner.types import Plan, Step

DONE = {"link": "linked", "unlink": "removed"}
TOLD: Dict[str, str] = {
    "hook": "wrote {on} in the cluster's config; with it the agents wake the followers",
    "hook-rejoin": "wrote {on} in the cluster's config; with it a majority comes back by itself after a blackout",
    "unhook": "removed {on} from the cluster's config",
    "label": "set {on}={value}, which tells the other nodes the version here",
    "unlabel": "removed {on}",
    "executable": "made {on} executable",
}


def summary(steps: Plan, places: Places) -> Tuple[str, ...]:
    """One sentence per kind of step, in the order of the steps."""
    counted = Counter(_of(step, places) for step in steps)
    return tuple(words.format(count=count, s="" if count == 1 else "s") for words, count in counted.items())


def _of(step: Step, places: Places) -> str:
    if step.do in TOLD:
        return TOLD[step.do].format(on=step.on, value=dict(step.args).get("value", ""))
    ours = PurePath(step.on).is_relative_to(places.stable) or PurePath(step.on) == places.command
    what, where = ("program, hooks, templates and manual", places.stable) if ours else ("drivers for agent 2.1", places.agent_root)
    return f"{DONE[step.do]} {what} {'in' if step.do == 'link' else 'from'} {where} ({{count}} link{{s}})"
