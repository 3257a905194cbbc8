"""osvc-ha install: what osvc_ha needs on a node besides its package."""

from __future__ import annotations

import importlib.util
import os
from dataclasses import replace
from typing import Any

import click

from osvc_ha import __version__
from osvc_ha.admin import install
from osvc_ha.admin.install import firewall, guarding, migrating, node_process
from osvc_ha.admin.install.plan import summarise_steps
from osvc_ha.agents.feed import local_name
from osvc_ha.host import Host
from osvc_ha.machine import extras
from osvc_ha.planner.errors import ConfigError, NotConverged
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.plugins.terminal import shape


@click.command()
@click.option("--dry-run", "check", is_flag=True, help="Only show what would be done. Exit code 6 if there is something.")
@click.option("--uninstall", "gone", is_flag=True, help="Remove everything that an install has created.")
@shape.output
@click.pass_context
def command(ctx: click.Context, check: bool, gone: bool, form: str) -> None:
    """Link hooks, templates, the program and (for agent 2.1) drivers to where the agent looks for them, and configure the agent.

    \b
    osvc-ha install --dry-run
    osvc-ha install
    osvc-ha install --uninstall

    Run it on each node, because the agents do not copy these files. It may be repeated. docs/install.md lists what is
    installed where.

    Exit code: 0 done or nothing to do, 6 with --dry-run there is something to do, or a file is in the way, 5 a step failed.
    """
    if os.geteuid() != 0:
        raise ConfigError("only root can read the agent's config and write to /usr/share; use sudo")
    node = install.find_node(Host())
    # First of all, so that a node of a newer release is refused unchanged.
    due = [] if gone else migrating.list_due(migrating.list_migrations(), node.host)
    answer = _uninstall(node, check) if gone else _install(node, check)
    of_firewall = tuple(firewall.plan_steps(gone, node.host)) if node.agent else ()
    for step in () if check else of_firewall:
        firewall.take_step(step, node.host)
    # Last, when no node process of an earlier release is left to write the earlier form again.
    migrated = migrating.run_migrations(due, bool(node.agent), check, node.host)
    if gone and not check:
        migrating.forget_migrations(node.host)
    answer = replace(answer, steps=(*answer.steps, *of_firewall, *migrated.steps), notes=(*answer.notes, *migrated.waiting))
    code = NotConverged.exit_code if answer.silent or answer.broken or (answer.foreign and not gone) or (check and answer.steps) else 0
    steps = [step.line for step in answer.steps] if check else summarise_steps(answer.steps, node.places)
    lines = (*steps, *_lines(node, answer, check, gone))
    shape.show(form, _document(node, answer), [f"{local_name()}: {line}" for line in lines])
    ctx.exit(code)


def _change_links(node: install.Node, gone: bool, check: bool) -> install.Answer:
    return install.look(node, gone) if check else install.carry_out(node, gone, lambda _: None)


def _install(node: install.Node, check: bool) -> install.Answer:
    answer = _change_links(node, False, check)
    if node.om is None:
        return answer
    guarded = guarding.add_guard(node.om, answer.silent, check, node.host)
    return replace(answer, steps=(*answer.steps, *guarded.steps), notes=(*answer.notes, *guarded.notes))


def _uninstall(node: install.Node, check: bool) -> install.Answer:
    if node.om is None:
        return _change_links(node, True, check)
    before = guarding.prepare_removal(node.om, check, node.host)
    # While the links exist, because they tell whether the process has a guard.
    of_process = tuple(node_process.plan_steps(True, node.host))
    answer = _change_links(node, True, check)
    after = guarding.end_guard(of_process, node.om, check, node.host)
    return replace(answer, steps=(*before, *answer.steps, *after.steps), notes=(*answer.notes, *after.notes))


def _document(node: install.Node, answer: install.Answer) -> dict[str, Any]:
    return {
        "node": local_name(),
        "agent": node.agent,
        "version": __version__,
        "program": str(node.places.program),
        "steps": [step.public() for step in answer.steps],
        "foreign": list(answer.foreign),
        "drivers": answer.drivers,
        "notes": list(answer.notes),
    }


def _lines(node: install.Node, answer: install.Answer, check: bool, gone: bool) -> list[str]:
    agent = f"agent {node.agent}" if node.agent else "no agent"
    count = len(answer.steps)
    done = f"{count} to do" if check and count else "done" if count else "nothing to do"
    state = f"osvc_ha {__version__}, {agent}: {done}" + ("" if check or gone else "; run it on the other nodes too")
    return [*answer.foreign, *answer.broken, *answer.notes, *([] if gone else _extras()), state]


def _extras() -> list[str]:
    """Return a hint about systems with missing packages. It is given now because a service that needs them may come later."""
    lacking = [
        system for system in SYSTEMS if any(importlib.util.find_spec(package) is None for package in load_system(system).requires.packages)
    ]
    if not lacking:
        return []
    return [f"services of {' or '.join(lacking)} need more packages on this node: {extras.command(*lacking)}"]
