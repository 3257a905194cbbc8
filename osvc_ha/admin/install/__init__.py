"""Installs osvc_ha's hooks, templates and drivers on a node: observe, plan, apply, observe again.

places.py has the paths, plan.py decides (pure), client.py reads and writes. guarding.py adds the guard.
docs/install.md lists what is installed where.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha import __version__
from osvc_ha.admin.install import client, drivers
from osvc_ha.admin.install.places import AgentPython, find_agent_python, find_places, refuse_closed_python
from osvc_ha.admin.install.plan import describe_foreign_files, desired, desired_gone, list_notes, plan
from osvc_ha.admin.install.state import Actual, Desired, Places
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.om import Om, find_om
from osvc_ha.agents.sockets import find_agent, local_name
from osvc_ha.cluster.types import full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.types import Plan, Step

__all__ = ["Answer", "Node", "carry_out", "driver_state", "find_node", "links_to_make", "look"]


@dataclass(frozen=True)
class Node:
    """This machine: its paths, its agent's ``om``, and agent 2.1's Python."""

    places: Places
    om: Om | None
    python: AgentPython | None
    host: Host

    @property
    def agent(self) -> str:
        """The agent's version as `install` prints it: 2.1, 3, or "" for none."""
        return self.om.version if self.om else ""


@dataclass(frozen=True)
class Answer:
    """The result. steps: to do, or done. foreign: files in the way. drivers: driver -> agent 2.1's import error, "" if it has none.

    silent: the agent does not answer.
    """

    steps: Plan
    foreign: tuple[str, ...]
    drivers: dict[str, str]
    notes: tuple[str, ...] = ()
    silent: bool = False

    @property
    def broken(self) -> tuple[str, ...]:
        """Drivers that agent 2.1 cannot import. It would silently drop their resources."""
        return tuple(f"{name}: agent 2.1 cannot import it: {error}" for name, error in self.drivers.items() if error)


def find_node(host: Host) -> Node:
    """Find the agent and all paths. HaError when the agent cannot be identified."""
    python = find_agent_python(host)
    om = find_om(host, python.root)
    places = find_places()
    if om is None or om.version != "2.1":
        return Node(replace(places, drivers={}), om, None, host)
    return Node(replace(places, agent_root=python.root), om, python, host)


def look(node: Node, gone: bool) -> Answer:
    """Return the steps to do, without doing them. gone: for an uninstall. May raise ObserveError."""
    wanted = _choose_desired(node, gone)
    actual = _observe(node, wanted)
    return _make_answer(node, wanted, actual, plan(actual, wanted, node.places))


def carry_out(node: Node, gone: bool, report: Callable[[Step], None]) -> Answer:
    """Do the steps; the answer lists them. ApplyError names the step that failed; earlier ones stay done."""
    if not gone:
        refuse_closed_python(Path(sys.executable), node.host)
    wanted = _choose_desired(node, gone)
    actual = _observe(node, wanted)
    todo = plan(actual, wanted, node.places)
    files = tuple(step for step in todo if step.do in client.FILES)
    if files and not gone:
        # The import of the drivers can only be tested now. The label tells the other nodes the result.
        _take_steps(files, node, report)
        actual = replace(actual, drivers=_find_import_errors(node))
        reported = tuple(step for step in plan(actual, wanted, node.places) if step.do not in client.FILES)
        _take_steps(reported, node, report)
        todo = (*files, *reported)
    else:
        _take_steps(todo, node, report)
    if any(step.do == "label" for step in todo) or files:
        # pip syncs nothing, and a program that a power cut has emptied would leave this node frozen. A new version changes only the label.
        os.sync()
    after = replace(client.observe(node.places, node.om, node.host), drivers=actual.drivers)
    left = plan(after, wanted, node.places)
    if left:
        raise ApplyError("steps are still needed after the install: " + "; ".join(step.line for step in left))
    return _make_answer(node, wanted, after, todo)


def _take_steps(steps: Plan, node: Node, report: Callable[[Step], None]) -> None:
    for step in steps:
        report(step)
        try:
            client.apply(step, node.places, node.om)
        except HaError as error:
            raise ApplyError(f"{step.do} {step.on}: {error}") from error


def _choose_desired(node: Node, gone: bool) -> Desired:
    return desired_gone(node.places) if gone else desired(node.places, node.agent, __version__)


def _observe(node: Node, wanted: Desired) -> Actual:
    actual = client.observe(node.places, node.om, node.host)
    # Drivers can only be imported after their links exist.
    ready = not wanted.gone and not any(step.do == "link" for step in plan(actual, wanted, node.places))
    return replace(actual, drivers=_find_import_errors(node)) if ready else actual


def _find_import_errors(node: Node) -> dict[str, str]:
    return drivers.find_import_errors(node.python, node.places.drivers, node.host) if node.python else {}


def _make_answer(node: Node, wanted: Desired, actual: Actual, steps: Plan) -> Answer:
    reported = list_notes(actual, wanted)
    old_daemon = None if wanted.gone else _describe_old_daemon(node)
    if old_daemon:
        reported += (old_daemon,)
    return Answer(steps, describe_foreign_files(actual, wanted, node.places), dict(actual.drivers), reported, bool(actual.silence))


def links_to_make(node: Node) -> tuple[str, ...]:
    """Return the missing or wrong links, one sentence each. The agent is not asked. May raise ObserveError."""
    wanted = _choose_desired(node, False)
    actual = client.observe(node.places, None, node.host)
    return (*(f"{step.on}: {step.why}" for step in plan(actual, wanted, node.places)), *describe_foreign_files(actual, wanted, node.places))


def driver_state(node: Node) -> tuple[dict[str, str] | None, str | None]:
    """Return agent 2.1's import errors by driver (None with another agent), and a reason to restart its daemon. May raise ObserveError."""
    if node.python is None:
        return None, None
    return drivers.find_import_errors(node.python, node.places.drivers, node.host), _describe_old_daemon(node)


def _describe_old_daemon(node: Node) -> str | None:
    """Return a sentence if the daemon of agent 2.1 still uses older drivers; else None.

    It imports a service's drivers when it first loads the service's config, and keeps them until it ends (utilities/drivers.py:
    importlib.import_module does not read a file twice).
    """
    if node.om is None or node.places.agent_root is None or node.places.site is None:
        return None
    try:
        feed = Feed(node.host)
        users = drivers.list_users(feed.read(), node.places.drivers)
        if not users:
            return None
        started = float(feed.status["listener"]["created"])
        reported = feed.status["monitor"]["nodes"][local_name()]["services"]["config"]
        edited = {full_path(path): float(about["updated"]) for path, about in reported.items()}
    except HaError, KeyError, TypeError, ValueError:
        # Without a running daemon there is no old driver in memory.
        return None
    links = (node.places.agent_root / "osvc_ha", *(node.places.site / name for name in node.places.drivers))
    changed = drivers.read_last_change(node.places.package, links)
    if changed <= started:
        return None
    users = drivers.select_known_before(users, changed, edited, find_agent().socket.parent.parent, node.host)
    if not users:
        return None
    return f"the agent's daemon still uses older drivers for {', '.join(users)}; restart it: om daemon restart"
